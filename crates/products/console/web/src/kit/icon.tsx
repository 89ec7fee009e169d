// Line icons on a grid of 16 by 16.
const ICONS = {
  logo: "M1.5 8H14.5M1.5 3c4 0 4 5 8 5M1.5 13c3 0 3.5-2.5 5-4",
  overview: "M2 9.5h2.6L6.4 4l3 8.5 1.9-5h2.7",
  topics: "M2.5 4h11M2.5 8h11M2.5 12h7",
  groups: "M3 3.5v9M6.5 5.5h7M6.5 8h4.5M6.5 10.5h6",
  pipelines: "M2 4h2.5c4 0 3 8 7 8H14M2 12h2.5c.9 0 1.6-.4 2.1-1M9.4 5c.5-.6 1.2-1 2.1-1H14",
  schemas:
    "M5.5 2.5C3.5 2.5 5 7.2 2.8 8 5 8.8 3.5 13.5 5.5 13.5M10.5 2.5C12.5 2.5 11 7.2 13.2 8 11 8.8 12.5 13.5 10.5 13.5",
  connectors: "M6 2.5v3M10 2.5v3M4 5.5h8v2a4 4 0 0 1-8 0zM8 11.5v2.5",
  sql: "M2.5 4 6 8l-3.5 4M8 12.5h5.5",
  alerts: "M4 11V7.5a4 4 0 0 1 8 0V11l1 1.5H3zM6.7 14h2.6",
  cluster: "M3 3h10v4H3zM3 9h10v4H3zM5.5 5h.01M5.5 11h.01",
  access: "M3.5 7h9v6.5h-9zM5.5 7V5a2.5 2.5 0 0 1 5 0v2M8 9.5V11",
  search: "M7 11.5a4.5 4.5 0 1 0 0-9 4.5 4.5 0 0 0 0 9zM10.5 10.5 14 14",
  copy: "M5.5 5.5v-3h8v8h-3M2.5 5.5h8v8h-8z",
  link: "M6.8 9.2a2.5 2.5 0 0 0 3.5 0l2.2-2.2A2.5 2.5 0 0 0 9 3.5l-.8.8M9.2 6.8a2.5 2.5 0 0 0-3.5 0L3.5 9A2.5 2.5 0 0 0 7 12.5l.8-.8",
  close: "m4 4 8 8M12 4l-8 8",
  theme: "M13 9.5A5.5 5.5 0 1 1 6.5 3 4.5 4.5 0 0 0 13 9.5z",
  menu: "M2.5 4.5h11M2.5 8h11M2.5 11.5h11",
  next: "m6 3.5 4.5 4.5L6 12.5",
  prev: "M10 3.5 5.5 8l4.5 4.5",
};

export type IconName = keyof typeof ICONS;

export function Icon({ name }: { name: IconName }) {
  return (
    <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={ICONS[name]} />
    </svg>
  );
}
