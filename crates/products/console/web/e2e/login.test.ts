import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { before, describe, test } from "node:test";
import type { Page } from "playwright-core";
import { audit, settle, useSecureNode, visit } from "./harness";

const PASSWORD = "correct horse battery";
const REFUSED = { allow: /status of 40[13]|ERR_INCOMPLETE_CHUNKED_ENCODING/ };

async function logIn(page: Page, user: string, password = PASSWORD) {
  await page.getByLabel("User").fill(user);
  await page.getByLabel("Password").fill(password);
  await page.keyboard.press("Enter");
}

async function enter(page: Page, user: string) {
  await logIn(page, user);
  await page.getByRole("button", { name: "Log out" }).waitFor();
  await settle(page);
}

describe("a secured node", () => {
  const site = useSecureNode();
  before(async () => {
    await site.run(["topic", "create", "orders"]);
    for (const [user, role] of Object.entries({ vera: "viewer", otto: "operator", eve: "viewer" })) {
      await site.run(["user", "create", user, "--role", role, "--password-stdin"], PASSWORD);
    }
  });

  test("asks for a login, and then shows the page that was asked for", () =>
    visit(
      site,
      "/topics/orders/partitions",
      async (page) => {
        await page.getByRole("heading", { name: "Log in" }).waitFor();
        await audit(page, "login");
        await logIn(page, "vera", "wrong");
        await page.getByRole("alert").waitFor();
        await audit(page, "login-refused");
        await enter(page, "vera");
        assert.equal(new URL(page.url()).pathname, "/topics/orders/partitions");
        assert.equal(await page.evaluate(() => document.cookie), "");
        await page.getByRole("button", { name: "Log out" }).click();
        await page.getByRole("heading", { name: "Log in" }).waitFor();
        assert.equal(await page.evaluate(async () => (await fetch("/api/topics")).status), 401);
      },
      REFUSED,
    ));

  test("disables what a viewer may not do, and explains a refusal", () =>
    visit(
      site,
      "/topics",
      async (page) => {
        await enter(page, "vera");
        await page.getByRole("navigation", { name: "Main" }).getByText("viewer").waitFor();
        await page.getByRole("button", { name: "New topic", disabled: true }).waitFor();
        await page.getByText("Needs the role operator.").waitFor();
        await audit(page, "viewer");
        await page.goto("/topics/mainstem.definitions");
        await page.getByRole("alert").getByText("User:vera lacks the permission DESCRIBE").waitFor();
        await audit(page, "forbidden");
      },
      REFUSED,
    ));

  test("returns to the login when the password changes", () =>
    visit(
      site,
      "/groups",
      async (page) => {
        await enter(page, "eve");
        await site.run(["user", "password", "eve", "--password-stdin"], `new ${PASSWORD}`);
        await page.getByText("Your session has ended.").waitFor();
        await logIn(page, "eve", `new ${PASSWORD}`);
        await page.getByRole("heading", { name: "Groups", level: 1 }).waitFor();
      },
      REFUSED,
    ));

  test("lets an operator write, but not another site in the same browser", async (context) => {
    const server = createServer((_, response) => response.end("<title>Elsewhere</title>")).listen(0, "127.0.0.1");
    context.after(() => server.close());
    await once(server, "listening");
    const create = async ([url, name]: string[]) => {
      const body = JSON.stringify({ name });
      const headers = { "content-type": "application/json", "x-mainstem": "1" };
      await fetch(url!, { method: "POST", credentials: "include", body, headers }).catch(() => {});
      await fetch(url!, { method: "POST", credentials: "include", body, mode: "no-cors" }).catch(() => {});
    };
    await visit(
      site,
      "/topics",
      async (page) => {
        await enter(page, "otto");
        await page.getByRole("button", { name: "New topic", disabled: false }).waitFor();
        await page.evaluate(create, [`${site.url}/api/topics`, "genuine"]);
        await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
        await page.evaluate(create, [`${site.url}/api/topics`, "forged"]);
      },
      { allow: /status of 4\d\d|CORS|ERR_/, foreign: true },
    );
    const topics = await site.run(["topic", "list"]);
    assert.match(topics, /genuine/);
    assert.doesNotMatch(topics, /forged/);
  });
});
