import assert from "node:assert/strict";
import { test } from "node:test";
import { outlook, position } from "./lag";

process.env.TZ = "UTC";
const NOW = Date.UTC(2026, 0, 1, 14, 32);
const STOPPED = {
  records: 9,
  behind_seconds: 14_880,
  is_lower_bound: false,
  lost: 0,
  read_rate: 0,
  trend: 1,
  catch_up_seconds: null,
  lost_in_seconds: null,
};

test("lag reads as sentences", () => {
  for (const [change, expected] of [
    [{ records: 0, behind_seconds: 0 }, "It has read everything."],
    [{ behind_seconds: 3 }, "3 s behind."],
    [{ behind_seconds: null }, "9 records behind."],
    [{ trend: -2, catch_up_seconds: 90 }, "4 h 08 m behind and catching up. It catches up in ≈ 1 m 30 s."],
    [
      { lost_in_seconds: 6720 },
      "4 h 08 m behind and falling back. Retention overtakes this group at 16:24 UTC, in ≈ 1 h 52 m.",
    ],
    [
      { lost: 2, is_lower_bound: true, trend: 0 },
      "At least 4 h 08 m behind and steady. It has lost 2 records, deleted unread.",
    ],
  ] as const) {
    const lag = { ...STOPPED, ...change };
    assert.equal(`${position(lag)} ${outlook(lag, NOW)}`.trim(), expected);
  }
});
