// The partitions of a topic, and how evenly they are filled.

import { Meter, Status, Table, format, path, withQuery, type Api } from "../../kit";

/** A partition is skewed above this multiple of the mean. Small topics are uneven by chance. */
const SKEW = 1.5;
const MEAN_MIN = 100;

const size = ({ start, end }: Api["Partition"]) => (start && end ? Number(BigInt(end) - BigInt(start)) : null);

export function Partitions({ topic }: Api["TopicState"]) {
  const total =
    topic.records == null ? 0 : topic.partitions.reduce((sum, partition) => sum + (size(partition) ?? 0), 0);
  const mean = total / topic.partitions.length;
  const most = topic.partitions.reduce((most, partition) => Math.max(most, size(partition) ?? 0), 0);
  const isReplicated = topic.partitions.some((partition) => partition.replicas.length > 1);
  const isSkewed = (records: number | null) => mean >= MEAN_MIN && (records ?? 0) > mean * SKEW;
  return (
    <>
      {total > 0 && topic.partitions.length > 1 && (
        <p class="bar soft">
          {isSkewed(most) && <Status level="warn">Skewed</Status>}
          The largest partition holds {(most / mean).toFixed(1)} times the mean.
          {isSkewed(most) && " A frequent key can cause that. Its reader has the most work."}
        </p>
      )}
      <Table
        label="Partitions"
        fill
        rows={topic.partitions}
        rowKey={(row) => String(row.index)}
        sort="index"
        href={(row) => withQuery(path`/topics/${topic.name}/messages`, { part: String(row.index) })}
        level={(row) => (row.leader == null ? "bad" : isSkewed(size(row)) ? "warn" : undefined)}
        columns={[
          { id: "index", title: "Partition", width: 90, cell: (row) => row.index, sortBy: (row) => row.index },
          { id: "records", title: "Offsets", numeric: true, cell: (row) => format.count(size(row)), sortBy: size },
          {
            id: "share",
            title: "Share",
            wide: true,
            width: 160,
            cell: (row) =>
              total > 0 && (
                <>
                  <Meter share={(size(row) ?? 0) / most} kind="store" /> {format.percent((size(row) ?? 0) / total)}
                </>
              ),
          },
          {
            id: "bytes",
            title: "Size",
            numeric: true,
            wide: true,
            cell: (row) => format.bytes(row.bytes),
            sortBy: (row) => row.bytes,
          },
          { id: "start", title: "First offset", numeric: true, wide: true, cell: (row) => format.count(row.start) },
          { id: "end", title: "Next offset", numeric: true, wide: true, cell: (row) => format.count(row.end) },
          { id: "leader", title: "Leader", numeric: true, wide: true, cell: (row) => row.leader ?? "–" },
          {
            id: "replicas",
            title: "Replicas",
            width: isReplicated ? 300 : undefined,
            cell: (row) => replicas(row, topic.config?.min_isr ?? 1),
          },
        ]}
      />
    </>
  );
}

function replicas({ leader, isr, replicas }: Api["Partition"], minIsr: number) {
  const text = `${isr.length} of ${replicas.length} in sync`;
  if (leader == null) return <Status level="bad">offline</Status>;
  const missing = replicas.filter((node) => !isr.includes(node)).join(", ");
  if (!missing) return replicas.length > 1 ? `${text}: nodes ${replicas.join(", ")}` : text;
  return (
    <Status level={isr.length < minIsr ? "bad" : "warn"}>
      {text}, without node {missing}
    </Status>
  );
}
