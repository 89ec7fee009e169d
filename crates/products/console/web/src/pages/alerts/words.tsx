// How an alert reads, on the Alerts page and on the Overview.

import { commandLine, format, now, safe, subjectHref, withQuery, type Api } from "../../kit";

export type Alert = Api["Alert"];

/** Tells an alert from earlier ones of the same rule and subject. */
export function alertKey(alert: Alert): string {
  return `${alert.rule}:${alert.since_ms}:${alert.subject}`;
}

/** The page that shows the cause. */
export function causeHref({ kind, subject, metric }: Alert): string {
  if (kind === "cluster" || kind === "node") return "/cluster";
  if (metric.endsWith("_dead_letters")) return withQuery("/pipelines", { [kind]: subject, view: "dead" });
  return subjectHref(kind, subject);
}

/** The time of day, with the date unless it is today. */
export function moment(ms: number): string {
  const day = format.day(ms);
  return day === format.day(now.value) ? format.clock(ms) : `${day} ${format.clock(ms)}`;
}

/** A remedy has its commands in backticks. */
export function Remedy({ text }: { text: string }) {
  return (
    <>{text.split("`").map((part, index) => (index % 2 ? <code>{safe(forThisCluster(part))}</code> : safe(part)))}</>
  );
}

/** Adds options such as `--bootstrap`. The server has quoted the arguments already. */
function forThisCluster(line: string): string {
  const start = /^mainstem \w+/.exec(line)?.[0];
  return start ? line + commandLine(start.split(" ")).slice(start.length) : line;
}
