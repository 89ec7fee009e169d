// Which page an address shows.
import { computed } from "@preact/signals";
import { segments } from "../core/url";
import { pathname } from "../kit/address";
import type { IconName } from "../kit/icon";

export interface Section {
  /** Names the icon, and the directory in `pages`. */
  id: IconName;
  title: string;
  href: string;
  /** The key after `g`. */
  key: string;
  /** The page for /section/name. */
  item?: string;
}

export const SECTIONS: readonly Section[] = [
  { id: "overview", title: "Overview", href: "/", key: "o" },
  { id: "topics", title: "Topics", href: "/topics", key: "t", item: "topic" },
  { id: "groups", title: "Groups", href: "/groups", key: "g", item: "group" },
  { id: "pipelines", title: "Pipelines", href: "/pipelines", key: "p", item: "pipeline" },
  { id: "schemas", title: "Schemas", href: "/schemas", key: "s", item: "schema" },
  { id: "connectors", title: "Connectors", href: "/connectors", key: "c", item: "connector" },
  { id: "sql", title: "SQL", href: "/sql", key: "q" },
  { id: "alerts", title: "Alerts", href: "/alerts", key: "a" },
  { id: "cluster", title: "Cluster", href: "/cluster", key: "n" },
  { id: "access", title: "Access", href: "/access", key: "u" },
];

/** A section without items has its tabs directly below it, as in /alerts/rules. */
export const route = computed(() => {
  const [first = "", second = "", third = ""] = segments(pathname.value);
  const section = SECTIONS.find(({ href }) => href === `/${first}`);
  if (section?.item && second) return { section, page: section.item, name: second, tab: third };
  return { section, page: section?.id, name: "", tab: second };
});
