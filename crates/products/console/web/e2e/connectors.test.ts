import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type AddressInfo } from "node:net";
import { describe, test } from "node:test";
import { HOSTILE, audit, tabTo, useNode, visit } from "./harness";

describe("connectors", () => {
  const site = useNode();

  test("a whole database starts as a statement that hasn't run", async () => {
    await visit(site, "/connectors?new=1", async (page) => {
      await page.getByRole("link", { name: "A whole database" }).click();
      await page.getByText("CREATE SOURCE shop").waitFor();
      assert.doesNotMatch(await page.content(), /has failed/);
    });
  });

  test("the form creates and edits a connector, and no secret comes back", async () => {
    const broken = createServer((socket) => socket.destroy())
      .listen(0, "127.0.0.1")
      .unref();
    await once(broken, "listening");
    const { port } = broken.address() as AddressInfo;
    await visit(site, "/connectors", async (page) => {
      const field = (name: string) => page.getByLabel(name, { exact: true });
      const click = (name: string) => page.getByRole("button", { name, exact: true }).click();
      await page.getByRole("link", { name: "New connector" }).click();
      await page.getByRole("link", { name: "io.confluent.connect.jdbc.JdbcSinkConnector" }).click();
      await field("name").fill("warehouse");
      await click("Create");
      await page.locator("[aria-invalid=true]:focus").waitFor();
      await audit(page, "connector-form");
      await field("topics").fill("orders");
      await field("connection.url").fill(`jdbc:postgresql://127.0.0.1:${port}/app?user=app&password=s3cr3t`);
      await page.getByText("Extra properties").click();
      await field("Property").fill("owner");
      await field("Property").press("Enter");
      await field("owner").fill("billing");
      await click("Create");
      await page.getByRole("region", { name: "Trial" }).getByText("1 problem").waitFor();
      await click("Create anyway");
      await page.locator("dd", { hasText: "billing" }).waitFor();

      await page.getByRole("link", { name: "Edit" }).click();
      assert.match(await field("connection.url").inputValue(), /\[hidden\]/);
      await field("topics").fill("refunds");
      await click("Save");
      await page.locator("dd", { hasText: "refunds" }).waitFor();
      assert.doesNotMatch(await page.content(), /s3cr3t/);
      assert.match(JSON.stringify(await site.api(`${site.connectUrl}/connectors/warehouse/config`)), /password=s3cr3t/);

      await click("Pause");
      await page.getByText("warehouse is paused").waitFor();
      await click("Resume");
      await page.getByRole("button", { name: "Pause", exact: true }).waitFor();
    });
  });

  test("a trial names all problems, and one click fixes them", async () => {
    await site.run(
      ["produce", "payments", "--format", "json", "--key", "id"],
      '{"id":"p-1","amount":5}\n{"id":"p-2","amount":7}\n',
    );
    await visit(site, "/connectors?new=1", async (page) => {
      const click = (name: string) => page.getByRole("button", { name, exact: true }).click();
      await page.getByRole("link", { name: "PostgreSQL or SQLite" }).click();
      await page.getByLabel("name", { exact: true }).fill("ledger");
      await page.getByLabel("Add a topic").selectOption("payments");
      await page.getByLabel("connection.url").fill(`jdbc:sqlite:${site.dir}/ledger.db`);
      await click("Create");
      await page.getByText("Tried on 2 records: 3 problems.").waitFor();
      await audit(page, "connector-trial");
      await click("Apply all fixes");
      await page.getByText("no problem found").waitFor();
      await click("Create");
      await page.waitForURL("**/connectors/ledger");
      await site.run(["connector", "status", "ledger", "--wait"]);
    });
  });

  test("a running connector shows its rate", async () => {
    await site.run("connector create orders connector.class=datagen kafka.topic=orders quickstart=orders".split(" "));
    await visit(site, "/connectors/orders", async (page) => {
      await page.getByText("orders is running").waitFor();
      await page.locator(".lane-val", { hasText: /[1-9].*\/s/ }).waitFor();
    });
  });

  test("a hostile connector fails, restarts and is deleted, by keyboard", async () => {
    const name = HOSTILE.markup + HOSTILE.path;
    await site.run(["produce", "notes"], "a note");
    const config = { name, "connector.class": "file-sink", topics: "notes", file: `${site.dir}/${HOSTILE.markup}/out` };
    await site.api("/api/connectors", { config });
    await visit(site, "/connectors", async (page) => {
      const press = async (role: "button" | "link", name: string) => {
        await tabTo(page.getByRole(role, { name }));
        await page.keyboard.press("Enter");
      };
      await page.getByText(`Task 0 of ${name} has failed`).waitFor();
      await audit(page, "connectors-failed");
      for (const key of ["j", "Enter"]) await page.keyboard.press(key);
      await page.locator("pre", { hasText: HOSTILE.markup }).waitFor();
      await audit(page, "connector-failed");
      await press("button", "Restart failed tasks");
      await page.getByText("The tasks restart.").waitFor();
      await press("link", "Delete");
      assert(await page.getByRole("button", { name: "Delete connector" }).isDisabled());
      await tabTo(page.getByRole("dialog").getByRole("textbox"));
      await page.keyboard.insertText(name);
      await press("button", "Delete connector");
      await page.waitForURL("**/connectors");
      assert.doesNotMatch(JSON.stringify(await site.api("/api/connectors")), /onerror/);
    });
  });
});
