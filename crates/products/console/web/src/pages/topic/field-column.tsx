// One field of JSON records, as a column of a table.

import { clamp, type Column } from "../../kit";
import type { Fields } from "./tokens";

const CHARACTER_PX = 8;
const ROWS_MEASURED = 100;

/** The last rows decide its width, so that new ones on top move nothing. */
export function fieldColumn<Row>(name: string, rows: readonly Row[], fieldsOf: (row: Row) => Fields): Column<Row> {
  const values = rows.slice(-ROWS_MEASURED).flatMap((row) => fieldsOf(row).get(name) ?? []);
  const longest = Math.max(name.length, ...values.map(({ text }) => text.length));
  const kinds = new Set(values.map(({ kind }) => kind));
  return {
    id: `field ${name}`,
    title: name,
    numeric: kinds.has("number") && !kinds.has("text"),
    width: clamp(longest + 4, 10, 48) * CHARACTER_PX,
    cell(row) {
      const value = fieldsOf(row).get(name);
      return value?.kind === "null" ? <span class="dim">null</span> : value?.text;
    },
  };
}
