// The geometry of charts.
import * as format from "./format";

export type Values = readonly (number | null)[];
export type Scale = (value: number) => number;

/** The stretches between gaps, as lists of indexes. */
function stretches(values: Values) {
  const all: number[][] = [];
  values.forEach((value, at) => {
    if (value === null) return;
    if (values[at - 1] == null) all.push([]);
    all.at(-1)?.push(at);
  });
  return all;
}

const points = (indexes: number[], values: Values, x: Scale, y: Scale) =>
  indexes.map((at) => `${x(at).toFixed(1)} ${y(values[at] ?? 0).toFixed(1)}`).join("L");

/** With round caps, "h0" draws a lone point as a dot. */
export const linePath = (values: Values, x: Scale, y: Scale) =>
  stretches(values)
    .map((indexes) => `M${points(indexes, values, x, y)}h0`)
    .join("");

export const bandPath = (low: Values, high: Values, x: Scale, y: Scale) =>
  stretches(high)
    .map((indexes) => `M${points(indexes, high, x, y)}L${points(indexes.toReversed(), low, x, y)}z`)
    .join("");

export const highest = (values: Values) => values.reduce<number>((most, value) => Math.max(most, value ?? 0), 0);

/** The next round multiple of the largest unit that fits, such as 120 MiB or 2 h. */
export function roundUp(value: number, units: readonly number[] = []) {
  if (value <= 0) return 1;
  const unit = units.findLast((unit) => unit <= value) ?? 1;
  const power = unit * 10 ** Math.floor(Math.log10(value / unit));
  return power * ([1, 1.2, 1.5, 2, 3, 4, 5, 6, 8].find((step) => step * power >= value) ?? 10);
}

const DAY_MS = 86_400_000;
const STEPS_MS = [
  5000,
  15_000,
  30_000,
  ...[1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720].map((minutes) => minutes * 60_000),
];

/** About `room` times that are round in the local zone. */
export function timeTicks(from: number, to: number, room: number) {
  const least = (to - from) / Math.max(room, 1);
  const step = STEPS_MS.find((step) => step >= least) ?? Math.ceil(least / DAY_MS) * DAY_MS;
  const west = new Date(from).getTimezoneOffset() * 60_000;
  const first = Math.ceil((from - west) / step) * step + west;
  return Array.from({ length: Math.floor((to - first) / step) + 1 }, (_, at) => first + at * step);
}

export function tickLabel(ms: number, ticks: readonly number[]) {
  if (ticks.some((tick) => tick % 60_000 !== 0)) return format.time(ms);
  return format.clock(ms) === "00:00" ? format.day(ms) : format.clock(ms);
}
