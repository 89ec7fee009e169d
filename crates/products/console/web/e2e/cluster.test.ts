import { describe, test } from "node:test";
import assert from "node:assert/strict";
import { HOSTILE, Site, audit, tabTo, useNode, visit } from "./harness";

describe("the cluster page", () => {
  const site = useNode();

  test("shows safety, errors, latency and clients", async () => {
    await site.run(["topic", "create", "orders", "--partitions", "3"]);
    await site.run(["produce", "orders"], "small");
    await assert.rejects(site.run(["topic", "create", "copies", "--replication-factor", "3"]));
    await visit(site, "/cluster", async (page) => {
      await page.getByText("Every partition is online.").waitFor();
      await page.getByText("3 partitions", { exact: true }).waitFor();
      await audit(page, "cluster-nodes");

      await page.getByRole("link", { name: "Requests" }).click();
      await page.getByText("INVALID_REPLICATION_FACTOR").waitFor();
      await page.getByRole("table", { name: "Latency by API" }).getByText("Produce", { exact: true }).waitFor();
      await audit(page, "cluster-requests");

      await tabTo(page.getByRole("link", { name: "Clients" }));
      await page.keyboard.press("Enter");
      await page.getByRole("link", { name: "orders" }).waitFor();
      await audit(page, "cluster-clients");
      await page.reload();
      await page.getByRole("link", { name: "orders" }).waitFor();
    });
  });

  test("shows partitions at risk and hostile client ids", async () => {
    // One node can't lose a replica, so the test edits a real report.
    const report = await site.api("/api/cluster");
    report.partitions = { total: 3, offline: 1, under_replicated: 1 };
    report.at_risk = [
      { topic: "orders", partition: { index: 0, leader: null, replicas: [2], isr: [] } },
      { topic: "orders", partition: { index: 1, leader: 1, replicas: [1, 2], isr: [1] } },
    ];
    report.nodes[0].disk.full_in_seconds = 7200;
    report.health.clients = [{ client_id: HOSTILE.markup, topic: "orders", rates: {} }];
    await visit(site, "/cluster", async (page) => {
      await page.route("**/api/cluster", (route) => route.fulfill({ json: report }));
      // With a broken stream, the page falls back to plain calls.
      await page.route("**/api/live", (route) => route.fulfill({ body: "data: broken\n\n" }));
      await page.reload();
      await page.getByText("1 partition is offline.").waitFor();
      await page.getByText("≈ 2 h 00 m").waitFor();
      await audit(page, "cluster-at-risk");
      await page.getByRole("link", { name: "Clients" }).click();
      await page.getByText(HOSTILE.markup).waitFor();
    });
  });

  test("marks a slow client", async () => {
    const report = await site.api("/api/cluster");
    const client = { software: "apache-kafka-java 4.4.0", address: "10.0.0.7", request_seconds: 0.004 };
    report.health.reports = [
      { ...client, client_id: "shop", instance_id: "a", queue_seconds: 3, is_slow: true },
      { ...client, client_id: HOSTILE.markup, instance_id: "b", poll_idle: 0.5, is_slow: false },
    ];
    await visit(site, "/cluster/clients", async (page) => {
      await page.route("**/api/cluster", (route) => route.fulfill({ json: report }));
      await page.route("**/api/live", (route) => route.fulfill({ body: "data: broken\n\n" }));
      await page.reload();
      await page.getByRole("row", { name: "shop" }).getByText("slow").waitFor();
      await page.getByText(HOSTILE.markup).waitFor();
      await audit(page, "cluster-reports");
    });
  });

  describe("with only the Kafka protocol", () => {
    const plain = new Site(() => ["console", "--bootstrap", site.bootstrap, "--http", "127.0.0.1:0"]);

    test("names the figures that are missing", () =>
      visit(plain, "/cluster", async (page) => {
        await page.getByText("memory, CPU and connections are not known here").waitFor();
        await page.getByRole("link", { name: "Requests" }).click();
        await page.getByRole("heading", { name: "Not known here" }).waitFor();
        await audit(page, "cluster-unknown");
      }));
  });
});
