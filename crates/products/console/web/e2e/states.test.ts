// Every page without data, with an unknown name, and without its node.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { HOSTILE, audit, useNode, visit } from "./harness";
import { SECTIONS, arrive, menuLink } from "./sections";

describe("an empty node", () => {
  const site = useNode();

  for (const { title, path, hasItems } of SECTIONS) {
    test(`${path} shows no error`, () =>
      visit(site, path, async (page) => {
        await audit(page, `empty-${title}`);
        assert.deepEqual(await page.locator("main [role=alert]").allInnerTexts(), []);
        if (hasItems) await page.getByRole("button", { name: "Copy this command" }).first().waitFor();
      }));
  }

  test("stays empty while somebody looks at it", async () => {
    assert.deepEqual((await site.api("/api/topics?internal=true")).rows, []);
  });

  test("hostile names in addresses are reported as unknown", () =>
    visit(
      site,
      "/nowhere/%E0%A4",
      async (page) => {
        await page.getByRole("heading", { name: "No such page" }).waitFor();
        for (const { path } of SECTIONS.filter(({ hasItems }) => hasItems)) {
          await page.goto(`${path}/${encodeURIComponent(HOSTILE.path + HOSTILE.markup)}`);
          await page.getByRole("heading", { level: 1, name: HOSTILE.markup }).waitFor();
          await page.getByRole("heading", { level: 2, name: /\bno\b|doesn.t exist/i }).waitFor();
        }
        await audit(page, "unknown-name");
      },
      { allow: /status of 40[04]/ },
    ));
});

describe("a node that goes down", () => {
  const site = useNode();
  const allow = /net::ERR_/;

  test("leaves its last values on the page, which recovers by itself", async () => {
    await site.api("/api/topics", { name: "before" });
    await visit(
      site,
      "/topics",
      async (page) => {
        await site.stop();
        await page.getByText("Not live for").waitFor();
        await page.getByRole("link", { name: "before" }).waitFor();
        await audit(page, "node-down").finally(() => site.start());
        await site.api("/api/topics", { name: "after" });
        await page.getByRole("link", { name: "after" }).waitFor();
        await page.getByText("Not live").first().waitFor({ state: "detached" });
      },
      { allow },
    );
  });

  test("gives an error for a page that wasn't loaded yet", () =>
    visit(
      site,
      "/topics",
      async (page) => {
        await site.stop();
        await menuLink(page, "Cluster").click();
        await arrive(page, "/cluster");
        // With $ASSETS, the code of the page still arrives, and only its data is missing.
        await page
          .getByRole("alert")
          .getByText(/server (may have stopped|doesn.t respond)/)
          .waitFor();
      },
      { allow },
    ));
});
