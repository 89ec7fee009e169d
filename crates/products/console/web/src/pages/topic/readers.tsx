// The groups, jobs, connectors and clients that read or write a topic.

import { Lanes, Note, Section, Table, format, safe, subjectHref, type Api, type Column } from "../../kit";

const role = ({ reads, writes }: { reads: boolean; writes: boolean }) =>
  [reads && "reads", writes && "writes"].filter(Boolean).join(" and ");

const GROUPS: Column<Api["TopicGroup"]>[] = [
  { id: "name", title: "Group", cell: (row) => row.name, sortBy: (row) => row.name },
  { id: "state", title: "State", width: 120, wide: true, cell: (row) => row.state },
  {
    id: "behind",
    title: "Behind",
    width: 90,
    numeric: true,
    cell: ({ lag }) => (lag.is_lower_bound ? "≥ " : "") + format.duration(lag.behind_seconds),
    sortBy: ({ lag }) => lag.behind_seconds,
  },
  {
    id: "lag",
    title: "Lag",
    width: 90,
    numeric: true,
    wide: true,
    cell: ({ lag }) => format.count(lag.records),
    sortBy: ({ lag }) => lag.records,
  },
  {
    id: "lost",
    title: "Lost in",
    width: 90,
    numeric: true,
    wide: true,
    cell: ({ lag }) => format.duration(lag.lost_in_seconds),
  },
];

const USERS: Column<Api["TopicUser"]>[] = [
  { id: "name", title: "Name", cell: (row) => row.name },
  { id: "role", title: "Role", cell: (row) => `${row.kind} that ${role(row)}` },
];

const CLIENTS: Column<Api["ClientTraffic"]>[] = [
  { id: "name", title: "Client id", cell: (row) => row.client_id },
  { id: "role", title: "Role", width: 226, wide: true, cell: role },
  {
    id: "in",
    title: "In",
    width: 90,
    numeric: true,
    cell: (row) => format.rate(row.writes ? row.rates.records_in : null),
  },
  {
    id: "out",
    title: "Out",
    width: 90,
    numeric: true,
    cell: (row) => format.rate(row.reads ? row.rates.records_out : null),
  },
];

export function Readers({ topic, groups, users, clients, clients_node, failures }: Api["TopicState"]) {
  return (
    <div class="body topic-readers">
      {failures.map((cause) => (
        <Note level="warn">These lists may be incomplete: {safe(cause)}</Note>
      ))}
      <Lanes
        label="Throughput"
        subject={topic.name}
        lanes={[
          { name: "Records in", format: format.rate, plots: [{ metric: "records_in", colour: "in" }] },
          { name: "Records out", format: format.rate, plots: [{ metric: "records_out", colour: "out" }] },
        ]}
      />
      <Section title="Groups">
        <Table
          label="Groups of this topic"
          rows={groups}
          rowKey={(row) => row.name}
          columns={GROUPS}
          sort="-behind"
          href={(row) => subjectHref("group", row.name)}
          empty="No group reads this topic."
        />
      </Section>
      {users.length > 0 && (
        <Section title="Jobs and connectors">
          <Table
            label="Jobs and connectors of this topic"
            secondary
            rows={users}
            rowKey={(row) => row.kind + row.name}
            columns={USERS}
            href={(row) => subjectHref(row.kind, row.name)}
          />
        </Section>
      )}
      <Section title="Clients" note={clients_node == null ? undefined : `only the traffic of node ${clients_node}`}>
        <Table
          label="Clients of this topic"
          secondary
          rows={clients ?? []}
          rowKey={(row) => row.client_id}
          columns={CLIENTS}
          empty={
            clients
              ? "No client has used this topic since the node started."
              : "Not known here: only a Mainstem node counts traffic by client."
          }
        />
      </Section>
    </div>
  );
}
