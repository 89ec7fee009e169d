// The time line of fences, elections and changes of ISRs.

import { Section, format, safe, type Api } from "../../kit";

export function Events({ events }: { events: Api["ClusterEvent"][] }) {
  return (
    <Section title="Time line" note="newest first">
      <ol class="events" tabIndex={0} aria-label="Events of the cluster">
        {events.map(({ id, time_ms, kind, text }) => (
          <li key={id}>
            <span class="soft">{format.dateTime(time_ms)}</span>
            <strong>{safe(kind)}</strong>
            <span>{safe(text)}</span>
          </li>
        ))}
      </ol>
    </Section>
  );
}
