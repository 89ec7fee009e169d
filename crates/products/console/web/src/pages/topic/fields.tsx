// Shows the fields of JSON values as columns. `?fields=` names them.

import {
  Button,
  Checkbox,
  format,
  joinNames,
  param,
  safe,
  setParams,
  splitNames,
  type Api,
  type Column,
} from "../../kit";
import { fieldColumn } from "./field-column";
import { PayloadLine } from "./payload";
import { fieldsOf, type Fields } from "./tokens";

type Row = Api["RecordView"];

const CHOSEN_AT_FIRST = 20;
const OFFERED_MAX = 200;

const parsed = new WeakMap<Row, Fields>();

/** Without the envelopes of Connect and Debezium. */
const dataOf = (row: Row) => row.unwrapped_value?.data ?? row.value;

function jsonOf(row: Row): string {
  const data = dataOf(row);
  if (data?.format !== "json") return "";
  // A converter's payload may be a text, a number or a list.
  const needsName = row.unwrapped_value && !data.text.startsWith("{");
  return needsName ? `{"payload":${data.text}${data.is_truncated ? "" : "}"}` : data.text;
}

function fieldsOfRow(row: Row): Fields {
  const fields = parsed.get(row) ?? fieldsOf(jsonOf(row));
  parsed.set(row, fields);
  return fields;
}

const chosen = () => [...new Set(splitNames(param("fields")))].slice(0, OFFERED_MAX);
const choose = (names: string[]) => setParams({ fields: joinNames(names) }, { replace: true });

/** The last rows come first, so that new ones on top don't reorder the names. */
function namesIn(rows: Row[]): string[] {
  const names = new Set<string>();
  for (const row of rows.toReversed()) for (const name of fieldsOfRow(row).keys()) if (name) names.add(name);
  return [...names];
}

export function TableButton({ rows }: { rows: Row[] }) {
  const isOn = chosen().length > 0;
  if (!isOn && !rows.some((row) => fieldsOfRow(row).size > 0)) return null;
  return (
    <Button
      small
      shortcut="t"
      pressed={isOn}
      onClick={() => choose(isOn ? [] : namesIn(rows).slice(0, CHOSEN_AT_FIRST))}
    >
      As a table
    </Button>
  );
}

export function FieldChoice({ rows }: { rows: Row[] }) {
  const shown = chosen();
  if (shown.length === 0) return null;
  const found = namesIn(rows);
  const names = [...new Set([...found.slice(0, OFFERED_MAX), ...shown])];
  const toggle = (name: string, isOn: boolean) =>
    choose(names.filter((it) => (it === name ? isOn : shown.includes(it))));
  return (
    <div class="bar record-fields" role="group" aria-label="Columns">
      <span class="dim">Columns</span>
      {names.map((name) => (
        <Checkbox
          key={name}
          label={safe(name, 60)}
          value={shown.includes(name)}
          onChange={(isOn) => toggle(name, isOn)}
        />
      ))}
      {found.length > OFFERED_MAX && <span class="dim">the first {format.partOf(OFFERED_MAX, found.length)}</span>}
    </div>
  );
}

/** Empty unless fields are chosen. A value without fields appears in the first column. */
export function fieldColumns(rows: Row[]): Column<Row>[] {
  return chosen().map((name, at) => {
    const column = fieldColumn(name, rows, fieldsOfRow);
    function cell(row: Row) {
      const fields = fieldsOfRow(row);
      if (fields.size === 0) return at === 0 && <PayloadLine payload={dataOf(row)} absent="null: a tombstone" />;
      // The field may be in the part that the list leaves out.
      return !fields.has(name) && dataOf(row)?.is_truncated ? "…" : column.cell(row);
    }
    return { ...column, cell };
  });
}
