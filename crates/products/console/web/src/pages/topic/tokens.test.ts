import assert from "node:assert/strict";
import { test } from "node:test";
import { fieldsOf, flatten, indent, tokenize, type Token } from "./tokens";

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

test("the fields of an object keep every digit, and admit a cut", () => {
  for (const [json, expected] of [
    ['{"id": 9007199254740993, "price": 0.10, "gift": null}', "id=9007199254740993 price=0.10 gift=null"],
    ['{"a\\u00e9": "x\\"},", "in": {"b": [1, {}], "c": 2}, "none": []}', 'aé=x"}, in={"b":[1,{}],"c":2} none=[]'],
    ['{"a": 1, "b": 12', "a=1 b=12…"],
    ['{"a": 1, "b": "lo', "a=1 b=lo…"],
    ['{"a": 1, "lo', "a=1"],
    ["[1, 2]", ""],
  ] as const)
    assert.equal([...fieldsOf(json)].map(([name, { text }]) => `${name}=${text}`).join(" "), expected);
});
