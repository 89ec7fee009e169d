// Arranges the options of a class as a form.

import type { Api } from "../../kit";

export type Config = Api["ConnectorConfig"]["config"];
export type Option = Api["ConnectorOption"];

export const REQUIRED = "Required";
const OWN = "Connector";
export const EXTRA = "Extra properties";

/** Required options come first, and those that the class doesn't declare come last. */
export function arrange(options: Option[], names: string[]): [string, Option[]][] {
  const groups = new Map<string, Option[]>([
    [REQUIRED, []],
    [OWN, []],
  ]);
  const undeclared = names.filter((name) => !options.some((option) => option.name === name));
  for (const option of [...options, ...undeclared.map(extra)]) {
    const group = groupOf(option);
    groups.set(group, [...(groups.get(group) ?? []), option]);
  }
  const extras = groups.get(EXTRA) ?? [];
  groups.delete(EXTRA);
  return [...[...groups].filter(([, members]) => members.length > 0), [EXTRA, extras]];
}

function groupOf({ name, group, doc, is_required }: Option) {
  // A sink needs `topics`, unless it has `topics.regex`. A transform's options stay together.
  if (name === "topics" || (is_required && !/^(transforms|predicates)\./.test(name))) return REQUIRED;
  return group ?? (doc ? OWN : EXTRA);
}

function extra(name: string): Option {
  return {
    name,
    group: null,
    doc: "",
    default: null,
    is_required: false,
    is_secret: false,
    is_list: false,
    choices: [],
    errors: [],
  };
}

/** An empty field stands for the default, unless the option was stored empty. */
export function withoutBlanks(values: Config, stored: Config): Config {
  return Object.fromEntries(Object.entries(values).filter(([name, value]) => value !== "" || stored[name] === ""));
}
