// Opens pages in Chromium, and watches for what must never happen in them.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after } from "node:test";
import { type Browser, type Locator, type Page, chromium } from "playwright-core";
import type { Site } from "./site";
import { WAIT_MS } from "./until";

export const DESKTOP = { width: 1440, height: 900 };
export const PHONE = { width: 390, height: 844 };
const TAB_STOPS_MAX = 150;

let browser: Promise<Browser> | undefined;
after(async () => (await browser)?.close());

interface Options {
  /** Console errors that the test provokes. Chromium logs each failed request: `/status of 404/`. */
  allow?: RegExp;
  viewport?: typeof DESKTOP;
  /** The test visits another site on purpose. */
  foreign?: boolean;
}

/** Runs `use` in a new tab. Fails on a dialog, a console error, a CSP violation or a foreign request. */
export async function visit(
  site: Site,
  path: string,
  use: (page: Page) => Promise<unknown>,
  { allow, viewport = DESKTOP, foreign = false }: Options = {},
): Promise<void> {
  browser ??= chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium", args: ["--disable-gpu"] });
  const launched = await browser;
  const page = await launched.newPage({
    baseURL: site.url,
    // A secured node makes its own certificate authority.
    ignoreHTTPSErrors: true,
    viewport,
    locale: "en-US",
    timezoneId: "UTC",
    reducedMotion: "reduce",
    permissions: ["clipboard-read", "clipboard-write"],
  });
  page.setDefaultTimeout(WAIT_MS);
  const problems = await watch(page, foreign ? null : site.url, allow);
  try {
    await page.goto(path);
    await settle(page);
    await use(page);
    assert.deepEqual(problems, []);
  } catch (error) {
    const picture = await screenshot(page, `failed${path}`).catch(() => "no picture");
    console.error(`failed at ${page.url()} (${picture})`, ...problems);
    throw error;
  } finally {
    await page.close();
  }
}

async function watch(page: Page, origin: string | null, allow: RegExp | undefined): Promise<string[]> {
  const problems: string[] = [];
  page.on("pageerror", (error) => problems.push(`exception: ${error.stack}`));
  page.on("dialog", (dialog) => {
    problems.push(`dialog: ${dialog.message()}`);
    void dialog.dismiss();
  });
  page.on("console", (message) => {
    const text = `${message.text()} at ${message.location().url}`;
    if (message.type() === "error" && !allow?.test(text)) problems.push(`console: ${text}`);
  });
  page.context().on("request", (request) => {
    const url = new URL(request.url());
    if (origin && url.origin !== origin && url.protocol !== "data:") problems.push(`foreign request: ${url}`);
  });
  await page.addInitScript(() =>
    addEventListener("securitypolicyviolation", (event) =>
      console.error(`CSP: ${event.violatedDirective} ${event.blockedURI}`),
    ),
  );
  return problems;
}

/** Waits until the page has a title and no placeholders. */
export async function settle(page: Page): Promise<void> {
  await page.locator("main h1").waitFor();
  await page.locator("[aria-busy=true]").first().waitFor({ state: "detached" });
  await page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
}

/** Saves a picture in $SHOTS, and returns its path. */
export async function screenshot(page: Page, name: string): Promise<string> {
  const path = join(
    process.env.SHOTS ?? join(tmpdir(), "console-shots"),
    `${name.replace(/\W+/g, "-").slice(0, 100)}.png`,
  );
  // Hiding the caret needs an inline style, which the policy forbids.
  await page.screenshot({ path, caret: "initial" });
  return path;
}

/** Presses Tab until `target` has the focus. */
export async function tabTo(target: Locator): Promise<void> {
  for (let stop = 0; stop < TAB_STOPS_MAX; stop++) {
    if (await target.evaluate((element) => element.matches(":focus"))) return;
    await target.page().keyboard.press("Tab");
  }
  assert.fail(`Tab doesn't reach ${target}`);
}

export function clipboard(page: Page): Promise<string> {
  return page.evaluate(() => navigator.clipboard.readText());
}

/** Saves a file through the open download dialog, and returns its text. */
export async function download(page: Page, format: string): Promise<string> {
  await page.getByRole("button", { name: format }).click();
  const [file] = await Promise.all([
    page.waitForEvent("download"),
    page.getByRole("button", { name: "Save the file" }).click(),
  ]);
  return readFileSync(await file.path(), "utf8");
}
