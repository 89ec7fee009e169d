// Which columns of a result a chart draws: those that the address names, or else the likeliest.
import type { Api } from "../../../api/types";
import type { Row } from "../outcome";

export type Shape = "line" | "bar";

export interface Field {
  /** Unique in its result. */
  name: string;
  at: number;
  kind: "number" | "date" | "timestamp" | "text";
}

export interface Plan {
  x: Field;
  ys: Field[];
  split?: Field;
}

const DATE = /^\d{4}-\d\d-\d\d$/;
const TIMESTAMP = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(Z|[+-]\d\d:\d\d)?$/;
/** Ids and system columns make poor defaults. */
const TECHNICAL = /^_|(^|_)id$/i;
/** These numbers are places on an axis, and no measures. */
const CALENDAR = /^(year|quarter|month|week|day|hour)$/i;

export const isTime = ({ kind }: Field) => kind === "date" || kind === "timestamp";

/** Epoch milliseconds, or NaN. A value without a zone is in UTC, as in SQL. */
export function parseTime(text: string): number {
  if (DATE.test(text)) return Date.parse(text);
  const match = TIMESTAMP.exec(text);
  return match ? Date.parse(text.replace(" ", "T") + (match[1] ? "" : "Z")) : NaN;
}

export function fieldsOf(columns: Api["SqlColumn"][], rows: Row[]): Field[] {
  const taken = new Set<string>();
  return columns.map(({ name: given, numeric }, at) => {
    let name = given || `column ${at + 1}`;
    while (taken.has(name)) name = `${name} (${at + 1})`;
    taken.add(name);
    return { name, at, kind: numeric ? "number" : kindOf(rows.flatMap(({ cells }) => cells[at] ?? [])) };
  });
}

function kindOf(cells: string[]): Field["kind"] {
  if (cells.length === 0 || cells.some((cell) => Number.isNaN(parseTime(cell)))) return "text";
  return cells.every((cell) => DATE.test(cell)) ? "date" : "timestamp";
}

/** Undefined if there is nothing to draw. The names count only if `x` is a column, because they outlive their query. */
export function planOf(
  fields: Field[],
  rows: Row[],
  wanted: { x: string; ys: string[]; split: string },
): Plan | undefined {
  const named = (name: string) => fields.find((field) => field.name === name);
  const hasMeasure = (x: Field) => fields.some((field) => field.kind === "number" && field !== x);
  const candidates = fields.filter(hasMeasure);
  const given = candidates.find((field) => field.name === wanted.x);
  const plain = candidates.filter(({ name }) => !name.startsWith("_"));
  const time = plain.find(isTime) ?? plain.find(({ name }) => CALENDAR.test(name));
  const x = given ?? time ?? plain.find(({ kind }) => kind === "text") ?? candidates[0];
  if (!x) return undefined;
  const split = given ? named(wanted.split) : splitFor(x, plain, rows);
  const numbers = fields.filter((field) => field.kind === "number" && field !== x);
  const chosen = given ? numbers.filter(({ name }) => wanted.ys.includes(name)) : [];
  // Aggregates usually come last.
  const likeliest = numbers.filter(({ name }) => !TECHNICAL.test(name) && !CALENDAR.test(name)).slice(-1);
  const ys = [chosen, likeliest].find((list) => list.length > 0) ?? numbers.slice(0, 1);
  return { x, ys, split: split === x ? undefined : split };
}

/** The first column of text that tells apart the rows with the same x. */
function splitFor(x: Field, fields: Field[], rows: Row[]) {
  const distinct = (...keys: Field[]) =>
    new Set(rows.map(({ cells }) => JSON.stringify(keys.map(({ at }) => cells[at])))).size;
  if (distinct(x) === rows.length) return undefined;
  return fields.find((field) => field.kind === "text" && distinct(x, field) === rows.length);
}
