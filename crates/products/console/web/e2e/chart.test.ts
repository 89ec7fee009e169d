// A result of SQL as a chart: its defaults, its address, and what it leaves out.

import assert from "node:assert/strict";
import { before, describe, test } from "node:test";
import type { Page } from "playwright-core";
import { HOSTILE, audit, clipboard, useNode, visit } from "./harness";
import { press } from "./sections";

const VIEW = `CREATE SOURCE sales (day DATE, shop TEXT, amount DECIMAL(10,2));
CREATE MATERIALIZED VIEW daily AS SELECT day, shop, count(*) AS n, sum(amount) AS total FROM sales GROUP BY day, shop`;

const link = (params: Record<string, string>) => `/sql?${new URLSearchParams(params)}`;
const sale = (day: number, shop: string, amount: string) =>
  `{"day":"2026-01-0${day}","shop":"${shop}","amount":${amount}}\n`;
const legend = (page: Page) => page.getByRole("list", { name: "Series" }).getByRole("listitem").allInnerTexts();

async function reading(page: Page, key: string) {
  await page.getByRole("group", { name: /^Chart/ }).focus();
  await press(page, key);
  return (await page.locator(".chart-reading").innerText()).replace(/\s+/g, " ");
}

describe("a chart", () => {
  const site = useNode();
  before(async () => {
    const sales = [
      sale(1, "north", "0.10"),
      sale(1, "north", "0.20"),
      sale(1, "south", "-1"),
      sale(2, "north", "null"),
    ];
    await site.run(["produce", "sales"], [...sales, sale(3, "north", "2"), sale(3, "south", "1.5")].join(""));
    await site.run(["sql", "--wait", "-e", `${VIEW}; SELECT * FROM daily`]);
  });

  test("follows a view, with exact values, and its link shows the same", () =>
    visit(site, link({ q: "SELECT * FROM daily" }), async (page) => {
      await page.getByRole("button", { name: "Line chart" }).click();
      await page.getByRole("img", { name: "total by day: a line chart of 3 values" }).waitFor();
      assert.deepEqual(await legend(page), ["north", "south"]);
      assert.equal(await reading(page, "Home"), "2026-01-01 north 0.30 south -1.00");
      assert.equal(await reading(page, "ArrowRight"), "2026-01-02 north NULL");
      // NULL breaks a line. A day without a row doesn't.
      const strokes = await page
        .locator(".plot:not(.dots)")
        .evaluateAll((all) => all.map((it) => it.getAttribute("d")?.match(/M/g)?.length));
      assert.deepEqual(strokes, [2, 1]);
      await site.run(["produce", "sales"], sale(4, "north", "3"));
      await page.getByRole("img", { name: "4 values" }).waitFor();
      await audit(page, "chart-line");

      await page.getByRole("button", { name: "Bar chart" }).click();
      await page.getByRole("checkbox", { name: "n", exact: true }).check();
      await page.getByRole("button", { name: "Copy link" }).click();
      await page.goto(await clipboard(page));
      await page.getByRole("img", { name: "n, total by day: a bar chart" }).waitFor();
      assert.deepEqual(await legend(page), ["north: n", "north: total", "south: n", "south: total"]);
      await audit(page, "chart-bars");
    }));

  test("says what it cuts", () => {
    const q = "SELECT value / 10 AS x, 's' || (value % 10) AS shop, value AS y FROM range(6000)";
    return visit(site, link({ q, chart: "bar", x: "x", y: "y", split: "shop" }), async (page) => {
      await page.getByText("It shows the first 500 of 600 values of x. It shows the largest 8 of 10 series.").waitFor();
      await page.getByLabel("Split by").selectOption("");
      await page.getByText("4,500 rows with the same x").waitFor();
    });
  });

  test("says what it needs", () =>
    visit(site, link({ q: "SELECT 'a' AS name", chart: "line" }), (page) =>
      page.getByText("There is nothing to draw").waitFor(),
    ));

  test("shows hostile names and values as text", () => {
    const name = `"${HOSTILE.markup.replaceAll('"', '""')}"`;
    const q = `SELECT '${HOSTILE.script}' AS x, 1 AS ${name} UNION ALL SELECT '${HOSTILE.rightToLeft}', 2`;
    return visit(site, link({ q, chart: "bar", y: HOSTILE.script }), async (page) => {
      assert.equal(await reading(page, "Home"), `${HOSTILE.script} ${HOSTILE.markup} 1`);
      assert.equal(await page.locator(".chart :is(img, script)").count(), 0);
      assert.doesNotMatch((await page.locator(".chart").textContent()) ?? "", /\u202E/);
      await audit(page, "chart-hostile");
    });
  });

  test("its link changes nothing", () =>
    visit(site, link({ q: "SELECT 1 AS x, 2 AS y; DROP MATERIALIZED VIEW daily", chart: "line" }), async (page) => {
      await page.getByText("A link can only read.").waitFor();
      assert.match(await site.run(["sql", "-e", "SHOW TABLES"]), /daily/);
    }));
});
