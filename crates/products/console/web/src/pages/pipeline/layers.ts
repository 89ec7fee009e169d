// Sorts a directed graph into columns, and orders each column so that few edges cross.

/** An edge between two nodes, by their indexes. */
export type Link = readonly [from: number, to: number];

export interface Slot {
  /** Absent where a long edge passes through a column. */
  node?: number;
  column: number;
  row: number;
  before: Slot[];
  after: Slot[];
}

export interface Layers {
  columns: Slot[][];
  nodes: Slot[];
  /** The slots that each link visits, from left to right. A link that closes a cycle runs backward. */
  chains: { slots: Slot[]; isBackward: boolean }[];
}

const SWEEPS = 5;

export const mean = (values: number[]) => values.reduce((sum, value) => sum + value, 0) / values.length;

/** Topological order, except for the links that close cycles. */
function ordered(count: number, links: Link[]): number[] {
  const seen = new Set<number>();
  const order: number[] = [];
  const visit = (node: number) => {
    if (seen.has(node)) return;
    seen.add(node);
    for (const [from, to] of links) if (from === node) visit(to);
    order.unshift(node);
  };
  const all = [...Array(count).keys()];
  const sources = all.filter((node) => links.every(([, to]) => to !== node));
  [...sources, ...all].forEach(visit);
  return order;
}

/** A node's column is its longest path from a source. No link may lead from a node to itself. */
export function layers(count: number, links: Link[]): Layers {
  const order = ordered(count, links);
  const forward = links.map(([from, to]): Link => (order.indexOf(from) < order.indexOf(to) ? [from, to] : [to, from]));
  const depths = Array<number>(count).fill(0);
  for (const node of order) {
    for (const [from, to] of forward) if (from === node) depths[to] = Math.max(depths[to]!, depths[from]! + 1);
  }
  const columns: Slot[][] = [];
  const add = (column: number, node?: number) => {
    const slots = (columns[column] ??= []);
    const slot: Slot = { node, column, row: slots.length, before: [], after: [] };
    slots.push(slot);
    return slot;
  };
  const nodes = depths.map(add);
  const chains = forward.map(([from, to], at) => {
    const slots = [nodes[from]!];
    for (let column = depths[from]! + 1; column <= depths[to]!; column++) {
      const [last, next] = [slots.at(-1)!, column === depths[to] ? nodes[to]! : add(column)];
      last.after.push(next);
      next.before.push(last);
      slots.push(next);
    }
    return { slots, isBackward: from !== links[at]![0] };
  });
  untangle(columns);
  return { columns, nodes, chains };
}

/** Sorts each column by the mean row of its neighbours, in both directions by turns. */
function untangle(columns: Slot[][]) {
  for (let sweep = 0; sweep < SWEEPS; sweep++) {
    const side = sweep % 2 ? "after" : "before";
    const wanted = (slot: Slot) => (slot[side].length ? mean(slot[side].map((near) => near.row)) : slot.row);
    for (const slots of sweep % 2 ? [...columns].reverse() : columns) {
      slots.sort((a, b) => wanted(a) - wanted(b)).forEach((slot, row) => (slot.row = row));
    }
  }
}
