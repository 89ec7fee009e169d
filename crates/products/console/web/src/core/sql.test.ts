import assert from "node:assert/strict";
import { test } from "node:test";
import { identifier, topicNameFor } from "./sql";
import { joinNames, splitNames } from "./url";

test("a file's name gives a topic that needs no quotes", () => {
  for (const [file, topic] of [
    ["orders.csv", "orders"],
    ["Verkäufe 2026 (1).CSV.gz", "verkaufe_2026_1"],
    ["2026-01.json", "data_2026_01"],
    ["order.parquet", "order_data"],
    ["__consumer_offsets", "consumer_offsets"],
    ["売上.csv", "data"],
    ["x".repeat(300), "x".repeat(58)],
  ] as const) {
    assert.equal(topicNameFor(file), topic);
    assert.equal(identifier(topic), topic);
  }
});

test("other names get quotes", () =>
  assert.deepEqual(["table", "raw.orders", 'A"b'].map(identifier), ['"table"', '"raw.orders"', '"A""b"']));

test("a list of names survives the address", () => {
  for (const names of [[], ["a"], ["round(a, 2)", "b\\", "\\,", "line\nbreak"]])
    assert.deepEqual(splitNames(joinNames(names)), names);
});
