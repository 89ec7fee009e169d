import { before, describe, test } from "node:test";
import type { Page } from "playwright-core";
import { HOSTILE, Site, audit, tabTo, useNode, visit } from "./harness";

const RULES = "/api/alerts/rules";
const button = (page: Page, name: string) => page.getByRole("button", { name }).last();
const link = (page: Page, name: string) => page.getByRole("main").getByRole("link", { name }).first();

describe("alerts", () => {
  const site = useNode("--webhook", "http://127.0.0.1:1/hook");
  const reset = (to: string) => site.run(["group", "reset", HOSTILE.markup, "--topic", "orders", to, "--yes"]);

  before(async () => {
    for (const name of ["disk-filling", "disk-full"]) await site.api(RULES, { name, enabled: false });
    await site.run(["topic", "create", "orders", "--set", "retention.ms=7200000"]);
    await site.run(["produce", "orders"], "first\n");
    await reset("--to-earliest");
  });

  test("a rule is created, corrected, edited, disabled and deleted", () =>
    visit(
      site,
      "/alerts",
      async (page) => {
        await button(page, "New rule").click();
        await page.getByRole("textbox", { name: "Name" }).fill("mine");
        await page.getByLabel("Threshold").fill("soon");
        await button(page, "Save").click();
        await page.getByText("isn't valid here").waitFor();
        await audit(page, "alerts-form");
        await page.getByLabel("Threshold").fill("1h");
        await button(page, "Save").click();
        await link(page, "mine").click();
        await button(page, "Edit").click();
        await page.getByLabel("For at least").fill("2m");
        await button(page, "Save").click();
        await page.getByRole("cell", { name: "above 1h for 2m" }).waitFor();
        await button(page, "Disable").click();
        await button(page, "Enable").waitFor();
        await audit(page, "alerts-rule");
        await button(page, "Delete").click();
        await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
        await link(page, "mine").waitFor({ state: "detached" });
      },
      { allow: /status of 400/ },
    ));

  test("the overview shows the deadline, and its keys lead to the group", () =>
    visit(site, "/", async (page) => {
      await site.api(RULES, { name: "group-behind", above: "1s", for: "0s" });
      await page.getByRole("heading", { name: "2 things need you" }).waitFor({ timeout: 90_000 });
      await page.locator(".problem").first().getByText("at ≈").waitFor();
      await page.locator(".nav .state.bad", { hasText: "2" }).waitFor();
      await audit(page, "overview-problems");
      await page.keyboard.press("j");
      await page.keyboard.press("Enter");
      await page.waitForURL((url) => decodeURIComponent(url.pathname) === `/groups/${HOSTILE.markup}`);
    }));

  test("the keyboard finds a failed delivery, and starts and ends a silence", () =>
    visit(site, "/alerts", async (page) => {
      const press = async (target: ReturnType<typeof link>) => {
        await tabTo(target);
        await page.keyboard.press("Enter");
      };
      await page.getByText("delivery failed").first().waitFor();
      await page.keyboard.press("j");
      await page.keyboard.press("Enter");
      await page.getByText("it can't be reached").waitFor();
      await audit(page, "alerts-details");
      await page.keyboard.press("m");
      await press(page.getByRole("dialog").getByRole("button", { name: "Silence" }));
      await page.getByRole("cell", { name: "silenced" }).waitFor();
      await press(link(page, "Silences"));
      await press(button(page, "End"));
      await page.getByText("Nothing is silenced").waitFor();
    }));

  test("an alert resolves after the group has caught up", () =>
    visit(site, "/alerts?view=history", async (page) => {
      await reset("--to-latest");
      await link(page, `Group ${HOSTILE.markup} is`).waitFor({ timeout: 90_000 });
    }));
});

describe("the overview of a separate console", () => {
  const node = useNode();
  const site = new Site(() => ["console", "--bootstrap", node.bootstrap, "--http", "127.0.0.1:0"]);

  test("reports a cluster that stops", () =>
    visit(site, "/", async (page) => {
      await page.getByText("This cluster has no topics yet").waitFor();
      await node.stop();
      await page.getByRole("heading", { name: "The cluster doesn't respond" }).waitFor();
      await link(page, "The cluster doesn't respond").waitFor();
      await audit(page, "overview-unreachable");
    }));
});
