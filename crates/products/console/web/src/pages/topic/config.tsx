// The config of a topic. The API lists changed values first.

import { Filter, Loaded, Table, format, param, path, safe, useLive, type Api, type Column } from "../../kit";

const COLUMNS: Column<Api["TopicSetting"]>[] = [
  { id: "name", title: "Name", cell: (row) => (row.is_default ? row.name : <b>{safe(row.name)}</b>) },
  {
    id: "value",
    title: "Value",
    cell: (row) => (
      <>
        <span class="mono">{safe(row.value ?? "–")}</span>{" "}
        <span class="dim">{inUnits(row) && `(${inUnits(row)})`}</span>
      </>
    ),
  },
  { id: "source", title: "Set by", width: 140, wide: true, cell: (row) => row.source },
  {
    id: "default",
    title: "Default",
    width: 180,
    wide: true,
    cell: (row) => (row.is_default ? "" : (row.default ?? "–")),
  },
];

export function Config({ topic }: Api["TopicState"]) {
  const settings = useLive<Api["TopicSetting"][]>(path`/api/topics/${topic.name}/config`);
  return (
    <>
      <div class="bar">
        <Filter label="Filter" placeholder="retention" />
      </div>
      <Loaded resource={settings}>
        {(all) => (
          <Table
            label="Config"
            fill
            rows={all.filter(({ name }) => name.includes(param("q")))}
            rowKey={(row) => row.name}
            columns={COLUMNS}
            empty="No setting has this name."
          />
        )}
      </Loaded>
    </>
  );
}

function inUnits({ name, value }: Api["TopicSetting"]): string {
  const number = Number(value);
  if (!Number.isSafeInteger(number) || number < 1000) return "";
  if (name.endsWith(".ms")) return format.duration(number / 1000);
  return name.endsWith(".bytes") ? format.bytes(number) : "";
}
