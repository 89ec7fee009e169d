// Turns the rows of a result into series. It never aggregates, and reports all that it leaves out.
import * as format from "../../../core/format";
import type { Row } from "../outcome";
import { isTime, parseTime, type Plan, type Shape } from "./plan";

export const SERIES_MAX = 8;
/** The values of x. */
export const POINTS_MAX = { line: 5000, bar: 500 };

type Cell = string | null;

/** One value of x. */
export interface Slot {
  cell: Cell;
  /** A number, epoch milliseconds, or the index of a category. */
  position: number;
}

export interface Series {
  name: string;
  /** The values as SQL wrote them, by the cell of their slot. A line passes over an absent value, and breaks at NULL. */
  cells: Map<Cell, Cell>;
}

export interface ChartData {
  hasCategories: boolean;
  slots: Slot[];
  series: Series[];
  /** What the chart leaves out, as sentences. */
  omissions: string[];
}

const collator = new Intl.Collator("en", { numeric: true });
export const labelOf = (cell: Cell) => (cell === "" ? "(empty)" : (cell ?? "NULL"));

/** Null for NULL, NaN and infinity. */
export const numberOf = (cell: Cell | undefined) =>
  cell != null && Number.isFinite(Number(cell)) ? Number(cell) : null;

/** With `isOrdered`, categories keep the order of the rows. Otherwise they are sorted, so that a live chart stands still. */
export function chartData(rows: Row[], plan: Plan, shape: Shape, isOrdered: boolean): ChartData {
  const { x } = plan;
  const hasCategories = x.kind === "text" || (x.kind === "number" && shape === "bar");
  const xOf = ({ cells }: Row) => cells[x.at] ?? null;
  const positionOf = (cell: Cell) => (isTime(x) ? parseTime(cell ?? "") : (numberOf(cell) ?? NaN));
  const placed = hasCategories ? rows : rows.filter((row) => !Number.isNaN(positionOf(xOf(row))));
  const all = [...new Set(placed.map(xOf))].map((cell) => ({ cell, position: positionOf(cell) }));
  if (!hasCategories || !isOrdered)
    all.sort((a, b) => a.position - b.position || collator.compare(labelOf(a.cell), labelOf(b.cell)));
  // A live chart must keep its newest points.
  const kept = isTime(x) ? all.slice(-POINTS_MAX[shape]) : all.slice(0, POINTS_MAX[shape]);
  const shown = new Set(kept.map(({ cell }) => cell));
  const { series, repeats } = collect(
    placed.filter((row) => shown.has(xOf(row))),
    plan,
  );
  const omissions = [
    placed.length < rows.length &&
      `It leaves out ${format.plural(rows.length - placed.length, "row")} without a value of ${x.name}.`,
    kept.length < all.length &&
      `It shows the ${isTime(x) ? "latest" : "first"} ${format.partOf(kept.length, all.length)} values of ${x.name}.`,
    series.length > SERIES_MAX && `It shows the largest ${format.partOf(SERIES_MAX, series.length)} series.`,
    repeats > 0 &&
      `It leaves out ${format.plural(repeats, "row")} with the same ${x.name} as an earlier one. Split the series, or use GROUP BY.`,
  ];
  return {
    hasCategories,
    slots: hasCategories ? kept.map(({ cell }, position) => ({ cell, position })) : kept,
    series: largest(series),
    omissions: omissions.filter((text) => text !== false),
  };
}

function collect(rows: Row[], { x, ys, split }: Plan) {
  const groups = new Map<Cell, Row[]>();
  for (const row of rows) {
    const group = split ? (row.cells[split.at] ?? null) : null;
    if (!groups.has(group)) groups.set(group, []);
    groups.get(group)?.push(row);
  }
  const sorted = [...groups].sort(([a], [b]) => collator.compare(labelOf(a), labelOf(b)));
  let repeats = 0;
  const series = sorted.flatMap(([group, members]) => {
    // The first row with each x is set last.
    const firsts = new Map(members.toReversed().map(({ cells }) => [cells[x.at] ?? null, cells]));
    repeats += members.length - firsts.size;
    return ys.map((y) => ({
      name: !split ? y.name : ys.length > 1 ? `${labelOf(group)}: ${y.name}` : labelOf(group),
      cells: new Map([...firsts].map(([slot, cells]) => [slot, cells[y.at] ?? null])),
    }));
  });
  return { series, repeats };
}

/** They keep their order, and with it their colours. */
function largest(all: Series[]): Series[] {
  const size = ({ cells }: Series) => [...cells.values()].reduce((sum, cell) => sum + Math.abs(numberOf(cell) ?? 0), 0);
  const ranked = all.map((series) => ({ series, size: size(series) })).sort((a, b) => b.size - a.size);
  const kept = new Set(ranked.slice(0, SERIES_MAX).map(({ series }) => series));
  return all.filter((series) => kept.has(series));
}
