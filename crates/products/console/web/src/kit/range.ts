// The time range in the address: `range=6h`, or `from` and `to` in epoch milliseconds.
import { signal } from "@preact/signals";
import { now } from "../api/live";
import { param } from "./address";

/** Without a range, the server fits a chart to the age of its data, up to this. */
const FITTED_MAX = "1h";
const UNITS_MS: Record<string, number> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** Whether the page uses the range. */
export const hasRange = signal(false);

const lengthMs = (range: string) => Number(range.slice(0, -1)) * (UNITS_MS[range.slice(-1)] ?? 0);

export function rangeQuery(): { range?: string } | { from: number; to: number } {
  const [from, to] = [Number(param("from")), Number(param("to"))];
  if (from > 0 && to > from) return { from, to };
  return { range: lengthMs(param("range")) > 0 ? param("range") : undefined };
}

export function absoluteRange() {
  const query = rangeQuery();
  return "from" in query ? query : { from: now.peek() - lengthMs(query.range ?? FITTED_MAX), to: now.peek() };
}
