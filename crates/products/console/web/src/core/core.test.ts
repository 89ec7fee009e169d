import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { linePath, roundUp, timeTicks } from "./chart";
import { mainstem, quote, shellLine } from "./command";
import * as format from "./format";
import { inOrderOf, rowWindow, sorted } from "./rows";
import { safe, safeBlock } from "./text";
import { path, segments, withQuery } from "./url";

function table(name: string, cases: [actual: unknown, expected: unknown][]) {
  test(name, () => cases.forEach(([actual, expected]) => assert.deepEqual(actual, expected)));
}

table("numbers and times", [
  [format.count("9223372036854775807"), "9,223,372,036,854,775,807"],
  [format.count(-123456), "-123,456"],
  [format.rate(null), "–"],
  [format.rate(12_345), "12.3 k/s"],
  [format.rate(0.0001), "<0.01 /s"],
  [format.short(999_999), "1 M"],
  [format.bytes(1536), "1.5 KiB"],
  [format.duration(0.0042), "4.2 ms"],
  [format.duration(119.7), "2 m 00 s"],
  [format.duration(14_880), "4 h 08 m"],
  [format.dateTime(9e18), "9000000000000000000"],
  [format.zone(-210), "UTC-03:30"],
]);

table("foreign text", [
  [safe("a\u202eb\0\n"), "a\\u202eb\\u0000\\n"],
  [safeBlock("a\n\tb\x1b"), "a\n\tb\\u001b"],
  [safe("abcdef", 3), "abc…"],
]);

table("addresses", [
  [segments(path`/groups/${"a/b?%#"}`), ["groups", "a/b?%#"]],
  [segments("/%"), ["%"]],
  [withQuery("/t?a=1&b=2", { a: null, c: 0, d: "", e: "&" }), "/t?b=2&c=0&e=%26"],
]);

table("rows", [
  [sorted([1, null, 3], (row) => row, true), [3, 1, null]],
  [sorted(["t10", "t9"], String), ["t9", "t10"]],
  [inOrderOf(["a", "b", "c"], ["d", "c", "a"], String), ["a", "c", "d"]],
  [rowWindow(200, 50, 20).drawn, [0, 200]],
  [rowWindow(10_000, 50, 20).drawn, [44, 76]],
  [rowWindow(300, 9000, 20).drawn, [274, 300]],
]);

table("charts", [
  [linePath([1, 2, null, 0], Number, Number), "M0.0 1.0L1.0 2.0h0M3.0 0.0h0"],
  [
    [roundUp(0), roundUp(130), roundUp(130, [60])],
    [1, 150, 180],
  ],
  [timeTicks(1, 180_000, 3), [60_000, 120_000, 180_000]],
]);

const ADDRESSES = { "--bootstrap": "b:1", "--registry-url": "r", "--connect-url": "http://127.0.0.1:8083" };

table("commands", [
  [shellLine(["mainstem", false, "-n", 0, null]), "mainstem -n 0"],
  [
    shellLine(mainstem("consume", ["-t"], ["-e"]), ADDRESSES),
    "mainstem consume -e --bootstrap b:1 --registry-url r -- -t",
  ],
  [shellLine(mainstem("schema get", ["-s", 2]), ADDRESSES), "mainstem schema get --registry-url r -- -s 2"],
  [shellLine(mainstem("group describe", ["g"]), ADDRESSES), "mainstem group describe g --bootstrap b:1"],
  [shellLine(["mainstem", "doctor"], ADDRESSES), "mainstem doctor --bootstrap b:1"],
  [shellLine(["mainstem", "demo"], ADDRESSES), "mainstem demo"],
  [shellLine(["curl", "x?y"], ADDRESSES), "curl 'x?y'"],
]);

test("a shell reads quoted words back unchanged", () => {
  const words = ["", "a b", "it's", "'$(id)`id`\"!", "~", "*", "a\nb", "\x1b[201~'\\\r", "\u202eé", "#;&|"];
  const output = execFileSync("bash", ["-c", `printf '%s\\0' ${words.map(quote).join(" ")}`], { encoding: "utf8" });
  assert.deepEqual(output.split("\0").slice(0, -1), words);
});
