// The config of a topic or a node. The API lists changed values first.
import type { Resource } from "../api/live";
import type { Api } from "../api/types";
import * as format from "../core/format";
import { safe } from "../core/text";
import { param } from "./address";
import { Filter } from "./fields";
import type { Parent } from "./parts";
import { Loaded } from "./states";
import { Table, type Column } from "./table";

type Setting = Api["TopicSetting"];

const COLUMNS: Column<Setting>[] = [
  { id: "name", title: "Name", cell: (row) => (row.is_default ? row.name : <b>{safe(row.name)}</b>) },
  {
    id: "value",
    title: "Value",
    cell: (row) => (
      <>
        <span class="mono">{safe(row.value ?? (row.is_secret && !row.is_default ? "[hidden]" : "–"))}</span>{" "}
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

interface SettingsProps extends Parent {
  resource: Resource<Setting[]>;
  href?: (row: Setting) => string;
}

/** The children stand beside the filter. */
export function Settings({ resource, href, children }: SettingsProps) {
  return (
    <>
      <div class="bar">
        <Filter label="Filter" placeholder="retention" />
        {children}
      </div>
      <Loaded resource={resource}>
        {(all) => (
          <Table
            label="Config"
            fill
            rows={all.filter(({ name }) => name.includes(param("q")))}
            rowKey={(row) => row.name}
            columns={COLUMNS}
            href={href}
            empty="No setting has this name."
          />
        )}
      </Loaded>
    </>
  );
}

export function inUnits({ name, value }: Pick<Setting, "name" | "value">): string {
  const number = Number(value);
  if (!Number.isSafeInteger(number) || number < 1000) return "";
  if (name.endsWith(".ms")) return format.duration(number / 1000);
  return name.endsWith(".bytes") ? format.bytes(number) : "";
}
