// The search in the page's address, as API calls and as a command.

import { curl, mainstem, param, path, withQuery, type Api } from "../../kit";

const FILTERS = ["part", "key", "where", "uncommitted"];
const BOUNDS = ["from", "to", "offset"];

const pick = (names: string[]) => Object.fromEntries(names.map((name) => [name, param(name)]));

export const NO_SEARCH = Object.fromEntries([...FILTERS, ...BOUNDS].map((name) => [name, null]));
export const isNarrowed = () => ["part", "key", "where", ...BOUNDS].some((name) => param(name));
export const hasFilter = () => Boolean(param("key") || param("where"));

/** A tail adds rows on top, so the list must start at the newest record. */
export const isLive = () => param("live") === "1" && !param("to") && !param("offset") && param("order") !== "oldest";

export const searchUrl = (topic: string, cursor?: string | null) =>
  withQuery(path`/api/topics/${topic}/messages`, { ...pick([...FILTERS, ...BOUNDS, "order"]), cursor });
export const exportUrl = (topic: string, format: string) =>
  withQuery(path`/api/topics/${topic}/export/${format}`, pick([...FILTERS, ...BOUNDS, "order"]));
export const tailUrl = (topic: string, cursor?: string) =>
  withQuery(path`/api/topics/${topic}/tail`, { ...pick(FILTERS), cursor });
export const volumeUrl = (topic: string) => withQuery(path`/api/topics/${topic}/volume`, pick(["part", "from", "to"]));

/** The value of `?m=`. */
export const place = ({ partition, offset }: Pick<Api["ProducedRecord"], "partition" | "offset">) =>
  `${partition}:${offset}`;

export const partitionOptions = (topic: Api["Topic"], any: string): (string | [string, string])[] => [
  ["", any],
  ...topic.partitions.map(({ index }) => String(index)),
];

/** `mainstem consume` has no filters and can't read backwards. Such views show their API call. */
export function recordsCommand(topic: string) {
  const option = (flag: string, name: string) => (param(name) ? [flag, param(name)] : []);
  const consume = (...bounds: string[]) =>
    mainstem(
      "consume",
      [topic],
      [...option("--partition", "part"), !!param("uncommitted") && "--uncommitted", ...bounds],
    );
  if (isLive()) return hasFilter() ? curl(tailUrl(topic)) : consume();
  const starts = ["from", "offset"].filter((name) => param(name)).length;
  const isForward = param("order") === "oldest";
  if (hasFilter() || param("to") || starts > (isForward ? 1 : 0)) return curl(searchUrl(topic));
  if (!isForward) return consume("--last", "100");
  return consume(...option("--from-time", "from"), ...option("--offset", "offset"), "--until-end", "--max", "100");
}
