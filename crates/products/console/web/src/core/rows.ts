// The order of a table's rows, and which of them to draw.

export type SortValue = string | number | bigint | null | undefined;

const VIRTUAL_ABOVE = 200;
const OVERSCAN = 6;
const collator = new Intl.Collator("en", { numeric: true });

export const clamp = (value: number, least: number, most: number) => Math.max(least, Math.min(most, value));

/** Unknown values come last in both directions. */
export function sorted<Row>(rows: readonly Row[], valueOf: (row: Row) => SortValue, descending = false) {
  const compare = (a: SortValue, b: SortValue) => {
    if (a == null || b == null) return Number(a == null) - Number(b == null);
    const order =
      typeof a === "string" && typeof b === "string" ? collator.compare(a, b) : Number(a > b) - Number(a < b);
    return descending ? -order : order;
  };
  return rows
    .map((row) => ({ row, value: valueOf(row) }))
    .sort((a, b) => compare(a.value, b.value))
    .map(({ row }) => row);
}

/** Keeps an earlier order. New rows come last. */
export function inOrderOf<Row>(earlier: readonly Row[], rows: readonly Row[], keyOf: (row: Row) => string | number) {
  const places = new Map(earlier.map((row, at) => [keyOf(row), at]));
  return sorted(rows, (row) => places.get(keyOf(row)));
}

/** The rows near the viewport, and those to draw. Short tables are complete, so that the browser can search them. */
export function rowWindow(total: number, top: number, fitting: number) {
  const first = clamp(top, 0, total - fitting);
  const near = [Math.max(0, first - OVERSCAN), Math.min(total, first + fitting + OVERSCAN)] as const;
  return { near, drawn: total > VIRTUAL_ABOVE ? near : ([0, total] as const) };
}
