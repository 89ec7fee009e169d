// A list that the server filters and sorts. Only the rows around the viewport travel.
import { useMemo, useState } from "preact/hooks";
import { useLive } from "../api/hooks";
import { withQuery } from "../core/url";
import type { TablePart } from "./table";

/** The list holds the block at the top of the viewport, one before it and two after it. */
const BLOCK_ROWS = 50;

export function useLongList<List extends { skip: number; matching: number }>(url: string) {
  const [skip, setSkip] = useState(0);
  const list = useLive<List>(withQuery(url, { skip, limit: 4 * BLOCK_ROWS }), { keep: true });
  const part: TablePart = {
    // The old rows stay until a new URL responds.
    source: useMemo(() => url, [list.data]),
    skip: list.data?.skip ?? 0,
    total: list.data?.matching ?? 0,
    onScroll: (top) => setSkip(Math.max(0, Math.floor(top / BLOCK_ROWS) - 1) * BLOCK_ROWS),
  };
  return { list, part };
}
