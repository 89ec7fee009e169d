// The commands of filtered views, dialogs and empty pages. pages.test.ts runs those of the default views.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { before, describe, test } from "node:test";
import { settle, useNode, visit } from "./harness";

/** An address, and what its last command prints. The names look like options. */
const CASES: [path: string, output?: RegExp][] = [
  ["/topics/-t", /^\{"id":7\}/],
  ["/topics/-t?order=oldest&from=-1h", /"id":7/],
  ["/topics/-t?order=oldest&offset=0&part=0", /"id":7/],
  ["/topics/-t?where=id%3D7", /"offset":"0"/],
  ["/topics/-t/partitions", /^0\t/],
  ["/topics/-t/readers", /"-g"/],
  ["/topics/-t/config", /retention\.ms/],
  ["/topics?new=1"],
  ["/groups/-g/reset?move=time&value=-1h&topic=-t", /-t/],
  ["/groups/-g/reset?move=shift&value=-1", /-t/],
  ["/schemas/-t-value?to=1", /Order/],
  ["/schemas/-t-value?from=1&to=1"],
  ["/schemas/-t-value?new=1"],
  ["/connectors"],
];

describe("a pasted command runs", () => {
  const site = useNode();
  before(async () => {
    const schema = { type: "record", name: "Order", fields: [{ name: "id", type: "long" }] };
    writeFileSync(join(site.dir, "FILE"), JSON.stringify(schema));
    await site.run(["schema", "register", "--type", "avro", "--", "-t-value", "FILE"]);
    await site.run(["produce", "--schema", "--partition", "0", "--", "-t"], '{"id":7}\n');
    await site.run(["group", "reset", "--topic=-t", "--to-latest", "--yes", "--", "-g"]);
  });

  for (const [path, output = /^/] of CASES) {
    test(path, () =>
      visit(site, path, async (page) => {
        await settle(page);
        const line = await page.locator(".cmd code, .command-block pre").last().innerText();
        assert.match(await site.paste(line), output, line);
      }),
    );
  }
});
