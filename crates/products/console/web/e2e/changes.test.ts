// The dialogs that change or delete something, and the download of a search. The command line checks each result.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import type { Page } from "playwright-core";
import { HOSTILE, audit, download, useNode, useSecureNode, visit } from "./harness";

const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true }).click();
const link = (page: Page, name: string) => page.getByRole("link", { name, exact: true }).click();
const fill = (page: Page, name: string, text: string) => page.getByRole("textbox", { name, exact: true }).fill(text);
const loses = (page: Page, text: string) => page.getByRole("list", { name: "What is lost" }).getByText(text).waitFor();

async function confirm(page: Page, action: string, typed?: string) {
  if (typed) await fill(page, "Name", typed);
  await button(page, action);
  await page.getByRole("dialog").getByRole("button", { name: action }).waitFor({ state: "detached" });
}

describe("changes", () => {
  const site = useNode();
  const run = (line: string, input?: string) => site.run(line.split(" "), input);

  test("a topic is changed, emptied and deleted, with its group", async () => {
    await run("produce orders --partition 0", "a\nb\nc\n");
    await run("group reset billing --topic orders --to-earliest --yes");
    await visit(site, "/topics/orders/config?q=retention", async (page) => {
      await link(page, "retention.ms");
      await fill(page, "Value", "1");
      await loses(page, "Up to 3 records");
      await fill(page, "Value", "3600000");
      await loses(page, "None is old enough");
      await confirm(page, "Change", "orders");
      assert.match(await run("config get --topic orders retention.ms"), /^3600000/);

      await link(page, "Partitions");
      await link(page, "Add partitions");
      await page.getByLabel("New total").fill("12");
      await confirm(page, "Add partitions");
      await link(page, "Empty");
      await loses(page, "Up to 3 records in 12 partitions");
      await loses(page, "billing");
      await audit(page, "topic-empty");
      await confirm(page, "Delete the records", "orders");
      assert.equal(await run("consume orders --from-beginning --until-end"), "");

      for (const [kind, name] of [
        ["group", "billing"],
        ["topic", "orders"],
      ] as const) {
        await page.goto(`/${kind}s/${name}`);
        await link(page, "Delete");
        await confirm(page, `Delete ${kind}`, name);
        await page.waitForURL(`**/${kind}s`);
        assert.doesNotMatch(await run(`${kind} list`), new RegExp(name));
      }
    });
  });

  test("a version is deleted, and then its subject", async () => {
    for (const type of ["int", "long"])
      await site.api(`${site.registryUrl}/subjects/n-value/versions`, { schema: `"${type}"` });
    await visit(site, "/schemas/n-value?do=delete", async (page) => {
      await confirm(page, "Delete version 2", "n-value");
      await page.getByText("1 version.").waitFor();
      await link(page, "Delete");
      await confirm(page, "Delete subject", "n-value");
      assert.deepEqual(await site.api(`${site.registryUrl}/subjects`), []);
    });
  });

  test("a download has every match in full", async () => {
    const values = Array.from(
      { length: 3000 },
      (_, n) => `{"n":${n},"id":9007199254740993,"pad":"${"é".repeat(600)}"}`,
    );
    await run("produce events --partition 0", values.join("\n"));
    await run("produce events --partition 0", "=1+1");
    await visit(site, "/topics/events?where=n%3E%3D10&do=download", async (page) => {
      const lines = (await download(page, "JSON Lines")).trim().split("\n");
      assert.equal(lines.length, 2990);
      assert.ok(lines.every((line, at) => JSON.parse(line).offset === at + 10 && line.includes(values[at + 10]!)));
      await page.getByText("The file lacks 1 record").waitFor();
      await audit(page, "download");
      await page.goto("/topics/events?where=1%2B1&do=download");
      assert.match(await download(page, "CSV"), /^partition,.*\n0,3000,\S+Z,,'=1\+1,\[\]\n$/);
    });
  });

  test("an applied pipeline has its name, and only its members", async () => {
    await run("pipeline init shop");
    await run("pipeline apply shop --yes");
    const config = {
      name: "stray",
      "connector.class": "file-sink",
      topics: "customer_totals",
      file: join(site.dir, "plain", "out"),
    };
    writeFileSync(join(site.dir, "plain"), "");
    await site.api("/api/connectors", { config });
    await visit(site, "/pipelines", async (page) => {
      await page.getByRole("row", { name: /^stray.*Failing/ }).waitFor();
      await page.getByRole("row", { name: /^shop/ }).filter({ hasNotText: "Failing" }).waitFor();
    });
  });
});

describe("access", () => {
  const site = useSecureNode();
  const PASSWORD = "correct horse battery";
  const user = HOSTILE.markup;

  async function manageUser(page: Page) {
    await link(page, "New user");
    await fill(page, "Name", user);
    await confirm(page, "Create user");
    const password = await page.getByRole("group", { name: "Password" }).innerText();
    await audit(page, "access-password");
    const headers = { authorization: `Basic ${btoa(`${user}:${password}`)}`, cookie: "" };
    const me = await (await page.request.get("/api/me", { headers })).json();
    assert.deepEqual([me.user, me.role], [user, "viewer"]);
    await button(page, "Done");
    await link(page, user);
    await button(page, "operator");
    await confirm(page, "Change role");
    await page.getByRole("cell", { name: "operator" }).waitFor();
    await audit(page, "access-users");
    await link(page, user);
    await button(page, "Delete");
    await confirm(page, "Delete user", user);
    assert.doesNotMatch((await site.run(["user", "list"])) + (await site.run(["acl", "list"])), /onerror/);
  }

  async function manageAcl(page: Page) {
    await link(page, "ACLs");
    await link(page, "New ACL");
    await fill(page, "User", "ann");
    await fill(page, "Name", "eu.");
    await page.getByLabel("It is a prefix").check();
    await page.getByText("This ACL is added").waitFor();
    await audit(page, "access-acl");
    await confirm(page, "Add ACL");
    assert.match(await site.run(["acl", "list", "ann"]), /allow\tread\ttopic\teu\.\tprefix/);
    await page.getByRole("cell", { name: "User:ann" }).click();
    await confirm(page, "Delete ACL");
    assert.equal(await site.run(["acl", "list", "ann"]), "");
  }

  async function manageQuota(page: Page) {
    await link(page, "Quotas");
    await link(page, "New quota");
    await fill(page, "Which user", "ann");
    await fill(page, "Limit", "1.5 MiB");
    await audit(page, "access-quota");
    await confirm(page, "Set quota");
    assert.match(await site.run(["quota", "list", "--json"]), /user:ann.*1572864/);
    await page.getByRole("cell", { name: "user ann" }).click();
    await page.getByLabel("Remove this quota").check();
    await confirm(page, "Remove quota");
    assert.equal(await site.run(["quota", "list"]), "");
  }

  test("an admin manages users, ACLs and quotas", async () => {
    await site.run(["user", "create", "root", "--role", "admin", "--password-stdin"], PASSWORD);
    const manage = async (page: Page) => {
      await page.getByLabel("User").fill("root");
      await page.getByLabel("Password").fill(PASSWORD);
      await page.keyboard.press("Enter");
      for (const part of [manageUser, manageAcl, manageQuota]) await part(page);
    };
    await visit(site, "/access", manage, { allow: /status of 401/ });
  });
});
