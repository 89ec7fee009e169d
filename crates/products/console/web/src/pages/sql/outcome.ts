// Folds the lines of a response into what the page shows.
import type { Api } from "../../api/types";

export const ROWS_MAX = 10_000;
/** The newest rows that stay of an endless result. */
export const CHANGES_MAX = 1000;
const WARNINGS_MAX = 20;
export const CHARACTERS_MAX = 8 << 20;

export interface Row {
  index: number;
  cells: (string | null)[];
}

export interface Outcome {
  state: "running" | "done" | "cut" | "cancelled" | "failed";
  /** Of the last statement that had one. */
  result?: { columns: Api["SqlColumn"][]; rows: Row[]; characters: number; isEndless?: boolean };
  read?: { records: number; bytes: number };
  /** One for each statement that changed something. */
  confirmations: string[];
  warnings: string[];
  error?: Api["ApiError"];
  place?: Api["SqlPlace"] | null;
  /** True if a read-only request has a statement that makes a change. */
  needsWrite?: boolean;
  /** The SQL to run if the user agrees to what the error says. */
  confirmed?: string | null;
}

export const STARTED: Outcome = { state: "running", confirmations: [], warnings: [] };

export function fold(outcome: Outcome, line: Api["SqlLine"]): Outcome {
  switch (line.type) {
    case "columns":
      return {
        ...outcome,
        read: undefined,
        result: { columns: line.columns, rows: [], characters: 0, isEndless: line.is_endless },
      };
    case "rows":
      return withRows(outcome, line.rows);
    case "progress":
      return { ...outcome, read: line };
    case "warning":
      return {
        ...outcome,
        warnings: [...outcome.warnings, line.message].slice(outcome.result?.isEndless ? -WARNINGS_MAX : 0),
      };
    case "done":
      return line.message === null ? outcome : { ...outcome, confirmations: [...outcome.confirmations, line.message] };
    case "error":
      return {
        ...outcome,
        state: "failed",
        error: line.error,
        place: line.place,
        confirmed: line.confirmed,
        ...(line.needs_write && { needsWrite: true }),
      };
  }
}

function withRows(outcome: Outcome, more: Row["cells"][]): Outcome {
  if (!outcome.result) return outcome;
  if (outcome.result.isEndless)
    return { ...outcome, result: { ...outcome.result, rows: newest(outcome.result.rows, more) } };
  const result = { ...outcome.result, rows: [...outcome.result.rows] };
  for (const cells of more) {
    if (result.rows.length >= ROWS_MAX || result.characters >= CHARACTERS_MAX)
      return { ...outcome, result, state: "cut" };
    result.rows.push({ index: result.rows.length, cells });
    result.characters += length(cells);
  }
  return { ...outcome, result };
}

const length = (cells: Row["cells"]) => cells.reduce((sum, cell) => sum + (cell?.length ?? 0), 0);

/** How many rows an endless result has had. Its newest row comes first. */
export const changeCount = (rows: Row[]) => (rows[0]?.index ?? -1) + 1;

function newest(old: Row[], more: Row["cells"][]): Row[] {
  const added = more.map((cells, at) => ({ index: changeCount(old) + at, cells }));
  let characters = 0;
  const fits = ({ cells }: Row, at: number) => (characters += length(cells)) <= CHARACTERS_MAX || at === 0;
  return [...added.reverse(), ...old].slice(0, CHANGES_MAX).filter(fits);
}

/** What a result without rows says. Only a query that has ended is known to have none. */
export function whyEmpty({ state }: Outcome): string {
  if (state === "done") return "No rows.";
  return state === "running" ? "Waiting for the first row." : "The request ended before a row arrived.";
}

/** Whether all statements ran, and none changed anything. */
export const onlyRead = ({ state, confirmations }: Outcome) => state === "done" && confirmations.length === 0;

/** The server counts code points in a line. The editor counts UTF-16 units in the whole text. */
export function span(sql: string, { line, column, width }: Api["SqlPlace"]) {
  const lines = sql.split("\n");
  const start = lines.slice(0, line - 1).reduce((sum, text) => sum + text.length + 1, 0);
  const offset = (points: number) => start + [...(lines[line - 1] ?? "")].slice(0, points).join("").length;
  return { from: offset(column - 1), to: offset(column - 1 + width) };
}
