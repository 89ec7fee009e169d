// A file goes into a topic: dropped or chosen, checked first, and added or replacing.

import assert from "node:assert/strict";
import { truncateSync } from "node:fs";
import { describe, test } from "node:test";
import type { Page } from "playwright-core";
import { HOSTILE, audit, drop, saveFile, useNode, visit } from "./harness";

/** As Excel saves it, with a byte-order mark and the dates of the United States. */
const SALES = "\ufeffDay,Shop Name,Amount,Paid\r\n1/31/2026,north,0.10,TRUE\r\n9/1/2025,south,0.20,FALSE\r\n";
const REFUSED = { allow: /status of 4\d\d/ };

const button = (page: Page, name: string) => page.getByRole("dialog").getByRole("button", { name, exact: true });
const cell = (page: Page, name: string) => page.getByRole("cell", { name, exact: true });

async function choose(page: Page, path: string) {
  const opened = page.waitForEvent("filechooser");
  await page.getByRole("button", { name: "Load a file" }).click();
  await (await opened).setFiles(path);
}

describe("loading a file", () => {
  const site = useNode();
  const records = async (topic: string) =>
    (await site.run(["consume", topic, "--from-beginning", "--until-end"])).trim().split("\n");

  test("a file from the empty Overview becomes a query's rows", () =>
    visit(site, "/", async (page) => {
      await audit(page, "load-overview");
      await choose(page, saveFile(site, "Sales 2026.csv", SALES));
      await page.getByRole("row", { name: /day DATE month first/i }).waitFor();
      await page.getByRole("row", { name: /paid BOOLEAN/i }).waitFor();
      await page.getByRole("group", { name: "First rows" }).getByText("0.10").waitFor();
      assert.equal(await page.getByLabel("Topic", { exact: true }).inputValue(), "sales_2026");
      assert.doesNotMatch(await site.run(["topic", "list"]), /sales/);
      assert.ok(await page.getByLabel("Delimiter").isHidden());
      await audit(page, "load-check");
      await button(page, "Load the file").click();
      await page.getByText("Loaded 2 records into sales_2026.").waitFor();
      await audit(page, "load-done");
      await button(page, "Query this topic").click();
      await cell(page, "2025-09-01").waitFor();
      await page.locator("summary", { hasText: "sales_2026" }).waitFor();
    }));

  test("a button sets the retention afterwards", () =>
    visit(site, "/topics", async (page) => {
      await drop(page, [saveFile(site, "kept.csv", SALES)]);
      await cell(page, "north").waitFor();
      await button(page, "Load the file").click();
      await page.getByText("The topic keeps records with no time limit.").waitFor();
      assert.doesNotMatch(await page.getByRole("dialog").innerText(), /mainstem topic alter/);
      await button(page, "Set the retention").click();
      await button(page, "7 days").click();
      await page.getByText(/retention.ms changes from -1 to \d+/).waitFor();
      await audit(page, "load-retention");
      // A shorter retention can delete records, so it asks for the name.
      await page.getByRole("dialog").getByRole("textbox").fill("kept");
      await button(page, "Set the retention").click();
      await page.getByText("The topic keeps records for 7 days.").waitFor();

      await button(page, "Set the retention").click();
      await button(page, "30 days").click();
      await site.paste(await page.locator("dialog .command-block pre", { hasText: "30d" }).innerText());
      await button(page, "Cancel").click();
      await page.getByText("The topic keeps records for 30 days.").waitFor();
    }));

  test("a workbook's sheet goes to the server and into the command", () =>
    visit(
      site,
      "/topics",
      async (page) => {
        // Only the request counts here, so the file needn't be a valid workbook.
        await choose(page, saveFile(site, "Budget.xlsx", "PK\x03\x04"));
        await page.getByRole("alert").waitFor();
        await page.locator("summary", { hasText: "Options" }).click();
        const checked = page.waitForRequest((it) => new URL(it.url()).searchParams.get("sheet") === "Q1 & Q2");
        await page.getByLabel("Sheet").fill("Q1 & Q2");
        await checked;
        await page.getByText("mainstem produce budget Budget.xlsx --sheet 'Q1 & Q2'").waitFor();
        assert.equal(await page.getByLabel("Delimiter").count(), 0);
      },
      REFUSED,
    ));

  test("a topic with records needs a choice, and replacing them needs its name", async () => {
    await site.run(["produce", "stock"], '{"item":"old"}');
    const file = saveFile(site, "delivery.csv", "item,n\nnew,1\n");
    await visit(site, "/topics/stock", async (page) => {
      await choose(page, file);
      await page.getByText("Choose whether to add or to replace.").waitFor();
      await button(page, "Add to them").click();
      await button(page, "Load the file").click();
      await button(page, "Open the topic").click();
      await page.getByRole("cell", { name: "new" }).waitFor();
      assert.equal((await records("stock")).length, 2);

      await choose(page, file);
      await button(page, "Replace them").click();
      await page.getByRole("list", { name: "What is lost" }).getByText("≈ 2").waitFor();
      await page.getByText("Type stock to confirm.").waitFor();
      await audit(page, "load-replace");
      await page.getByLabel("Name", { exact: true }).fill("stock");
      await button(page, "Replace the records").click();
      await page.getByText("Loaded 1 record into stock.").waitFor();
      assert.deepEqual(await records("stock"), ['{"item":"new","n":1}']);
    });
  });

  test("an option checks the file again, and enters the command", () =>
    visit(site, "/sql", async (page) => {
      await page.locator(".cm-content").waitFor();
      await drop(page, [saveFile(site, "days.csv", "day,n\n1/2/2026,1\n3/4/2026,2\n")]);
      await page.locator(".note.warn", { hasText: "--dates" }).waitFor();
      assert.doesNotMatch(await page.locator(".cm-content").innerText(), /2026/);
      await page.getByText("To apply the advice about --dates, use Date order.").waitFor();
      await audit(page, "load-options");
      await page.getByLabel("Date order").selectOption("dmy");
      await page.getByRole("row", { name: /day DATE day first/ }).waitFor();
      await site.paste(await page.locator("dialog .command-block pre").innerText());
      assert.match(await site.run(["sql", "-e", "SELECT max(day) FROM days"]), /2026-04-03/);
    }));

  test("the rows inside an object are loaded, and their text stays text", () =>
    visit(
      site,
      "/topics",
      async (page) => {
        const rows = [{ [HOSTILE.markup]: HOSTILE.script }, { [HOSTILE.markup]: HOSTILE.rightToLeft }];
        await drop(page, [saveFile(site, `${HOSTILE.markup}.json`, JSON.stringify({ others: [1], features: rows }))]);
        await page.getByText(/--rows, use JSON array/).waitFor();
        await page.getByLabel("JSON array").fill("features");
        await cell(page, HOSTILE.script).waitFor();
        await page.getByLabel("Topic", { exact: true }).fill("features");
        await button(page, "Load the file").click();
        await page.getByText("Loaded 2 records into features.").waitFor();
      },
      REFUSED,
    ));

  test("says why a file can't be loaded", () =>
    visit(
      site,
      "/topics",
      async (page) => {
        const huge = saveFile(site, "huge.csv", "");
        truncateSync(huge, (256 << 20) + 1);
        const broken = saveFile(site, "broken.json", '{"a":1}\n{"a":');
        for (const [files, message] of [
          [[huge], /up to 256 MiB/],
          [[site.dir], /can't read this file/],
          [[broken, huge], /line 2/],
        ] as const) {
          await drop(page, [...files]);
          await page.getByRole("alert").getByText(message).waitFor();
          assert.ok(await button(page, "Load the file").isDisabled());
        }
        await page.getByText("the first of 2 files").waitFor();
        await audit(page, "load-refused");
      },
      REFUSED,
    ));
});
