// Shared code of the Node.js programs: reporting, waiting and checking. See README.md.
import { createInterface } from 'node:readline';

export const report = (step, values) => console.log('CHECK', step, JSON.stringify(values));
export const pause = (ms) => new Promise((done) => setTimeout(done, ms));

export async function until(what, holds, seconds = 90) {
  const end = Date.now() + seconds * 1000;
  while (!(await holds())) {
    if (Date.now() > end) throw new Error(`timed out waiting for ${what}`);
    await pause(50);
  }
}

// Asks for the node to be killed and restarted.
export async function restart() {
  console.log('RESTART');
  await new Promise((done) => createInterface({ input: process.stdin }).once('line', done));
}

// True if numbers increase per key, and offsets per partition.
export function inOrder(seen) {
  const [last, at] = [new Map(), new Map()];
  return seen.every(([key, number, partition, offset]) => {
    const rises = number > (last.get(key) ?? -1) && offset > (at.get(partition) ?? -1);
    last.set(key, number);
    at.set(partition, offset);
    return rises;
  });
}

export const distinct = (seen) => new Set(seen.map(([, number]) => number)).size;

// `count` numbers from `first`, in portions of 500.
export function* portions(first, count) {
  for (let at = first; at < first + count; at += 500) {
    yield Array.from({ length: Math.min(500, first + count - at) }, (_, index) => at + index);
  }
}

// True if exactly `count` numbers from `first` were seen.
export function areNext(seen, first, count) {
  const numbers = seen.map(([, number]) => number).sort((a, b) => a - b);
  return numbers.length === count && numbers.every((number, at) => number === first + at);
}

// Runs a program and exits, even if other work is still pending. An exception means failure.
export const run = (main) =>
  main().then(
    () => process.exit(0),
    (error) => {
      console.error(error);
      process.exit(1);
    },
  );

// Prints an event of a load. cluster/history.py describes them.
export const note = (...words) => console.log([Date.now(), ...words].join(' '));

// Runs a plain load until the input ends. `send` writes a number to a partition, and returns its offset.
export async function load(send, read) {
  let [draining, number] = [false, 0];
  const fail = (error) => {
    console.error(error);
    note('failed', JSON.stringify(error.message));
  };
  createInterface({ input: process.stdin })
    .on('line', () => (draining = true))
    .on('close', () => process.exit(0));
  read().catch(fail);
  try {
    for (; !draining; number++) {
      note('acked', number % 3, await send(number % 3, String(number)), number);
      await pause(20);
    }
    note('sent', number);
  } catch (error) {
    fail(error);
  }
}
