// A sortable table. A long one draws only the rows in view, so its rows must be one line high.
import type { ComponentChildren } from "preact";
import type { SortValue } from "../core/rows";
import { safe, safeIfText } from "../core/text";
import { navigate } from "./address";
import { classes, type Level } from "./parts";
import { isNarrow } from "./size";
import { ROW_PX, useCursor, useOrder, useViewport } from "./table-state";

export interface Column<Row> {
  id: string;
  title: string;
  cell: (row: Row) => ComponentChildren;
  sortBy?: (row: Row) => SortValue;
  numeric?: boolean;
  /** In pixels. Text columns without a width share the rest. */
  width?: number;
  /** Wide columns give way until a column without a width has this much. Phones ignore it. */
  minWidth?: number;
  /** Hidden on phones, and wherever the table lacks room. */
  wide?: boolean;
}

/** Places a table's rows in a longer list, which the server sorts. */
export interface TablePart {
  /** Names the list that the rows came from. Another list starts at its top. */
  source: string;
  skip: number;
  total: number;
  onScroll: (topRow: number) => unknown;
}

export interface TableProps<Row> {
  label: string;
  rows: readonly Row[];
  part?: TablePart;
  rowKey: (row: Row) => string | number;
  columns: readonly Column<Row>[];
  href?: (row: Row) => string;
  onOpen?: (row: Row) => unknown;
  /** The key of the open row. */
  selected?: string | number | null;
  level?: (row: Row) => Level | false | null | undefined;
  /** The default order, such as "name" or "-in". */
  sort?: string;
  sortParam?: string;
  /** Takes the rest of the page. */
  fill?: boolean;
  /** Leaves the page's keys to another table. */
  secondary?: boolean;
  empty?: ComponentChildren;
  onVisible?: (rows: Row[]) => unknown;
}

const NUMERIC_PX = 96;
const FLEXIBLE_PX_MIN = 120;
const PADDING_PX = 16;

const widthOf = <Row,>(column: Column<Row>) => column.width ?? (column.numeric ? NUMERIC_PX : undefined);
const leastWidth = <Row,>(columns: readonly Column<Row>[]) =>
  columns.reduce(
    (sum, column) => sum + (widthOf(column) ?? (isNarrow.value ? null : column.minWidth) ?? FLEXIBLE_PX_MIN),
    0,
  );

/** Drops wide columns from the right until the others fit. */
function fitting<Row>(columns: readonly Column<Row>[], room: number): readonly Column<Row>[] {
  const last = columns.findLastIndex((column) => column.wide);
  return last < 0 || leastWidth(columns) <= room ? columns : fitting(columns.toSpliced(last, 1), room);
}

export function Table<Row>(props: TableProps<Row>) {
  const order = useOrder(props);
  const { rows } = order;
  const viewport = useViewport(rows, props);
  const cursor = useCursor(rows, props, viewport.reveal);
  const columns = fitting(props.columns, isNarrow.value ? 0 : viewport.width);
  const { skip = 0, total = rows.length } = props.part ?? {};
  const [first, end] = viewport.drawn;
  return (
    <div
      ref={viewport.ref}
      class={classes("rows", props.fill && "fill")}
      role="group"
      aria-label={props.label}
      tabIndex={0}
      onScroll={viewport.onScroll}
      onKeyDown={cursor.onKeyDown}
    >
      <table aria-rowcount={total + 1} style={{ minWidth: `${leastWidth(columns)}px` }}>
        <caption class="sr">{props.label}</caption>
        <thead>
          <tr aria-rowindex={1}>
            {columns.map((column) => (
              <Heading key={column.id} column={column} order={order} />
            ))}
          </tr>
        </thead>
        <tbody {...order.pointer}>
          <Spacer rows={first} />
          {rows.slice(first - skip, end - skip).map((row, at) => (
            <Line key={props.rowKey(row)} row={row} index={first + at} table={{ ...props, columns }} cursor={cursor} />
          ))}
          <Spacer rows={total - end} />
        </tbody>
      </table>
      {total === 0 && <p class="dim">{props.empty ?? "There is nothing to show."}</p>}
    </div>
  );
}

function Spacer({ rows }: { rows: number }) {
  return rows > 0 ? <tr aria-hidden="true" style={{ height: `${rows * ROW_PX}px` }} /> : null;
}

function Heading<Row>({ column, order }: { column: Column<Row>; order: ReturnType<typeof useOrder<Row>> }) {
  const width = widthOf(column);
  const direction = order.descending ? "descending" : "ascending";
  const title = safe(column.title) || <span class="sr">{column.id}</span>;
  return (
    <th
      scope="col"
      class={classes(column.numeric && "num")}
      style={{ width: width && `${width - PADDING_PX}px` }}
      aria-sort={column === order.column ? direction : undefined}
    >
      {column.sortBy ? (
        <button type="button" onClick={() => order.sortOn(column)}>
          {title}
        </button>
      ) : (
        title
      )}
    </th>
  );
}

interface LineProps<Row> {
  row: Row;
  index: number;
  table: TableProps<Row>;
  cursor: ReturnType<typeof useCursor<Row>>;
}

function Line<Row>({ row, index, table, cursor }: LineProps<Row>) {
  const key = table.rowKey(row);
  const href = table.href?.(row);
  function open(event: Event) {
    const isSelecting = event.type === "click" && getSelection()?.type === "Range";
    if (isSelecting || (event.target as Element).closest("a, button, input, select, label")) return;
    event.preventDefault();
    cursor.moveTo(row);
    if (href) navigate(href);
    else table.onOpen?.(row);
  }
  return (
    <tr
      ref={key === cursor.key ? cursor.ref : undefined}
      class={classes(table.level?.(row), (href || table.onOpen) && "opens")}
      tabIndex={-1}
      aria-rowindex={index + 2}
      aria-current={key === table.selected || undefined}
      onClick={open}
      onKeyDown={(event) => event.key === "Enter" && open(event)}
    >
      {table.columns.map((column, at) => {
        const content = safeIfText(column.cell(row));
        return (
          <td key={column.id} class={classes(column.numeric && "num")} onMouseEnter={titleIfClipped}>
            {href && at === 0 ? <a href={href}>{content}</a> : content}
          </td>
        );
      })}
    </tr>
  );
}

function titleIfClipped({ currentTarget: cell }: { currentTarget: HTMLElement }) {
  cell.title = cell.scrollWidth > cell.clientWidth ? cell.innerText : "";
}
