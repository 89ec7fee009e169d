// What a reset would do to each partition.
import { Note, Table, format, type Api } from "../../kit";

type Plan = Api["ResetPreview"];

/** The records that a plan skips (sign 1) or replays (sign -1). */
export const moved = (plan: Plan, sign: 1 | -1) =>
  plan.partitions.reduce((sum, { change }) => sum + Math.max(0, sign * Number(change)), 0);

function effect({ change }: Api["ResetPartition"]) {
  if (change == null) return "first offset";
  if (change === "0") return "none";
  return change.startsWith("-") ? `${format.count(change.slice(1))} replayed` : `${format.count(change)} skipped`;
}

export function Preview({ plan }: { plan: Plan }) {
  const skipped = moved(plan, 1);
  return (
    <>
      <Note level={skipped > 0 ? "warn" : undefined}>
        <b>
          The group replays {format.plural(moved(plan, -1), "record")} and skips {format.count(skipped)}.
        </b>{" "}
        The counts come from offsets. With compaction or transactions, there are fewer records.
      </Note>
      <Table
        secondary
        label="Preview"
        rows={plan.partitions}
        rowKey={(row) => `${row.topic}:${row.partition}`}
        columns={[
          { id: "topic", title: "Topic", cell: (row) => row.topic },
          { id: "part", title: "Part", numeric: true, width: 52, cell: (row) => row.partition },
          { id: "from", title: "From", numeric: true, wide: true, cell: (row) => format.count(row.from) },
          { id: "to", title: "To", numeric: true, wide: true, cell: (row) => format.count(row.to) },
          { id: "effect", title: "Effect", numeric: true, width: 144, cell: effect },
        ]}
      />
    </>
  );
}
