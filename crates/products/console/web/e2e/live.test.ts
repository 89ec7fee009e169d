import assert from "node:assert/strict";
import { describe, test } from "node:test";
import type { Page } from "playwright-core";
import { until, useNode, visit } from "./harness";

const cell = (page: Page, name: string) => page.getByRole("cell", { name, exact: true }).first();

/** A headless tab is always visible, so this pretends. */
const setHidden = (page: Page, value: boolean) =>
  page.evaluate((value) => {
    Object.defineProperty(document, "hidden", { value, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
  }, value);

describe("live updates", () => {
  const site = useNode();

  test("rows keep their places under the pointer", async () => {
    await site.run(["topic", "create", "race", "--partitions", "2"]);
    const produce = (partition: string, count: number) =>
      site.run(["produce", "race", "--partition", partition], "x\n".repeat(count));
    await produce("0", 5);
    await visit(site, "/topics/race/partitions?sort=-records", async (page) => {
      const first = page.getByRole("cell").first();
      await cell(page, "5").hover();
      await produce("1", 77);
      await cell(page, "77").waitFor();
      assert.equal(await first.innerText(), "0");
      await page.locator("h1").hover();
      await until("the new order", async () => (await first.innerText()) === "1");
    });
  });

  test("a hidden tab disconnects, and catches up when it returns", () =>
    visit(site, "/topics", async (page) => {
      const closed = page.waitForEvent("requestfailed", (request) => request.url().endsWith("/api/live"));
      await setHidden(page, true);
      await closed;
      await site.run(["topic", "create", "meanwhile"]);
      await setHidden(page, false);
      await cell(page, "meanwhile").waitFor();
    }));
});
