// The list of topics: filters, a new topic, and 10,000 rows.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { HOSTILE, audit, tabTo, useNode, visit } from "./harness";
import { createTopics } from "./harness/wire";

describe("topics", () => {
  const site = useNode();

  test("prefixes and filters narrow the list, and survive a reload", async () => {
    await createTopics(site, ["raw.web.clicks", "raw.shop.orders", "prices", "_private"]);
    await visit(site, "/topics", async (page) => {
      await page.getByRole("navigation", { name: "Names by prefix" }).getByText("raw.").click();
      await page.getByText("2 of 3").waitFor();
      await page.getByLabel("Filter").fill("-web readers=0");
      await page.getByRole("button", { name: "Internal" }).click();
      await page.reload();
      await page.getByText("1 of 4").waitFor();
      await audit(page, "topics-filtered");
      await page.getByLabel("Filter").fill("lga>1");
      await page.getByText('There is no field "lga"').waitFor();
      await page.getByLabel("Filter").fill("prises");
      await page.getByText("Did you mean prices?").waitFor();
    });
  });

  test("the keyboard creates a topic, after a rejected name", () =>
    visit(
      site,
      "/topics",
      async (page) => {
        await page.keyboard.press("n");
        await page.getByRole("dialog").waitFor();
        await page.keyboard.type(HOSTILE.markup);
        await tabTo(page.getByRole("button", { name: "Create topic" }));
        await page.keyboard.press("Enter");
        await page.getByRole("dialog").getByRole("alert").waitFor();
        await audit(page, "topics-new");
        await page.getByRole("textbox", { name: "Name" }).fill("refunds");
        await page.getByLabel("Properties").fill("retention.ms=60000");
        await page.getByRole("button", { name: "Create topic" }).press("Enter");
        await page.waitForURL("**/topics/refunds");
        assert.equal((await site.api("/api/topics?q=keeps=1m")).matching, 1);
      },
      { allow: /status of 400/ },
    ));
});

describe("10,000 topics", () => {
  const site = useNode();
  const names = Array.from({ length: 10_000 }, (_, at) => `load.${String(at).padStart(4, "0")}`);

  test("scroll and stay live", { timeout: 600_000 }, async () => {
    for (let at = 0; at < names.length; at += 1000) await createTopics(site, names.slice(at, at + 1000));
    await visit(site, "/topics?sort=name", async (page) => {
      const table = page.getByRole("group", { name: "Topics" });
      await page.locator('table[aria-rowcount="10001"]').waitFor();
      await table.hover();
      await page.mouse.wheel(0, 5000 * 28);
      await page.locator('tr[aria-rowindex="5012"]', { hasText: "load.5010" }).waitFor();
      assert.ok((await table.getByRole("row").count()) < 60);

      await table.press("End");
      const last = page.locator("tr:focus", { hasText: "load.9999" });
      await last.getByText("0 B", { exact: true }).waitFor();
      await site.run(["produce", "load.9999"], "hello");
      await last.getByText(/^\d\d+ B$/).waitFor();
      await page.keyboard.press("Home");
      await page.locator("tr:focus", { hasText: "load.0000" }).waitFor();

      await page.keyboard.press("End");
      await last.waitFor();
      await page.getByLabel("Filter").fill("load.12");
      await page.getByRole("link", { name: "load.1200" }).waitFor();
    });
  });
});
