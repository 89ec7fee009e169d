import assert from "node:assert/strict";
import { test } from "node:test";
import { CHANGES_MAX, CHARACTERS_MAX, ROWS_MAX, STARTED, changeCount, fold, span, whyEmpty } from "./outcome";

test("a result is bounded in rows and in size", () => {
  for (const [count, cell, kept, state] of [
    [ROWS_MAX, "x", ROWS_MAX, "running"],
    [ROWS_MAX + 1, "x", ROWS_MAX, "cut"],
    [3, "x".repeat(CHARACTERS_MAX / 2), 2, "cut"],
  ] as const) {
    const outcome = fold(fold(STARTED, { type: "columns", columns: [] }), {
      type: "rows",
      rows: Array(count).fill([cell]),
    });
    assert.deepEqual([outcome.result?.rows.length, outcome.state], [kept, state]);
  }
});

test("only a query that has ended has no rows", () => {
  for (const state of ["running", "done", "cut", "cancelled", "failed"] as const)
    assert.equal(whyEmpty({ ...STARTED, state }) === "No rows.", state === "done", state);
});

test("a place counts code points", () => {
  const sql = "SELECT\n'🦀', nope";
  const { from, to } = span(sql, { line: 2, column: 6, width: 4 });
  assert.equal(sql.slice(from, to), "nope");
});

test("an endless result keeps running, with its newest rows first", () => {
  for (const [count, cell, kept] of [
    [ROWS_MAX, "x", CHANGES_MAX],
    [3, "x".repeat(CHARACTERS_MAX / 2), 2],
  ] as const) {
    let outcome = fold(STARTED, { type: "columns", columns: [], is_endless: true });
    for (const rows of [Array(count).fill([cell]), [], [["last"]]]) outcome = fold(outcome, { type: "rows", rows });
    const rows = outcome.result?.rows ?? [];
    assert.deepEqual(
      [outcome.state, rows.length, changeCount(rows), rows[0]?.cells],
      ["running", kept, count + 1, ["last"]],
    );
  }
});
