import assert from "node:assert/strict";
import { test } from "node:test";
import { changeOf, draftOf } from "./draft";

test("a change has only the edited keys", () => {
  const rule = { name: "late", metric: "behind_seconds", subject: "a*", above: "5m", for: "1m" } as const;
  for (const [edit, change] of [
    [{}, {}],
    [{ side: "below" }, { below: "5m" }],
    [
      { subject: "", for: "" },
      { subject: "*", for: "0s" },
    ],
  ]) {
    assert.deepEqual(changeOf({ ...draftOf(rule), ...edit }, rule), { name: "late", ...change });
  }
  assert.deepEqual(changeOf(draftOf(rule), {}), rule);
});
