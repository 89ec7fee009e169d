// Takes the pictures in docs/pictures, from the running demo.

import { before, describe, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import type { Page } from "playwright-core";
import { drop, saveFile, settle, useDemo, visit } from "./harness";
import { press } from "./sections";
import { GROUP, PIPELINE, addReader } from "./story";

const FOLDER = process.env.PICTURES ?? "../../../../docs/pictures";
/** How long the demo runs first, so that the charts are full. */
const MINUTES = Number(process.env.MINUTES ?? 2);
const QUERY = `SELECT customer, status, count(*) AS orders, sum(amount) AS total
FROM order_payment_status
GROUP BY customer, status
ORDER BY total DESC
LIMIT 20`;

const CHART = new URLSearchParams({
  q: `SELECT date_bin(INTERVAL '5 seconds', _time) AS time, status, count(*) AS orders
FROM order_payment_status
GROUP BY 1, 2`,
  chart: "line",
});
const SALES = `Day,Shop,Items,Net Amount,Paid
1/29/2026,Lisbon,3,74.70,TRUE
1/29/2026,Porto,1,19.90,TRUE
1/30/2026,Lisbon,NA,120.00,FALSE
1/31/2026,Braga,2,8.25,TRUE
`;

const firstRow = (page: Page) => page.locator("main tbody tr").first();

async function runQuery(page: Page) {
  await page.locator(".cm-content").waitFor();
  await press(page, "Control+Enter");
  await firstRow(page).waitFor();
}

async function tryConnector(page: Page) {
  await page.getByRole("link", { name: "PostgreSQL or SQLite" }).click();
  await page.getByLabel("name", { exact: true }).fill("ledger");
  await page.getByLabel("Add a topic").selectOption("payments");
  await page.getByLabel("connection.url").fill("jdbc:sqlite:ledger.db");
  await page.getByRole("button", { name: "Try" }).click();
  await page.getByRole("button", { name: "Apply all fixes" }).waitFor();
}

const PICTURES: [name: string, path: string, prepare?: (page: Page) => Promise<void>][] = [
  ["overview", "/"],
  ["pipeline", `${PIPELINE}&view=dead`, (page) => page.getByRole("link", { name: "DECIMAL" }).click()],
  ["topic", "/topics/order_payment_status", (page) => firstRow(page).click()],
  ["group", `/groups/${GROUP}`],
  ["sql", `/sql?q=${encodeURIComponent(QUERY)}`, runQuery],
  ["chart", `/sql?${CHART}`, (page) => page.locator(".chart-plot").hover()],
  ["change", "/topics/orders?do=empty", (page) => page.getByText("What is lost").waitFor()],
  ["trial", "/connectors?new=1", tryConnector],
];

describe("pictures", () => {
  const site = useDemo(Number(process.env.RATE ?? 1000));
  before(async () => {
    await addReader(site);
    // The monitor samples every second only while somebody asks.
    for (const end = Date.now() + MINUTES * 60_000; Date.now() < end; await setTimeout(1000))
      await site.api("/api/counts");
  });

  test("load", () =>
    visit(site, "/topics", async (page) => {
      await drop(page, [saveFile(site, "Sales 2026.csv", SALES)]);
      await page.getByRole("group", { name: "First rows" }).waitFor();
      await page.screenshot({ path: `${FOLDER}/load.png`, caret: "initial" });
    }));

  for (const [name, path, prepare] of PICTURES) {
    test(name, () =>
      visit(site, path, async (page) => {
        await prepare?.(page);
        await settle(page);
        await page.screenshot({ path: `${FOLDER}/${name}.png`, caret: "initial" });
      }),
    );
  }
});
