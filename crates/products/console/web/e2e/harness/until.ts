// Waits for conditions outside the browser.

import { setTimeout } from "node:timers/promises";

/** Generous, because only a failing test waits this long. */
export const WAIT_MS = Number(process.env.WAIT_MS ?? 30_000);

type Falsy = false | null | undefined;

/** Returns the first truthy result of `probe`. */
export async function until<T>(
  what: string,
  probe: () => T | Falsy | Promise<T | Falsy>,
  waitMs = WAIT_MS,
): Promise<T> {
  const deadline = Date.now() + waitMs;
  for (;;) {
    const result = await probe();
    if (result) return result;
    if (Date.now() > deadline) throw new Error(`waited ${waitMs} ms for ${what}`);
    await setTimeout(100);
  }
}
