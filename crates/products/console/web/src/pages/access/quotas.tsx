// The quotas, and the dialog that sets or removes one.

import { useState } from "preact/hooks";
import {
  Change,
  Checkbox,
  Facts,
  Loaded,
  Select,
  Table,
  TextField,
  format,
  lacksRole,
  mainstem,
  param,
  setParams,
  useLive,
  type Api,
  type Column,
} from "../../kit";

type Quota = Api["QuotaRow"];

const KINDS = [
  ["user", "a user"],
  ["client-id", "a client id"],
  ["user,client-id", "a user with a client id"],
  ["ip", "an address"],
] as const;
const NOUNS: Record<string, string> = { user: "user", "client-id": "client id", ip: "address" };
const OF_ADDRESSES = "connection_creation_rate";
const MEANINGS: Record<string, string> = {
  producer_byte_rate: "Bytes written per second, such as 10MiB.",
  consumer_byte_rate: "Bytes read per second, such as 10MiB.",
  request_percentage: "Time of the node's threads. 100 is one thread that is always busy.",
  controller_mutation_rate: "Partitions created and deleted per second.",
  [OF_ADDRESSES]: "New connections per second.",
};

/** The user comes before the client id. */
const parts = (entity: Quota["entity"]) => Object.entries(entity).sort().reverse();
const who = ({ entity }: Quota) =>
  parts(entity)
    .map(([kind, name]) => (name === null ? `each ${NOUNS[kind]}` : `${NOUNS[kind]} ${name}`))
    .join(" with ");

const COLUMNS: Column<Quota>[] = [
  { id: "who", title: "For", sortBy: who, cell: who },
  { id: "key", title: "Quota", sortBy: (row) => row.key, cell: (row) => row.key },
  {
    id: "value",
    title: "Limit",
    numeric: true,
    width: 110,
    cell: ({ key, value }) => (key.endsWith("_byte_rate") ? `${format.bytes(value)}/s` : String(value)),
  },
];

export function Quotas() {
  const list = useLive<Api["QuotaList"]>("/api/quotas");
  const [open, setOpen] = useState<Quota>();
  return (
    <>
      <Loaded resource={list}>
        {({ quotas }) => (
          <Table
            fill
            label="Quotas"
            rows={quotas}
            rowKey={({ entity, key }) => JSON.stringify([entity, key])}
            columns={COLUMNS}
            onOpen={lacksRole("admin") ? undefined : setOpen}
            empty="There are no quotas yet."
          />
        )}
      </Loaded>
      {param("new") && <Edit onClose={() => setParams({ new: null })} />}
      {open && <Edit old={open} onClose={() => setOpen(undefined)} />}
    </>
  );
}

/** NaN unless the text is a number, with or without KiB, MiB or GiB. */
function parseLimit(text: string) {
  const [, number, unit = ""] = /^([\d.]+) *([KMG]iB)?$/.exec(text.trim()) ?? [];
  return Number(number) * 1024 ** ["", "KiB", "MiB", "GiB"].indexOf(unit);
}

function Edit({ old, onClose }: { old?: Quota; onClose: () => void }) {
  const [kinds, setKinds] = useState("user");
  const [names, setNames] = useState<Record<string, string>>({});
  const [chosen, choose] = useState("producer_byte_rate");
  const [limit, setLimit] = useState(String(old?.value ?? ""));
  const [removes, setRemoves] = useState(false);
  const entity = old?.entity ?? Object.fromEntries(kinds.split(",").map((kind) => [kind, names[kind] || null]));
  const key = old?.key ?? (kinds === "ip" ? OF_ADDRESSES : chosen);
  const value = removes ? null : parseLimit(limit);
  // JSON would turn an infinite limit into null, which removes the quota.
  const isValid = removes || (Number.isFinite(value) && value !== old?.value);
  const whom = parts(entity)
    .map(([kind, name]) => (name === null ? kind : `${kind}:${name}`))
    .join();
  const command = removes ? mainstem("quota delete", [whom, key]) : mainstem("quota set", [whom, `${key}=${value}`]);
  return (
    <Change
      title={old ? "Change a quota" : "New quota"}
      label={removes ? "Remove quota" : "Set quota"}
      action={isValid ? { action: "set_quota", entity, key, value } : "Enter a new limit."}
      done={removes ? "The quota is removed." : "The quota is set."}
      command={isValid ? command : undefined}
      onClose={onClose}
    >
      {old ? (
        <Facts
          facts={[
            ["For", who(old)],
            ["Quota", key],
          ]}
        />
      ) : (
        <>
          <Select<string> label="For" value={kinds} options={KINDS} onChange={setKinds} />
          {kinds.split(",").map((kind) => (
            <TextField
              key={kind}
              label={`Which ${NOUNS[kind]}`}
              placeholder="each one without its own quota"
              value={names[kind] ?? ""}
              onChange={(name) => setNames({ ...names, [kind]: name })}
            />
          ))}
          {kinds !== "ip" && (
            <Select
              label="Quota"
              value={key}
              options={Object.keys(MEANINGS).filter((key) => key !== OF_ADDRESSES)}
              onChange={choose}
            />
          )}
        </>
      )}
      {!removes && <TextField label="Limit" value={limit} onChange={setLimit} />}
      <p class="soft">{MEANINGS[key]}</p>
      {old && <Checkbox label="Remove this quota" value={removes} onChange={setRemoves} />}
    </Change>
  );
}
