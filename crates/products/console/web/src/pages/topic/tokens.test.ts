import assert from "node:assert/strict";
import { test } from "node:test";
import { flatten, indent, tokenize, type Token } from "./tokens";

const join = (tokens: Token[]) => tokens.map(({ text }) => text).join("");

test("layouts keep values exact", () => {
  for (const [json, flat, indented] of [
    ['{"a":9007199254740993,"b":[]}', "a 9007199254740993, b []", '{\n  "a": 9007199254740993,\n  "b": []\n}'],
    ['{"a":"x\\":{, y', 'a "x\\":{, y', '{\n  "a": "x\\":{, y'],
    ["1.10", "1.10", "1.10"],
  ] as const) {
    assert.equal(join(flatten(tokenize(json))), flat);
    assert.equal(join(indent(tokenize(json))), indented);
  }
});
