// Latency by API, and errors by code.

import { Lanes, Section, Status, Table, format, type Api, type Column, type Lane } from "../../kit";

const LANES: Lane[] = [
  { name: "Requests", format: format.rate, plots: [{ metric: "requests", colour: "mute" }] },
  { name: "Errors", format: format.rate, plots: [{ metric: "request_errors", colour: "bad" }] },
  { name: "Produce p99", format: format.duration, plots: [{ metric: "produce_p99", colour: "in" }] },
  { name: "Disk sync p99", format: format.duration, plots: [{ metric: "sync_p99", colour: "store" }] },
  { name: "End to end p99", format: format.duration, plots: [{ metric: "end_to_end_p99", colour: "lag" }] },
];

const COUNTS: Column<{ per_second: number; total: number }>[] = [
  {
    id: "rate",
    title: "Rate",
    numeric: true,
    width: 90,
    cell: (row) => format.rate(row.per_second),
    sortBy: (row) => row.per_second,
  },
  {
    id: "total",
    title: "Since start",
    numeric: true,
    wide: true,
    width: 120,
    cell: (row) => format.count(row.total),
    sortBy: (row) => row.total,
  },
];

const API_COLUMNS: Column<Api["ApiLoad"]>[] = [
  { id: "api", title: "API", cell: (row) => row.api, sortBy: (row) => row.api },
  percentile("p50"),
  percentile("p95"),
  percentile("p99"),
  ...COUNTS,
];

const ERROR_COLUMNS: Column<Api["ErrorCount"]>[] = [
  { id: "code", title: "Code", cell: (row) => row.code, sortBy: (row) => row.code },
  { id: "api", title: "API", wide: true, cell: (row) => row.api, sortBy: (row) => row.api },
  { id: "state", title: "State", wide: true, width: 120, cell: errorState },
  ...COUNTS,
];

export function Requests({ health }: { health: Api["NodeHealth"] }) {
  return (
    <>
      <Section title="Load and latency">
        <Lanes label="Requests over time" lanes={LANES} />
      </Section>
      <Section title="Errors by code" note="healthy clients also get the routine ones">
        <Table
          label="Errors by code"
          rows={health.errors}
          rowKey={(row) => `${row.api}/${row.code}`}
          columns={ERROR_COLUMNS}
          sortParam="errors"
          empty="No request has failed since the node started."
          secondary
        />
      </Section>
      <Section
        title="Latency by API"
        note={`last ${format.duration(Math.ceil(health.window_seconds))}; a fetch includes its wait for records`}
      >
        <Table
          label="Latency by API"
          rows={health.apis}
          rowKey={(row) => row.api}
          columns={API_COLUMNS}
          sort="-total"
          empty="No client has sent a request yet."
        />
      </Section>
    </>
  );
}

function percentile(id: "p50" | "p95" | "p99"): Column<Api["ApiLoad"]> {
  const seconds = (row: Api["ApiLoad"]) => row.latency?.[`${id}_seconds`];
  return {
    id,
    title: `≈ ${id}`,
    numeric: true,
    wide: id !== "p99",
    width: 90,
    cell: (row) => format.duration(seconds(row)),
    sortBy: (row) => seconds(row) ?? 0,
  };
}

function errorState(error: Api["ErrorCount"]) {
  if (error.is_routine) return <Status level="ok">routine</Status>;
  return error.per_second > 0 ? <Status level="warn">ongoing</Status> : <Status level="ok">past</Status>;
}
