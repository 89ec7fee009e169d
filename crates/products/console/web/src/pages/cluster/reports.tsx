// What clients report about themselves (KIP-714). The server sends the slowest first.

import { CommandBlock, Section, Status, Table, format, type Api, type Column } from "../../kit";

type Report = Api["ClientReport"];
type Figure = Extract<keyof Report, `${string}_seconds` | "poll_idle">;

const TITLE = "Reported by clients";

const COLUMNS: Column<Report>[] = [
  { id: "reporter", title: "Client id", cell: (row) => row.client_id || "(none)" },
  {
    id: "pace",
    title: "State",
    width: 80,
    cell: (row) => (row.is_slow ? <Status level="warn">slow</Status> : <Status level="ok">ok</Status>),
  },
  { id: "software", title: "Software", wide: true, cell: (row) => row.software },
  { id: "address", title: "Address", wide: true, width: 130, cell: (row) => row.address },
  figure("request_seconds", "Request"),
  figure("queue_seconds", "Queued"),
  figure("throttle_seconds", "Throttled"),
  figure("behind_seconds", "Behind"),
  { ...figure("poll_idle", "Idle"), width: 64, cell: (row) => format.percent(row.poll_idle) },
  { ...figure("poll_interval_seconds", "Between polls"), width: 120 },
];

export function Reports({ reports }: { reports: Report[] }) {
  if (reports.length === 0) {
    return (
      <Section title={TITLE}>
        <p class="soft">To see which clients are slow, turn on telemetry, and then restart them.</p>
        <CommandBlock command={["mainstem", "cluster", "telemetry", "on"]} />
      </Section>
    );
  }
  return (
    <Section title={TITLE} note="the slowest first; a consumer is idle while it waits in poll">
      <Table label={TITLE} rows={reports} rowKey={(row) => row.instance_id} columns={COLUMNS} secondary />
    </Section>
  );
}

function figure(id: Figure, title: string): Column<Report> {
  return { id, title, numeric: true, wide: true, width: 92, cell: (row) => format.duration(row[id]) };
}
