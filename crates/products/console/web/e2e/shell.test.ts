// The frame around the pages: search, keys, theme, time range and menu.

import assert from "node:assert/strict";
import { before, describe, test } from "node:test";
import { HOSTILE, PHONE, audit, clipboard, useNode, visit } from "./harness";
import { arrive, menuLink, press } from "./sections";

describe("the frame", () => {
  const site = useNode("-o", "group.initial.rebalance.delay.ms=0");
  const group = HOSTILE.path + HOSTILE.markup + HOSTILE.shell;
  before(async () => {
    await site.run(["produce", "orders"], "1");
    await site.run(["consume", "orders", "--group", group, "--from-beginning", "--max", "1"]);
    await site.api("/api/topics", { name: "payments" });
  });

  test("search opens a topic, even after a typo", () =>
    visit(site, "/", async (page) => {
      for (const [key, text, name] of [
        ["/", "ord", "orders"],
        ["Control+k", "paymnts", "payments"],
      ] as const) {
        await press(page, key);
        await page.keyboard.type(text);
        await page.getByRole("option", { name, selected: true }).waitFor();
        await press(page, "Enter");
        await arrive(page, new RegExp(`^/topics/${name}`));
      }
    }));

  test("a hostile name survives search, a reload and the shell", () =>
    visit(site, "/", async (page) => {
      await page.getByRole("button", { name: "Search" }).click();
      await page.keyboard.type("<img");
      const hit = page.getByRole("option", { name: group });
      await hit.waitFor();
      await audit(page, "palette");
      await hit.click();
      await arrive(page, /^\/groups\/./);
      await page.reload();
      await page.getByRole("heading", { name: group, level: 1 }).waitFor();
      await press(page, "c");
      assert.match(await site.paste(await clipboard(page)), /orders/);
    }));

  test("? lists the keys, and g shows its letters", () =>
    visit(site, "/topics", async (page) => {
      const help = page.getByRole("dialog", { name: "Keys" });
      await press(page, "?");
      await help.getByText("copy as command").waitFor();
      await audit(page, "keys");
      await press(page, "Escape");
      await help.waitFor({ state: "hidden" });
      await press(page, "g");
      await menuLink(page, "Cluster").getByText("n", { exact: true }).waitFor();
    }));

  test("letters in a field are text, until Escape", () =>
    visit(site, "/topics", async (page) => {
      await press(page, "f", "g", "o");
      await page.waitForURL("/topics?q=go");
      await press(page, "Escape", "g", "o");
      await arrive(page, "/");
    }));

  test("the first Tab stop skips the navigation", () =>
    visit(site, "/topics", async (page) => {
      await press(page, "Tab", "Enter", "Tab");
      await page.locator("main :focus").waitFor();
    }));

  test("the range is in the address, and a copied link has absolute times", () =>
    visit(site, "/", async (page) => {
      await page.getByLabel("Range").selectOption("1h");
      await page.waitForURL("/?range=1h");
      await press(page, "Escape", "y");
      const { searchParams } = new URL(await clipboard(page));
      assert.equal(Number(searchParams.get("to")) - Number(searchParams.get("from")), 3_600_000);
      await press(page, "[");
      await page.waitForURL(/from=/);
      await press(page, "]");
      await page.waitForURL("/?range=1h");
    }));

  test("the theme outlasts a reload", () =>
    visit(site, "/", async (page) => {
      const ink = () => page.evaluate(() => getComputedStyle(document.body).color);
      const light = await ink();
      await page.getByRole("button", { name: "Switch between light and dark" }).click();
      await page.reload();
      assert.notEqual(await ink(), light);
    }));

  test("a phone has a menu", () =>
    visit(
      site,
      "/",
      async (page) => {
        await page.getByRole("button", { name: "Menu" }).click();
        await menuLink(page, "Groups").click();
        await arrive(page, "/groups");
        await menuLink(page, "Groups").waitFor({ state: "hidden" });
      },
      { viewport: PHONE },
    ));
});
