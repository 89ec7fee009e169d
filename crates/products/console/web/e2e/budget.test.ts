// How many compressed bytes of code a browser loads.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import type { Page } from "playwright-core";
import { useNode, visit } from "./harness";
import { menuLink } from "./sections";

const FIRST_PAGE_KIB_MAX = 60;
const EDITOR_KIB_MAX = 120;

function loadedKib(page: Page): Promise<number> {
  return page.evaluate(() =>
    performance
      .getEntries()
      .filter((entry) => entry instanceof PerformanceResourceTiming)
      .filter(({ name }) => !name.includes("/api/"))
      .reduce((sum, entry) => sum + entry.encodedBodySize / 1024, 0),
  );
}

describe("the budget", () => {
  const site = useNode();

  test("holds for the first page, and for the editor", (context) =>
    visit(site, "/", async (page) => {
      const first = await loadedKib(page);
      await menuLink(page, "SQL").click();
      await page.locator(".cm-content").waitFor();
      const editor = (await loadedKib(page)) - first;
      context.diagnostic(`first page ${first.toFixed(1)} KiB, SQL page with its editor ${editor.toFixed(1)} KiB`);
      assert.ok(first > 0 && first < FIRST_PAGE_KIB_MAX);
      assert.ok(editor > 0 && editor < EDITOR_KIB_MAX);
    }));
});
