// A table's order, its viewport, and the row that the keyboard is on.
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { clamp, inOrderOf, rowWindow, sorted } from "../core/rows";
import { param, setParams } from "./address";
import { useKey } from "./keys";
import { useSize } from "./size";
import type { Column, TableProps } from "./table";

/** The same as `--row`. */
export const ROW_PX = 28;
/** Scrolling must rest this long before a page hears about the visible rows. */
const SETTLE_MS = 120;
const STEPS: Record<string, number> = {
  j: 1,
  k: -1,
  ArrowDown: 1,
  ArrowUp: -1,
  PageDown: 20,
  PageUp: -20,
  End: Infinity,
  Home: -Infinity,
};

export function useOrder<Row>({
  rows,
  part,
  rowKey,
  columns,
  sort = "",
  sortParam = "sort",
  secondary,
}: TableProps<Row>) {
  const sortable = columns.filter((column) => column.sortBy);
  const named = (order: string) => sortable.find(({ id }) => order === id || order === `-${id}`);
  const order = named(param(sortParam)) ? param(sortParam) : sort;
  const column = named(order);
  const descending = order.startsWith("-");

  // Rows keep their places under the pointer, until a new filter or order changes the address.
  const [heldAt, setHeldAt] = useState("");
  const previous = useRef({ rows, part });
  const ordered = useMemo(() => {
    if (!part && !column?.sortBy) return rows;
    const fresh = !part && column?.sortBy ? sorted(rows, column.sortBy, descending) : rows;
    const before = previous.current;
    const isSamePart = before.part?.source === part?.source && before.part?.skip === part?.skip;
    return isSamePart && heldAt === location.href ? inOrderOf(before.rows, fresh, rowKey) : fresh;
  }, [rows, order, heldAt]);
  previous.current = { rows: ordered, part };

  function sortOn(next: Column<Row>) {
    const down = next === column ? !descending : next.numeric;
    setHeldAt("");
    setParams({ [sortParam]: down ? `-${next.id}` : next.id });
  }
  const following = sortable[(sortable.findIndex((other) => other === column) + 1) % sortable.length];
  useKey("s", "sort", !secondary && following && (() => sortOn(following)));

  const pointer = { onMouseMove: () => setHeldAt(location.href), onMouseLeave: () => setHeldAt("") };
  return { rows: ordered, column, descending, sortOn, pointer };
}

export function useViewport<Row>(rows: readonly Row[], { part, rowKey, onVisible }: TableProps<Row>) {
  const { ref, width, height } = useSize();
  const [top, setTop] = useState(0);
  const { skip = 0, total = rows.length } = part ?? {};
  const wanted = rowWindow(total, top, Math.ceil(height / ROW_PX));
  const loaded = (at: number) => clamp(at, skip, skip + rows.length);
  const drawn = [loaded(wanted.drawn[0]), loaded(wanted.drawn[1])] as const;
  const visible = rows.slice(...wanted.near.map((at) => loaded(at) - skip));
  useEffect(() => void part?.onScroll(top), [top]);
  useLayoutEffect(() => void (part && ref.current?.scrollTo({ top: 0 })), [part?.source]);
  const identity = onVisible && visible.map(rowKey).sort().join();
  useEffect(() => {
    const timer = setTimeout(() => onVisible?.(visible), SETTLE_MS);
    return () => clearTimeout(timer);
  }, [identity]);

  const onScroll = () => setTop(Math.floor((ref.current?.scrollTop ?? 0) / ROW_PX));
  function reveal(at: number) {
    if (at >= drawn[0] && at < drawn[1]) return;
    // The focused row is about to go. The table keeps the keys meanwhile.
    ref.current?.focus({ preventScroll: true });
    ref.current?.scrollTo({ top: at * ROW_PX });
    onScroll();
  }
  return { ref, width, drawn, onScroll, reveal };
}

export function useCursor<Row>(
  rows: readonly Row[],
  { part, rowKey, selected, secondary }: TableProps<Row>,
  reveal: (at: number) => void,
) {
  const [cursor, setCursor] = useState<{ key: string | number }>();
  const ref = useRef<HTMLTableRowElement>(null);
  useLayoutEffect(() => {
    ref.current?.focus({ preventScroll: true });
    ref.current?.scrollIntoView({ block: "nearest" });
  }, [cursor]);

  const moveTo = (row: Row) => setCursor({ key: rowKey(row) });
  const { skip = 0, total = rows.length } = part ?? {};
  /** The position of a row that the server hasn't sent yet. */
  const awaited = useRef<number | undefined>(undefined);
  function arrive(at = awaited.current) {
    const row = at === undefined ? undefined : rows[at - skip];
    awaited.current = row === undefined ? at : undefined;
    if (row !== undefined) moveTo(row);
  }
  useEffect(() => arrive(), [skip]);

  function move(step: number) {
    const from = rows.findIndex((row) => rowKey(row) === (cursor?.key ?? selected));
    const at = clamp(skip + from + step, 0, total - 1);
    if (total === 0) return;
    reveal(at);
    arrive(at);
  }
  useKey("j", "rows", !secondary && (() => move(1)));
  useKey("k", "rows", !secondary && (() => move(-1)));

  function onKeyDown(event: KeyboardEvent) {
    const step = STEPS[event.key];
    if (!step || event.ctrlKey || event.metaKey || (event.target as Element).matches("input, select, textarea")) return;
    event.preventDefault();
    move(step);
  }
  return { key: cursor?.key, ref, moveTo, onKeyDown };
}
