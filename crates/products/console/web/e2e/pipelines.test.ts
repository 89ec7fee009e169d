// The flow, the controls of a job, and dead letters.

import assert from "node:assert/strict";
import { before, describe, test } from "node:test";
import { HOSTILE, audit, tabTo, until, useDemo, useNode, visit } from "./harness";

describe("the demo's pipeline", () => {
  const site = useDemo();

  test("leads from orders to the lake, and explains its dead letters", async () => {
    await visit(site, "/pipelines?job=lake", async (page) => {
      await page.getByRole("region", { name: "Sink lake" }).getByText("exactly once").waitFor();
      await page.getByRole("link", { name: /^Job order_payment_status.*dead letters/ }).click();
      await page.getByText("LEFT JOIN").waitFor();
      await audit(page, "pipeline-job");
      await page.getByRole("link", { name: "Dead letters", exact: true }).click();
      await page.getByLabel("Value of the dead letter").waitFor();
      await audit(page, "pipeline-dead-letters");
    });
  });
});

describe("a pipeline", () => {
  const site = useNode();

  before(async () => {
    await site.run(["topic", "create", "orders"]);
    await site.run(["produce", "orders"], `{"amount":1}\n${HOSTILE.markup}\n`);
    await site.run([
      "sql",
      "-e",
      `CREATE SOURCE orders (amount BIGINT) WITH (topic = 'orders', format = 'json');
       CREATE MATERIALIZED VIEW totals AS SELECT 'all' AS name, sum(amount) AS total FROM orders;
       CREATE MATERIALIZED VIEW volume AS SELECT 'all' AS name, max(amount) AS most FROM orders`,
    ]);
    await until("both views", async () =>
      JSON.stringify(await site.api("/api/pipelines")).includes('"dead_letters":2'),
    );
  });

  test("pauses, resumes and restarts a job by mouse", async () => {
    await visit(site, "/pipelines", async (page) => {
      await page.getByRole("link", { name: "totals" }).click();
      await page.getByRole("link", { name: /^Jobs/ }).click();
      await page.getByRole("link", { name: "volume" }).click();
      await page.getByRole("button", { name: "Pause" }).click();
      await page.getByRole("button", { name: "Resume" }).waitFor();
      await audit(page, "pipeline-paused");
      await page.getByRole("button", { name: "Resume" }).click();
      await page.getByText(/running on/).waitFor();
      await page.getByRole("button", { name: "Restart" }).click();
      await page.getByText(/restarted/i).waitFor();
    });
  });

  test("redrives a hostile record by keyboard", async () => {
    await visit(site, "/pipelines/totals", async (page) => {
      await page.getByRole("button", { name: "List" }).waitFor();
      await page.keyboard.press("v");
      await page.getByText("from orders").first().waitFor();
      await tabTo(page.getByRole("link", { name: /^Job totals/ }));
      await page.keyboard.press("Enter");
      await page.getByText("Guarantee").waitFor();
      await page.keyboard.press("d");
      await page.getByText(HOSTILE.markup).waitFor();
      await page.keyboard.press("e");
      await page.getByText("Others will get them too: job volume.").waitFor();
      await audit(page, "pipeline-redrive");
      await tabTo(page.getByRole("button", { name: "Redrive 1 record" }));
      await page.keyboard.press("Enter");
      await page.getByText("Put back 1 record.").waitFor();
      await page.keyboard.press("Escape");
      await page.getByRole("region", { name: "Job totals" }).waitFor({ state: "detached" });
      assert.equal(new URL(page.url()).search, "?as=list");
    });
  });

  test("shows where a failed connector is stuck", async () => {
    const config = {
      "connector.class": "FileStreamSink",
      topics: "orders",
      file: `${site.dir}/copy`,
      "value.converter": "org.apache.kafka.connect.json.JsonConverter",
      "errors.tolerance": "none",
    };
    await site.api(`${site.connectUrl}/connectors/copy/config`, config, "PUT");
    await visit(site, "/pipelines?connector=copy", async (page) => {
      await page.getByText("copy has failed.").waitFor();
      assert.equal(await page.locator(".edge.bad").count(), 1);
      await audit(page, "pipeline-failed");
    });
  });

  test("suggests a near name", async () => {
    await visit(site, "/pipelines/total", (page) => page.getByText("Did you mean totals?").waitFor(), {
      allow: /status of 404/,
    });
  });
});
