// Every page and every tab, during the demo.

import assert from "node:assert/strict";
import { before, describe, test } from "node:test";
import type { Page } from "playwright-core";
import { audit, clipboard, settle, tabTo, useDemo, visit } from "./harness";
import { SECTIONS, arrive, menuLink, press } from "./sections";
import { CONNECTOR, GROUP, PIPELINE, SUBJECT, addConnector, addReader, addSchema } from "./story";

const ITEMS = ["/topics/orders", `/groups/${GROUP}`, PIPELINE, `/schemas/${SUBJECT}`, `/connectors/${CONNECTOR}`];

const otherTabs = async (page: Page) =>
  (await page.getByRole("navigation", { name: "Views" }).getByRole("link").all()).slice(1);

/** A long name may end in "…". A heading or a number must fit. */
const clippedCells = (page: Page) =>
  page
    .locator("th, td.num")
    .evaluateAll((cells) =>
      cells.filter((cell) => cell.scrollWidth > cell.clientWidth).map((cell) => cell.textContent),
    );

describe("during the demo", () => {
  const site = useDemo();
  before(() => Promise.all([addReader(site), addSchema(site), addConnector(site)]));

  async function check(page: Page) {
    await settle(page);
    assert.deepEqual(await clippedCells(page), []);
    await audit(page);
    assert.deepEqual(await page.locator("main [role=alert]").allInnerTexts(), []);
    assert.doesNotMatch(await page.locator("main").innerText(), /undefined|NaN|Infinity|\[object /);
    await page.getByRole("button", { name: "Copy as command" }).click();
    // `doctor` fails when it finds something, such as the demo's dead letters.
    await site.paste(await clipboard(page)).catch((error) => assert.match(error.message, /error: found \d+ problem/));
  }

  for (const path of [...SECTIONS.map(({ path }) => path), ...ITEMS]) {
    test(`${path} passes the audit, and its commands run`, () =>
      visit(site, path, async (page) => {
        await check(page);
        for (const tab of await otherTabs(page)) {
          await tab.click();
          await check(page);
        }
      }));
  }

  test("the mouse reaches every page", () =>
    visit(site, "/", async (page) => {
      for (const { title, path, hasItems } of SECTIONS) {
        await menuLink(page, title).click();
        await arrive(page, path);
        if (!hasItems) continue;
        await page.locator("main tbody a").first().click();
        await arrive(page, new RegExp(`^${path}/.`));
        await page.goBack();
        await arrive(page, path);
      }
    }));

  test("the keyboard reaches every page and tab", () =>
    visit(site, "/", async (page) => {
      for (const { key, path, hasItems } of SECTIONS) {
        await press(page, "Escape", "g", key);
        await arrive(page, path);
        if (hasItems) {
          await press(page, "j", "Enter");
          await arrive(page, new RegExp(`^${path}/.`));
        }
        for (const tab of await otherTabs(page)) {
          await tabTo(tab);
          await press(page, "Enter");
          await tab.and(page.locator("[aria-current=page]")).waitFor();
          await settle(page);
        }
        // No page traps the focus.
        await tabTo(menuLink(page, "Overview"));
      }
    }));
});
