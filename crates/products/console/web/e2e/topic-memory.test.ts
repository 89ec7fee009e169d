// A real node's memory stays bounded under live tails, huge records and clients that never read.

import assert from "node:assert/strict";
import { get, type IncomingMessage } from "node:http";
import { describe, test } from "node:test";
import { until, useNode } from "./harness";

const MIB = 1 << 20;
/** The tails read 1.6 GB together. One round of records held per tail would take 400 MB. */
const GROWTH_MAX = 150 * MIB;
const HUGE = Buffer.alloc(1_000_000, 0xfe).fill("\n", 999_999);

describe("a node under the console's load", () => {
  const site = useNode();
  const open = (path: string) =>
    new Promise<IncomingMessage>((resolve, reject) =>
      get(`${site.url}/api/topics/load/${path}`, resolve).on("error", reject),
    );
  const openMany = (count: number, path: string) => Promise.all(Array.from({ length: count }, () => open(path)));
  const produce = (key: string) =>
    site.run(["produce", "load", "--fixed-key", key], Buffer.concat(Array(4).fill(HUGE)));
  const resident = async () => {
    const metrics = await (await fetch(`${site.url}/metrics`)).text();
    return Number(/^process_resident_memory_bytes (\S+)/m.exec(metrics)?.[1]);
  };

  test("keeps its memory bounded", async (context) => {
    await site.run(["topic", "create", "load", "--partitions", "1"]);
    await produce("first");
    const before = await resident();
    const tails = await openMany(100, "tail");
    const stalled = [
      ...(await openMany(20, "tail")),
      ...(await openMany(10, "messages")),
      ...(await openMany(10, "messages/0/0/record")),
    ];
    context.after(() => [...tails, ...stalled].forEach((response) => response.destroy()));
    assert.ok([...tails, ...stalled].every((response) => response.statusCode === 200));
    const received = tails.map(() => "");
    tails.forEach((tail, index) => tail.on("data", (text) => (received[index] += text)));

    let peak = before;
    for (const key of ["round-1", "round-2", "round-3", "round-4"]) {
      await produce(key);
      await until(`${key} in every tail`, async () => {
        peak = Math.max(peak, await resident());
        return received.every((text) => text.includes(key));
      });
    }
    context.diagnostic(
      `resident memory: ${Math.round(before / MIB)} MiB before, ${Math.round(peak / MIB)} MiB at the peak`,
    );
    assert.ok(peak - before < GROWTH_MAX);
  });
});
