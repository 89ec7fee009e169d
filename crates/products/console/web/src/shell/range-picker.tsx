// Chooses the time range of a page's charts.
import { useState } from "preact/hooks";
import { now } from "../api/live";
import * as format from "../core/format";
import { setParams } from "../kit/address";
import { Confirm } from "../kit/dialogs";
import { Select, TextField } from "../kit/fields";
import { useKey } from "../kit/keys";
import { absoluteRange, rangeQuery } from "../kit/range";

const PRESETS = ["5m", "15m", "1h", "6h", "24h", "7d"];

/** Moves by half of the range. At the present, the range follows the time again. */
function shift(direction: 1 | -1) {
  const { from, to } = absoluteRange();
  const by = Math.round((direction * (to - from)) / 2);
  setParams(to + by * 1.5 >= now.value ? { from: null, to: null } : { from: from + by, to: to + by });
}

export function RangePicker() {
  const [isEditing, setEditing] = useState(false);
  useKey("[", "earlier, later", () => shift(-1));
  useKey("]", "earlier, later", () => shift(1));
  const query = rangeQuery();
  const relative = new Set("range" in query && query.range ? [...PRESETS, query.range] : PRESETS);
  const options = [...relative].map((range): [string, string] => [
    range,
    `last ${range.slice(0, -1)} ${range.slice(-1)}`,
  ]);
  options.unshift(["", "recent"]);
  if ("from" in query) options.push(["fixed", `${format.clock(query.from)} to ${format.clock(query.to)}`]);
  options.push(["edit", "from … to …"]);
  const choose = (range: string) => (range === "edit" ? setEditing(true) : setParams({ range, from: null, to: null }));
  return (
    <>
      <Select
        label="Range"
        value={"from" in query ? "fixed" : (query.range ?? "")}
        options={options}
        onChange={choose}
      />
      {isEditing && <RangeForm onClose={() => setEditing(false)} />}
    </>
  );
}

const asInput = (ms: number) => `${format.day(ms)}T${format.clock(ms)}`;

function RangeForm({ onClose }: { onClose: () => void }) {
  const [from, setFrom] = useState(asInput(absoluteRange().from));
  const [to, setTo] = useState(asInput(absoluteRange().to));
  const range = { from: Date.parse(from), to: Date.parse(to) };
  return (
    <Confirm
      title={`Time range in ${format.zone()}`}
      action="Show"
      blocked={!(range.from < range.to) && "The start must be before the end."}
      onConfirm={() => setParams(range)}
      onClose={onClose}
    >
      <div class="row-wrap">
        <TextField type="datetime-local" label="From" value={from} onChange={setFrom} />
        <TextField type="datetime-local" label="To" value={to} onChange={setTo} />
      </div>
    </Confirm>
  );
}
