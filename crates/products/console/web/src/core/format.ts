// Numbers and times as people read them. Times are in the browser's zone.

type Maybe<T> = T | null | undefined;

const known =
  <T = number>(show: (value: T) => string) =>
  (value: Maybe<T>) =>
    value == null || Number.isNaN(value) ? "–" : show(value);
const pad = (value: number, digits = 2) => String(Math.floor(value)).padStart(digits, "0");
const rounded = (value: number) =>
  Math.abs(value) >= 100 ? Math.round(value) : Number(value.toPrecision(Math.abs(value) < 10 ? 2 : 3));

function scaled(value: number, base: number, [unit, ...larger]: string[]): string {
  const overflows = Math.abs(rounded(value)) >= base && larger.length > 0;
  return overflows ? scaled(value / base, base, larger) : `${rounded(value)} ${unit}`;
}

const decimal = (value: number) =>
  value > 0 && value < 0.01 ? "<0.01 " : scaled(value, 1000, ["", "k", "M", "G", "T"]);

/** "1,234,567". A 64-bit string keeps every digit. */
export const count = known<number | string | bigint>((value) =>
  String(typeof value === "number" ? Math.round(value) : value).replace(/\B(?=(\d{3})+$)/g, ","),
);
/** "12.3 k" */
export const short = known((value: number) => decimal(value).trimEnd());
/** "12.3 k/s" */
export const rate = known((value: number) => `${decimal(value)}/s`);
export const bytes = known((value: number) => scaled(value, 1024, ["B", "KiB", "MiB", "GiB", "TiB", "PiB"]));
export const percent = known(
  (share: number) => `${Math.abs(share) < 0.01 ? rounded(share * 100) : Math.round(share * 100)}%`,
);
export const plural = (amount: number | string, one: string, many = `${one}s`) =>
  `${count(amount)} ${Number(amount) === 1 ? one : many}`;

/** "4 h 08 m" */
export const duration = known((seconds: number) => {
  if (seconds <= 0) return "0 s";
  if (seconds < 0.9995) return `${rounded(seconds * 1000)} ms`;
  if (seconds < 10) return `${rounded(seconds)} s`;
  const whole = Math.round(seconds);
  if (whole < 60) return `${whole} s`;
  if (whole < 3600) return `${Math.floor(whole / 60)} m ${pad(whole % 60)} s`;
  if (whole < 2 * 86_400) return `${Math.floor(whole / 3600)} h ${pad((whole % 3600) / 60)} m`;
  return `${count(whole / 86_400)} d`;
});

/** "≥ 4 h 08 m" if the lag may be higher. */
export const behind = known(
  (lag: { behind_seconds: number | null; is_lower_bound: boolean }) =>
    (lag.is_lower_bound && lag.behind_seconds != null ? "≥ " : "") + duration(lag.behind_seconds),
);
/** "3 of 10", or only "10". */
export const partOf = (part: number, whole: number) => (part === whole ? "" : `${count(part)} of `) + count(whole);

/** A record's timestamp can be outside the range of dates. It is then shown as a number. */
const moment = (show: (date: Date, ms: number) => string) =>
  known((ms: number) => (Number.isNaN(new Date(ms).getTime()) ? String(ms) : show(new Date(ms), ms)));

export const day = moment((date) => `${date.getFullYear()}-${pad(date.getMonth() + 1)}-${pad(date.getDate())}`);
export const clock = moment((date) => `${pad(date.getHours())}:${pad(date.getMinutes())}`);
export const time = moment((date, ms) => `${clock(ms)}:${pad(date.getSeconds())}`);
export const stamp = moment((date, ms) => `${time(ms)}.${pad(date.getMilliseconds(), 3)}`);
export const dateTime = moment((_, ms) => `${day(ms)} ${stamp(ms)}`);

/** "UTC+01:00" */
export function zone(minutesEast = -new Date().getTimezoneOffset()) {
  const minutes = Math.abs(minutesEast);
  return minutes === 0 ? "UTC" : `UTC${minutesEast < 0 ? "-" : "+"}${pad(minutes / 60)}:${pad(minutes % 60)}`;
}
