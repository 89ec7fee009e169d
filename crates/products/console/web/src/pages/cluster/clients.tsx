// Throughput by client id and topic.

import { Empty, Section, Table, format, isNarrow, safe, subjectHref, type Api, type Column } from "../../kit";

type Client = Api["ClientTraffic"];

const byteRate = (bytes: number) => `${format.bytes(bytes)}/s`;

const COLUMNS: Column<Client>[] = [
  { id: "client", title: "Client id", cell: (row) => row.client_id || "(none)", sortBy: (row) => row.client_id },
  {
    id: "topic",
    title: "Topic",
    cell: (row) => <a href={subjectHref("topic", row.topic)}>{safe(row.topic)}</a>,
    sortBy: (row) => row.topic,
  },
  { ...rate("records_in", "writes", format.rate), title: "In", width: 72 },
  { ...rate("records_out", "reads", format.rate), title: "Out", width: 80 },
  { ...rate("bytes_in", "writes", byteRate), title: "Bytes in", width: 120, wide: true },
  { ...rate("bytes_out", "reads", byteRate), title: "Bytes out", width: 120, wide: true },
];

export function Clients({ clients, omitted }: { clients: Client[]; omitted: number }) {
  if (clients.length === 0) {
    return (
      <Empty title="No clients yet" command={["mainstem", "produce", "orders"]}>
        A client appears here when it produces or fetches records.
      </Empty>
    );
  }
  const note = omitted
    ? `the busiest ${clients.length} of ${format.count(clients.length + omitted)}`
    : "one row for each client id and topic";
  return (
    <Section title="Throughput by client" note={note}>
      <Table
        label="Throughput by client"
        rows={clients}
        rowKey={(row) => `${row.topic}/${row.client_id}`}
        columns={isNarrow.value ? COLUMNS.map((column) => ({ width: 104, ...column })) : COLUMNS}
        sort="-records_in"
      />
    </Section>
  );
}

function rate(id: keyof Api["Throughput"], role: "writes" | "reads", show: (value: number) => string) {
  return {
    id,
    numeric: true,
    cell: (row: Client) => (row[role] ? show(row.rates[id]) : "–"),
    sortBy: (row: Client) => row.rates[id],
  };
}
