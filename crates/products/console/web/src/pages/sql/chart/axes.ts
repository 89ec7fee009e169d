// The ticks of a chart's axes. Times are in UTC, like the cells of a result.

export interface Tick {
  position: number;
  label: string;
}

const DAY_MS = 86_400_000;
/** The shortest month. */
const MONTH_MS = 28 * DAY_MS;
/** 1970-01-05 was a Monday. */
const MONDAY_MS = 4 * DAY_MS;
const STEPS_MS = [
  ...[1, 10, 100, 500],
  ...[1, 2, 5, 15, 30].map((seconds) => seconds * 1000),
  ...[1, 2, 5, 15, 30, 60, 180, 360, 720].map((minutes) => minutes * 60_000),
  ...[1, 2, 7, 14].map((days) => days * DAY_MS),
];
/** Doubles can't tell apart ticks that are closer than this share of their value. */
const PRECISION = 1e-13;

/** The next of 1, 2, 5, 10, 20 and so on. */
function roundStep(least: number) {
  const power = 10 ** Math.floor(Math.log10(least));
  return power * ([1, 2, 5].find((factor) => factor * power >= least) ?? 10);
}

const multiples = (first: number, last: number, step: number) =>
  Array.from({ length: Math.max(0, last - first + 1) }, (_, at) => (first + at) * step + 0);

function numberStep(low: number, high: number, room: number, isWhole: boolean) {
  const size = Math.max(Math.abs(low), Math.abs(high));
  return roundStep(Math.max(high / room - low / room, size * PRECISION, isWhole ? 1 : 1e-300));
}

function labelled(positions: number[], step: number, useGrouping: boolean): Tick[] {
  const size = Math.max(...positions.map(Math.abs));
  const notation = size >= 1e15 || step < 1e-6 ? "scientific" : size >= 1e6 && step >= 1e5 ? "compact" : "standard";
  const { format } = new Intl.NumberFormat("en", { notation, useGrouping, maximumSignificantDigits: 15 });
  return positions.map((position) => ({ position, label: position === 0 ? "0" : format(position) }));
}

/** Round values that enclose all of `values`. They include zero, except for a line that stays far from it. */
export function valueTicks(values: number[], room: number, needsZero: boolean): Tick[] {
  const least = values.reduce((a, b) => Math.min(a, b), Infinity);
  const most = values.reduce((a, b) => Math.max(a, b), -Infinity);
  const isFar = !needsZero && least < most && (least > most / 2 || most < least / 2);
  const [low, high] = isFar ? [least, most] : [Math.min(0, least), Math.max(0, most)];
  const step = numberStep(low, high, Math.max(room, 2), values.every(Number.isInteger));
  const first = Math.floor(low / step);
  const positions = multiples(first, Math.max(first + 1, Math.ceil(high / step)), step);
  // Rounding up can overflow.
  const finite = positions.map((at) => Math.max(-Number.MAX_VALUE, Math.min(Number.MAX_VALUE, at)));
  return labelled(finite, step, true);
}

/** Round values among sorted `positions`. They have no commas, because they are often years. */
export function numberTicks(positions: number[], room: number): Tick[] {
  const [low = 0, high = 0] = [positions[0], positions.at(-1)];
  const step = numberStep(low, high, Math.max(room, 2), positions.every(Number.isInteger));
  const round = multiples(Math.ceil(low / step), Math.floor(high / step), step);
  return labelled(round.length > 0 && low < high ? round : [low], step, false);
}

/** At most about `room` round times, which are at least `gap` apart. */
export function timeTicks(from: number, to: number, room: number, gap: number): Tick[] {
  const least = Math.max((to - from) / Math.max(room, 2), gap);
  const step = STEPS_MS.find((step) => step >= least);
  if (!step) return monthTicks(from, to, least);
  const origin = step >= 7 * DAY_MS ? MONDAY_MS : 0;
  const times = multiples(Math.ceil((from - origin) / step), Math.floor((to - origin) / step), step);
  const end = step >= 60_000 ? 16 : step >= 1000 ? 19 : 23;
  return times.map((time, at) => {
    const text = new Date(time + origin).toISOString();
    const [day, clock] = [text.slice(0, 10), text.slice(11, end)];
    return { position: time + origin, label: time % DAY_MS === 0 ? day : at === 0 ? `${day} ${clock}` : clock };
  });
}

function monthTicks(from: number, to: number, least: number): Tick[] {
  const step =
    [1, 3, 6].find((months) => months * (MONTH_MS + 3 * DAY_MS) >= least) ??
    12 * roundStep(Math.ceil(least / (366 * DAY_MS)));
  const monthOf = (ms: number) => new Date(ms).getUTCFullYear() * 12 + new Date(ms).getUTCMonth();
  const months = multiples(Math.ceil((monthOf(from - 1) + 1) / step), Math.floor(monthOf(to) / step), step);
  return months.map((month) => {
    const position = new Date(0).setUTCFullYear(0, month);
    return { position, label: new Date(position).toISOString().slice(0, step >= 12 ? 4 : 7) };
  });
}
