// All groups, the one that loses data first on top.
import { useState } from "preact/hooks";
import {
  Button,
  Empty,
  Filter,
  Loaded,
  NearMatches,
  Note,
  Page,
  Sparkline,
  Table,
  curl,
  format,
  param,
  path,
  safe,
  setParams,
  severityLevel,
  severityTone,
  useLongList,
  useSparklines,
  withQuery,
  type Api,
  type TablePart,
} from "../../kit";
import { LAG_COLUMNS } from "./columns";
import { isBehind, outlook, position } from "./lag";

type List = Api["GroupList"];

export default function Groups() {
  const internal = param("internal") === "true";
  const url = withQuery("/api/groups", { q: param("q"), sort: param("sort"), internal: String(internal) });
  const { list, part } = useLongList<List>(url);
  return (
    <Page
      title="Groups"
      range
      badges={
        list.data && (
          <span class="soft" role="status">
            {format.partOf(list.data.matching, list.data.total)}
          </span>
        )
      }
      sentence={list.data && <Answer {...list.data} />}
      command={param("q") || param("sort") ? curl(url) : ["mainstem", "group", "list"]}
    >
      <div class="bar">
        <Filter label="Filter" placeholder="part of a name, or  behind>1m  lost<6h  members=0  is:problem" />
        <Button pressed={internal} onClick={() => setParams({ internal: !internal })}>
          Internal{Boolean(list.data?.hidden) && ` (${list.data?.hidden})`}
        </Button>
      </div>
      {list.data?.failure && <Note level="warn">Some groups are missing: {safe(list.data.failure)}</Note>}
      <Loaded resource={list}>
        {({ total, rows }) =>
          total > 0 ? (
            <GroupTable rows={rows} part={part} />
          ) : (
            <Empty title="No groups yet" command={["mainstem", "consume", "orders", "--group", "billing"]}>
              Consumers in a group share the partitions of a topic. The group remembers how far they have read.
            </Empty>
          )
        }
      </Loaded>
    </Page>
  );
}

function Answer({ worst, matching, at_ms }: List) {
  if (!worst) return <>{matching > 0 ? "No lag is known yet." : "There is no group to show."}</>;
  const { name, lag, problem } = worst;
  if (!isBehind(lag) && lag.lost === 0)
    return (
      <>
        <b>No group is far behind.</b> The highest lag is {format.behind(lag)}.
      </>
    );
  return (
    <>
      <a class="link" href={path`/groups/${name}`}>
        {safe(name, 80)}
      </a>
      : <b class={severityTone(problem)}>{position(lag)}</b> {outlook(lag, at_ms)}
    </>
  );
}

function GroupTable({ rows, part }: { rows: List["rows"]; part: TablePart }) {
  const [visible, setVisible] = useState<string[]>([]);
  const lines = useSparklines("behind_seconds", visible);
  return (
    <Table<Api["GroupRow"]>
      fill
      label="Groups"
      rows={rows}
      part={part}
      rowKey={(row) => row.name}
      href={(row) => path`/groups/${row.name}`}
      level={(row) => severityLevel(row.problem)}
      onVisible={(rows) => setVisible(rows.map((row) => row.name))}
      empty={
        <>
          No group matches. <NearMatches kind="group" name={param("q")} />
        </>
      }
      columns={[
        { id: "name", title: "Group", minWidth: 220, sortBy: (row) => row.name, cell: (row) => row.name },
        { id: "kind", title: "Type", width: 84, wide: true, cell: (row) => row.kind },
        ...LAG_COLUMNS,
        {
          id: "history",
          title: "Lag over time",
          width: 104,
          wide: true,
          cell: (row) => <Sparkline colour="lag" values={lines.get(row.name)} />,
        },
        {
          id: "members",
          title: "Members",
          numeric: true,
          width: 84,
          wide: true,
          sortBy: (row) => row.members,
          cell: (row) => format.count(row.members),
        },
        {
          id: "topics",
          title: "Topics",
          numeric: true,
          width: 68,
          wide: true,
          sortBy: (row) => row.topics,
          cell: (row) => format.count(row.topics),
        },
      ]}
    />
  );
}
