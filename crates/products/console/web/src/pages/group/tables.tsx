// The topics, partitions and members of a group.
import { Empty, Meter, Section, Table, format, path, severityLevel, withQuery, type Api, type Column } from "../../kit";
import { LAG_COLUMNS } from "../groups/columns";

type View = Api["GroupView"];
type Partition = Api["GroupPartition"] & { topic: string; client?: string; ofRetention: number | null };

export function Topics({ group, settings, problem, worst_topic }: View) {
  const rows = group.topics.map((read) => ({ ...read, problem: read.topic === worst_topic ? problem : null }));
  const clock = (config?: Api["TopicSettings"]) => config && (config.uses_append_time ? "append time" : "record time");
  return (
    <Section title="Topics">
      <Table<(typeof rows)[number]>
        secondary
        label="Topics"
        rows={rows}
        sortParam="topics"
        rowKey={(row) => row.topic}
        href={(row) => path`/topics/${row.topic}`}
        level={(row) => severityLevel(row.problem)}
        columns={[
          { id: "topic", title: "Topic", cell: (row) => row.topic },
          ...LAG_COLUMNS,
          { id: "clock", title: "Measured by", width: 108, wide: true, cell: (row) => clock(settings[row.topic]) },
        ]}
      />
    </Section>
  );
}

const PARTITION_COLUMNS: Column<Partition>[] = [
  { id: "topic", title: "Topic", sortBy: (row) => row.topic, cell: (row) => row.topic },
  { id: "part", title: "Part", numeric: true, width: 52, cell: (row) => row.index },
  {
    id: "behind",
    title: "Behind",
    numeric: true,
    width: 104,
    sortBy: (row) => row.behind_seconds,
    cell: format.behind,
  },
  {
    id: "retention",
    title: "Of retention",
    width: 168,
    wide: true,
    cell: ({ ofRetention: share }) =>
      share == null ? (
        "–"
      ) : (
        <>
          <Meter share={share} /> {share > 0 && share < 0.01 ? "<1%" : format.percent(Math.min(share, 1))}
        </>
      ),
  },
  {
    id: "lag",
    title: "Lag",
    numeric: true,
    width: 80,
    sortBy: (row) => row.lag,
    cell: (row) => format.count(row.lag),
  },
  {
    id: "lost",
    title: "Lost",
    numeric: true,
    width: 80,
    wide: true,
    cell: (row) => <span class={row.lost > 0 ? "failed" : "dim"}>{format.count(row.lost)}</span>,
  },
  {
    id: "committed",
    title: "Committed",
    numeric: true,
    width: 124,
    wide: true,
    cell: (row) => format.count(row.committed),
  },
  { id: "end", title: "End", numeric: true, width: 124, wide: true, cell: (row) => format.count(row.end) },
  {
    id: "member",
    title: "Member",
    width: 160,
    wide: true,
    sortBy: (row) => row.client,
    cell: (row) => row.client ?? "–",
  },
];

/** A queue has start offsets, and its members share partitions. */
const QUEUE_COLUMNS = PARTITION_COLUMNS.filter(({ id }) => id !== "member").map((column) =>
  column.id === "committed" ? { ...column, title: "Start" } : column,
);

/** Opens the oldest unread record, which is often the one that a consumer is stuck on. */
function recordsHref({ topic, index, committed, lag, lost }: Partition) {
  return withQuery(path`/topics/${topic}/messages`, { part: index, m: lag && !lost ? `${index}:${committed}` : null });
}

export function Partitions({ group, settings, problem }: View) {
  const clients = new Map(group.members.map((member) => [member.id, member.client_id]));
  const rows = group.topics.flatMap(({ topic, partitions }) => {
    const keepsMs = settings[topic]?.retention_ms;
    return partitions.map((read): Partition => ({
      ...read,
      topic,
      client: clients.get(read.member ?? ""),
      ofRetention: keepsMs && read.behind_seconds != null ? (read.behind_seconds * 1000) / keepsMs : null,
    }));
  });
  const isCause = (row: Partition) => row.lost > 0 || row.behind_seconds === group.lag.behind_seconds;
  return (
    <Section title="Partitions" note={format.count(rows.length)}>
      <Table
        label="Partitions"
        rows={rows}
        columns={group.kind === "share" ? QUEUE_COLUMNS : PARTITION_COLUMNS}
        sort={problem ? "-behind" : "topic"}
        rowKey={(row) => `${row.topic}:${row.index}`}
        href={recordsHref}
        level={(row) => isCause(row) && severityLevel(problem)}
        empty="The group has no offsets and no assigned partitions."
      />
    </Section>
  );
}

export function Members({ group }: View) {
  if (group.members.length === 0) {
    return (
      <Empty title="No members">
        Its consumers have stopped, or they choose their partitions themselves and only commit offsets here.
      </Empty>
    );
  }
  const slowest = new Map<string | null, Api["GroupPartition"]>();
  for (const read of group.topics.flatMap((topic) => topic.partitions)) {
    if ((read.behind_seconds ?? -1) > (slowest.get(read.member)?.behind_seconds ?? -1)) slowest.set(read.member, read);
  }
  return (
    <Table
      fill
      label="Members"
      rows={group.members}
      rowKey={(row) => row.id}
      sort="client"
      columns={[
        { id: "client", title: "Client", sortBy: (row) => row.client_id, cell: (row) => row.client_id },
        { id: "host", title: "Host", width: 180, wide: true, sortBy: (row) => row.host, cell: (row) => row.host },
        { id: "id", title: "Member id", wide: true, cell: (row) => row.id },
        {
          id: "parts",
          title: "Partitions",
          numeric: true,
          sortBy: (row) => row.partitions,
          cell: (row) => format.count(row.partitions),
        },
        {
          id: "behind",
          title: "Behind",
          numeric: true,
          sortBy: (row) => slowest.get(row.id)?.behind_seconds,
          cell: (row) => format.behind(slowest.get(row.id)),
        },
      ]}
    />
  );
}
