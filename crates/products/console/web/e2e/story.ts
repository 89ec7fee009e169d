// Adds what the demo lacks, so that every page has content: a schema, a connector and a reader that has stopped.

import { join } from "node:path";
import type { Site } from "./harness/site";
import { until } from "./harness/until";

export const GROUP = "billing";
export const SUBJECT = "invoices-value";
export const CONNECTOR = "archive";
export const PIPELINE = "/pipelines?job=order_payment_status";

export async function addReader(site: Site): Promise<void> {
  await site.run(["consume", "orders", "--group", GROUP, "--from-beginning", "--max", "10"]);
  await until("the group", () => site.api(`/api/groups/${GROUP}`).catch(() => null));
}

export async function addSchema(site: Site): Promise<void> {
  const schema = JSON.stringify({ type: "record", name: "Invoice", fields: [{ name: "order_id", type: "long" }] });
  await site.api(`${site.registryUrl}/subjects/${SUBJECT}/versions`, { schema });
}

export async function addConnector(site: Site): Promise<void> {
  const config = {
    name: CONNECTOR,
    "connector.class": "file-sink",
    topics: "payments",
    file: join(site.dir, "archive"),
    "key.converter": "StringConverter",
    "value.converter": "StringConverter",
  };
  await site.api("/api/connectors", { config });
}
