import { describe, test } from "node:test";
import { Site, useNode, visit } from "./harness";

const NOWHERE = "http://127.0.0.1:1";

describe("without a registry and Connect", () => {
  const node = useNode();
  for (const [state, options] of [
    ["is off", []],
    ["isn't available", ["--registry-url", NOWHERE, "--connect-url", NOWHERE]],
  ] as const) {
    describe(`a service that ${state}`, () => {
      const site = new Site(() => ["console", "--bootstrap", node.bootstrap, "--http", "127.0.0.1:0", ...options]);
      test("has a page that says what to do", () =>
        visit(
          site,
          "/schemas",
          async (page) => {
            const explains = (option: string) =>
              page.getByRole("alert").filter({ hasText: state }).getByText(option).waitFor();
            await explains("--registry-url");
            for (const key of "gc") await page.keyboard.press(key);
            await explains("--connect-url");
          },
          { allow: /status of (404|503)/ },
        ));
    });
  }
});
