import assert from "node:assert/strict";
import { test } from "node:test";
import { numberTicks, timeTicks, valueTicks, type Tick } from "./axes";
import { fieldsOf, parseTime, planOf, type Shape } from "./plan";
import { POINTS_MAX, SERIES_MAX, chartData } from "./series";

type Cells = (string | null)[][];

const NOTHING = { x: "", ys: [] as string[], split: "" };
const labels = (ticks: Tick[]) => ticks.map(({ label }) => label).join(" | ");

/** A name that starts with # is a column of numbers. */
function chart(names: string, cells: Cells, { shape = "line" as Shape, wanted = NOTHING, isOrdered = false } = {}) {
  const columns = names.split(" ").map((name) => ({ name: name.replace("#", ""), numeric: name.startsWith("#") }));
  const rows = cells.map((cells, index) => ({ index, cells }));
  const plan = planOf(fieldsOf(columns, rows), rows, wanted);
  const data = plan && chartData(rows, plan, shape, isOrdered);
  const summary = plan && [plan.x.name, plan.ys.map(({ name }) => name).join("+"), plan.split?.name].join("/");
  return { ...data, summary, xs: data?.slots.map(({ cell }) => cell) };
}

test("the defaults are a time or a name, and the last measure", () => {
  const days = [
    ["north", "2026-01-01", "1", "7"],
    ["south", "2026-01-01", "2", "8"],
  ];
  for (const [names, cells, wanted, expected] of [
    ["region day #total #shop_id", days, NOTHING, "day/total/region"],
    ["region day #n #total", days.slice(1), NOTHING, "day/total/"],
    ["region day #n #total", days, { x: "region", ys: ["total", "n", "gone"], split: "" }, "region/n+total/"],
    ["region day #n #total", days, { x: "gone", ys: ["n"], split: "n" }, "day/total/region"],
    ["region #total #year", [["north", "7", "2026"]], NOTHING, "year/total/"],
    ["region day #total #year", days, NOTHING, "day/total/region"],
    ["#n #n", [["1", "2"]], NOTHING, "n/n (2)/"],
    ["#n", [["1"]], NOTHING, undefined],
    ["a b", [["x", "y"]], NOTHING, undefined],
  ] as [string, Cells, typeof NOTHING, string | undefined][])
    assert.equal(chart(names, cells, { wanted }).summary, expected, names);
});

test("a time without a zone is in UTC", () => {
  for (const text of ["2026-01-31", "2026-01-31 00:00", "2026-01-31T00:00:00.000000001Z", "2026-01-31T02:00:00+02:00"])
    assert.equal(parseTime(text), Date.UTC(2026, 0, 31), text);
  for (const text of ["1/31/2026", "2026-13-01", "12"]) assert.ok(Number.isNaN(parseTime(text)), text);
});

test("x is sorted by its type, and NULL is no zero", () => {
  const numbers = [
    ["10", "0.10"],
    [null, "5"],
    ["-9.5", null],
  ];
  const line = chart("#x #y", numbers);
  assert.deepEqual(line.xs, ["-9.5", "10"]);
  assert.deepEqual(Object.fromEntries(line.series?.[0]?.cells ?? []), { "10": "0.10", "-9.5": null });
  assert.deepEqual(line.omissions, ["It leaves out 1 row without a value of x."]);
  assert.deepEqual(chart("#x #y", numbers, { shape: "bar" }).xs, ["-9.5", "10", null]);
  assert.deepEqual(chart("#x #y", numbers, { shape: "bar", isOrdered: true }).xs, ["10", null, "-9.5"]);
});

test("every cut is reported", () => {
  const days = Array.from({ length: POINTS_MAX.bar + 1 }, (_, at) => [new Date(at * 86_400_000).toISOString(), "1"]);
  const long = chart("day #n", days, { shape: "bar" });
  assert.deepEqual([long.xs?.[0], long.omissions], [days[1]?.[0], ["It shows the latest 500 of 501 values of day."]]);

  const wide = chart(
    "x shop #n",
    Array.from({ length: SERIES_MAX + 2 }, (_, at) => ["a", `s${at + 1}`, `-${at}`]),
  );
  assert.equal(wide.series?.map(({ name }) => name).join(), "s3,s4,s5,s6,s7,s8,s9,s10");
  assert.deepEqual(wide.omissions, ["It shows the largest 8 of 10 series."]);

  const repeated = chart("x #n", [
    ["a", "1"],
    ["a", "2"],
  ]);
  assert.equal(repeated.series?.[0]?.cells.get("a"), "1");
  assert.match(repeated.omissions?.join() ?? "", /1 row with the same x/);
});

test("the vertical axis encloses the values", () => {
  for (const [values, needsZero, expected] of [
    [[0.1, 0.3], false, "0 | 0.1 | 0.2 | 0.3"],
    [[-3, 12], true, "-5 | 0 | 5 | 10 | 15"],
    [[1001, 1003], false, "1,001 | 1,002 | 1,003"],
    [[1001, 1003], true, "0 | 500 | 1,000 | 1,500"],
    [[3e6], false, "0 | 1M | 2M | 3M"],
    [[0], false, "0 | 1"],
    [[], false, "0 | 1"],
  ] as [number[], boolean, string][])
    assert.equal(labels(valueTicks(values, 4, needsZero)), expected);
  assert.ok(valueTicks([-1.7e308, 1.7e308], 4, true).every(({ position }) => Number.isFinite(position)));
  assert.equal(labels(numberTicks([2024, 2026], 8)), "2024 | 2025 | 2026");
});

test("times have round ticks, no closer than the data", () => {
  const day = 86_400_000;
  for (const [from, to, gap, expected] of [
    ["2026-01-31", "2026-02-02", day, "2026-01-31 | 2026-02-01 | 2026-02-02"],
    ["2025-12-01", "2026-02-01", 31 * day, "2025-12 | 2026-01 | 2026-02"],
    ["1948-06-01", "1975-01-01", day, "1950 | 1955 | 1960 | 1965 | 1970 | 1975"],
    ["2026-01-31T23:55Z", "2026-02-01T00:05Z", 300_000, "2026-01-31 23:55 | 2026-02-01 | 00:05"],
  ] as const)
    assert.equal(labels(timeTicks(parseTime(from), parseTime(to), 8, gap)), expected);
});
