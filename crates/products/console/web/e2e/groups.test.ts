// Groups: the danger from retention, a reset with its undo, and hostile names.

import assert from "node:assert/strict";
import { before, describe, test } from "node:test";
import { HOSTILE, audit, clipboard, tabTo, until, useNode, visit } from "./harness";
import { joinGroup } from "./harness/wire";

describe("groups", () => {
  const site = useNode();
  const commit = (group: string, topic: string) =>
    site.run(["group", "reset", "--topic", topic, "--to-offset", "1", "--yes", "--", group]);
  const unread = async () => (await site.api("/api/groups/billing")).group.lag.records;

  before(async () => {
    await site.run(["topic", "create", "payments", "--partitions", "1", "--set", "retention.ms=3600000"]);
    await site.run(["produce", "payments"], "a\nb\nc\nd\n");
    await site.run(["topic", "create", "orders", "--partitions", "3"]);
    await commit("billing", "payments");
    await commit("billing", "orders");
  });

  test("the keyboard finds the group in danger, resets it and undoes that", () =>
    visit(site, "/groups", async (page) => {
      // A forecast needs half a minute of lag.
      await page.getByText(/Retention overtakes this group .*at \d\d:\d\d/).waitFor({ timeout: 90_000 });
      await page.keyboard.press("j");
      await page.locator("tr:focus").press("Enter");
      await page.getByText("dashed: if nothing changes").waitFor();
      await audit(page, "group-danger");
      const press = async (name: string) => {
        await tabTo(page.getByRole("button", { name }));
        await page.keyboard.press("Enter");
      };
      await page.keyboard.press("r");
      await page.getByText("1 replayed").waitFor();
      await press("latest");
      await page.getByText("3 skipped").waitFor();
      assert.equal(await unread(), 3);
      await press("Reset 4 partitions");
      await page.getByText("The offsets are reset").waitFor();
      assert.equal(await unread(), 0);
      await press("Undo");
      await page.getByText("The earlier offsets are restored.").waitFor();
      assert.equal(await unread(), 3);
    }));

  test("hostile names stay text, and a member blocks a reset", async () => {
    const name = HOSTILE.markup + HOSTILE.path;
    for (const group of [name, HOSTILE.rightToLeft, HOSTILE.link, "W,".repeat(2000)]) await commit(group, "orders");
    await joinGroup(site, name, HOSTILE.script);
    await visit(site, "/groups", async (page) => {
      await audit(page, "groups-hostile");
      await page.getByRole("table").getByRole("link", { name }).click();
      await page.getByRole("link", { name: "Members" }).click();
      await page.getByRole("cell", { name: HOSTILE.script, exact: true }).waitFor();
      await page.getByRole("link", { name: "Reset offsets" }).click();
      await page.getByText(`1 active member (${HOSTILE.script})`).waitFor();
      await page.getByRole("button", { name: "Reset 3 partitions", disabled: true }).waitFor();
      await audit(page, "group-reset-blocked");
    });
  });

  test("a queue shows its deliveries, and is reset", async () => {
    await site.run(["config", "set", "--group", "workers", "errors.deadletterqueue.topic.name=dlq.payments"]);
    await site.run(["consume", "payments", "--share", "workers", "--from-beginning", "--max", "3"]);
    await until("the queue", async () => (await site.api("/api/groups?q=is:queue")).rows[0]?.lag.records === 1);
    await visit(site, "/groups/workers", async (page) => {
      await page.getByText(/Accepted\s*3/).waitFor();
      await page.getByRole("link", { name: "dlq.payments" }).waitFor();
      await audit(page, "group-queue");
      await page.keyboard.press("r");
      await page.getByText("3 replayed").waitFor();
      await page.getByRole("button", { name: "Reset 1 partition" }).click();
      await page.getByText("The offsets are reset").waitFor();
      assert.equal(await site.run(["consume", "payments", "--share", "workers", "--max", "1"]), "a\n");
    });
  });

  test("a typo leads to its near match, whose command runs", async () => {
    await commit("--loader", "orders");
    // The page searches once, so the group must be in a snapshot by then.
    await until("the new group", async () => (await site.api("/api/search?q=loader")).hits.length > 0);
    await visit(site, "/groups/--laoder", async (page) => {
      await page.getByRole("link", { name: "--loader" }).click();
      await page.getByText("It has read everything.").waitFor();
      await page.keyboard.press("c");
      assert.match(await site.run((await clipboard(page)).split(" ").slice(1)), /orders/);
    });
  });
});
