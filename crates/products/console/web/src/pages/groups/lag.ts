// Lag in words.
import type { Api } from "../../api/types";
import * as format from "../../core/format";

type Lag = Api["Lag"];

/** Below this, lag is mostly the pause between two commits, so it has no trend. */
const CURRENT_SECONDS = 10;
const STEADY_TREND = 0.05;

export const isBehind = (lag: Lag) => (lag.behind_seconds ?? 0) >= CURRENT_SECONDS;

export function trend(lag: Lag) {
  if (lag.trend == null || !isBehind(lag)) return null;
  if (Math.abs(lag.trend) < STEADY_TREND) return "steady";
  return lag.trend > 0 ? "falling back" : "catching up";
}

export function catchUp(lag: Lag) {
  if (!isBehind(lag) || lag.trend == null) return "–";
  return lag.catch_up_seconds == null ? "never" : `≈ ${format.duration(lag.catch_up_seconds)}`;
}

export function lostIn({ lost, lost_in_seconds: seconds }: Lag) {
  if (lost > 0) return `${format.short(lost)} lost`;
  if (seconds == null) return "–";
  return seconds > 0 ? `≈ ${format.duration(seconds)}` : "any time";
}

export function position(lag: Lag) {
  if (lag.records == null) return "Its lag isn't known. It may not have committed an offset yet.";
  if (lag.records === 0) return lag.lost > 0 ? "Nothing is left to read." : "It has read everything.";
  if (lag.behind_seconds == null) return `${format.plural(lag.records, "record")} behind.`;
  const direction = trend(lag);
  return `${lag.is_lower_bound ? "At least " : ""}${format.duration(lag.behind_seconds)} behind${direction ? ` and ${direction}` : ""}.`;
}

/** What happens if nothing changes. Empty if there is nothing to expect. */
export function outlook(lag: Lag, nowMs: number) {
  const left = lag.lost_in_seconds;
  if (lag.lost > 0) return `It has lost ${format.plural(lag.lost, "record")}, deleted unread.`;
  if (left === 0) return "Retention can delete its unread records at any time.";
  if (left != null) {
    const at = nowMs + left * 1000;
    const day = format.day(at) === format.day(nowMs) ? "" : `on ${format.day(at)} `;
    const zone = format.zone(-new Date(at).getTimezoneOffset());
    return `Retention overtakes this group ${day}at ${format.clock(at)} ${zone}, in ${lostIn(lag)}.`;
  }
  return isBehind(lag) && lag.catch_up_seconds != null ? `It catches up in ${catchUp(lag)}.` : "";
}

/** Where the line of the lag leads: to the loss of records, or to zero. */
export function forecast(lag: Lag, nowMs: number) {
  if (!isBehind(lag)) return null;
  if (lag.lost_in_seconds && lag.trend != null) {
    return {
      at_ms: nowMs + lag.lost_in_seconds * 1000,
      value: (lag.behind_seconds ?? 0) + lag.trend * lag.lost_in_seconds,
    };
  }
  return lag.catch_up_seconds ? { at_ms: nowMs + lag.catch_up_seconds * 1000, value: 0 } : null;
}
