// Checks the accessibility and the layout of what a page shows now.

import assert from "node:assert/strict";
import axe from "axe-core";
import type { Page } from "playwright-core";
import { DESKTOP, PHONE, screenshot, settle } from "./browser";

const RULES = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"];
/** A theme changes only colours, so the second one needs only the rules about them. */
const THEMES = [
  ["light", RULES],
  ["dark", ["color-contrast", "link-in-text-block"]],
] as const;

/** At both sizes and in both themes: no axe findings, no sideways scrolling. Saves NAME-SIZE-THEME.png. */
export async function audit(page: Page, name = page.url().split("/").slice(3).join("/") || "overview"): Promise<void> {
  const original = page.viewportSize() ?? DESKTOP;
  const findings: string[] = [];
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source);
  for (const [size, viewport] of Object.entries({ desktop: DESKTOP, phone: PHONE })) {
    await page.setViewportSize(viewport);
    for (const [colorScheme, rules] of THEMES) {
      await page.emulateMedia({ colorScheme });
      await settle(page);
      const picture = await screenshot(page, `${name}-${size}-${colorScheme}`);
      const found = [...(await violations(page, [...rules])), ...(await sidewaysScrolling(page))];
      findings.push(...found.map((finding) => `${picture}: ${finding}`));
    }
  }
  await page.setViewportSize(original);
  await page.emulateMedia({ colorScheme: "light" });
  assert.ok(findings.length === 0, findings.join("\n"));
}

async function violations(page: Page, runOnly: string[]): Promise<string[]> {
  const options: axe.RunOptions = { runOnly, resultTypes: ["violations"], preload: false };
  const found = await page.evaluate(
    async (options) => (await (window as unknown as { axe: typeof axe }).axe.run(options)).violations,
    options,
  );
  return found.map(
    ({ id, nodes }) => `${id} (${nodes.length}): ${nodes[0]?.html.slice(0, 200)} ${nodes[0]?.failureSummary}`,
  );
}

function sidewaysScrolling(page: Page): Promise<string[]> {
  return page
    .locator("html, main")
    .evaluateAll((elements) =>
      elements
        .filter((element) => element.scrollWidth > element.clientWidth + 1)
        .map((element) => `<${element.localName}> scrolls sideways`),
    );
}
