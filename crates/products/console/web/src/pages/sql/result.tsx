// What the statements returned.
import { useMemo } from "preact/hooks";
import {
  Code,
  Details,
  ErrorNote,
  Facts,
  Note,
  Status,
  Table,
  WithDetails,
  clamp,
  format,
  param,
  safe,
  safeBlock,
  setParams,
  type Column,
} from "../../kit";
import { Chart } from "./chart/chart";
import { changeCount, whyEmpty, type Outcome, type Row } from "./outcome";
import type { Run } from "./run";
import { ViewBar, shapeOf } from "./view";

type Rows = NonNullable<Outcome["result"]>;

const CHARACTER_PX = 8;
const ROWS_MEASURED = 100;
const STATES = {
  running: ["wait", "Running"],
  done: ["ok", "Done"],
  cut: ["warn", "Stopped early"],
  cancelled: ["warn", "Cancelled"],
  failed: ["bad", "Failed"],
} as const;
const UNCONFIRMED = ["wait", "Not confirmed"] as const;
const ENDLESS_STATES = { ...STATES, running: ["ok", "Watching"], cancelled: ["wait", "Stopped"] } as const;

export function Verdict({ run, repeats }: { run: Run; repeats: boolean }) {
  const [level, word] = run.confirmed ? UNCONFIRMED : (run.result?.isEndless ? ENDLESS_STATES : STATES)[run.state];
  return (
    <span role="status">
      <Status level={level}>{repeats && run.state === "done" ? "Live" : word}</Status>
    </span>
  );
}

export function Summary({ run: { result, read, state, origin, place, tookMs, startedAt, confirmed } }: { run: Run }) {
  if (confirmed) return <>The statement needs your confirmation, and hasn't changed anything.</>;
  if (state === "failed") return <>The statement failed{place && ` in line ${place.line}, column ${place.column}`}.</>;
  if (origin === "explain") return <>As a view, this query would run in these stages.</>;
  if (result?.isEndless) {
    const count = changeCount(result.rows);
    return (
      <>
        <b>{format.plural(count, "change")}</b> since {format.time(startedAt)}, the newest first. + adds a row, and -
        removes one.
        {count > result.rows.length && ` The page keeps the last ${format.count(result.rows.length)}.`}
      </>
    );
  }
  const reading = read && ` The query read ${format.plural(read.records, "record")}, ${format.bytes(read.bytes)}.`;
  if (!result || (result.rows.length === 0 && state !== "done"))
    return (
      <>
        Started at {format.time(startedAt)}, and {state === "running" ? "has run" : "ran"} for{" "}
        {format.duration(tookMs / 1000)}.{reading}
      </>
    );
  return (
    <>
      <b>{format.plural(result.rows.length, "row")}</b>
      {state === "done" ? "" : " so far,"} in {format.duration(tookMs / 1000)}, as of {format.time(startedAt)}.{reading}
    </>
  );
}

export function Result({ run }: { run: Run }) {
  return (
    <>
      <div class="sql-notes">
        {run.confirmations.map((text, at) => (
          <Note key={at}>{safeBlock(text)}</Note>
        ))}
        {run.warnings.map((text, at) => (
          <Note key={at} level="warn">
            {safeBlock(text)}
          </Note>
        ))}
        {run.state === "cut" && (
          <Note level="warn">
            <b>The result is too large for this page.</b> The rest of the request was cancelled. Add a LIMIT, or
            download it.
          </Note>
        )}
        {!run.confirmed && <ErrorNote error={run.error} />}
        {run.origin === "link" && run.needsWrite && (
          <Note>A link can only read. To make a change, check the statements and choose Run.</Note>
        )}
      </div>
      {run.result && (run.origin === "explain" ? <Plan {...run.result} /> : <View run={run} result={run.result} />)}
    </>
  );
}

/** The rows of an endless result are changes, which make no chart. */
function View({ run, result }: { run: Run; result: Rows }) {
  const shape = !result.isEndless && shapeOf(param("chart"));
  return (
    <>
      {!result.isEndless && <ViewBar run={run} />}
      {shape ? (
        <Chart key={run.sql} sql={run.sql} shape={shape} {...result} empty={whyEmpty(run)} />
      ) : (
        <Grid key={run.sql} {...result} empty={whyEmpty(run)} />
      )}
    </>
  );
}

function Plan({ columns, rows }: Rows) {
  return (
    <ol class="sql-plan" aria-label="Plan">
      {rows.map(({ index, cells }) => (
        <li key={index}>
          <Facts
            facts={columns.map(({ name }, at) => (cells[at] ? [name, <code>{safeBlock(cells[at])}</code>] : null))}
          />
        </li>
      ))}
    </ol>
  );
}

const NULL = <span class="dim">NULL</span>;

function measure({ columns, rows }: Pick<Rows, "columns" | "rows">) {
  return columns.map(({ name, numeric }, at): Column<Row> => {
    const longest = Math.max(name.length, ...rows.slice(0, ROWS_MEASURED).map(({ cells }) => cells[at]?.length ?? 0));
    return {
      id: `column ${at + 1}`,
      title: name,
      numeric,
      width: clamp(longest + 4, 12, 48) * CHARACTER_PX,
      cell: ({ cells }) => cells[at] ?? NULL,
    };
  });
}

function Grid({ columns, rows, empty }: Rows & { empty: string }) {
  const measured = useMemo(() => measure({ columns, rows }), [rows]);
  const open = rows.find(({ index }) => index === Number(param("row")) - 1);
  const details = open && (
    <Details title={`Row ${format.count(open.index + 1)}`} onClose={() => setParams({ row: null })}>
      {columns.map(({ name }, at) => (
        <div key={at} class="stack">
          <h3>{safe(name)}</h3>
          {open.cells[at] == null ? NULL : <Code label={safe(name)} text={open.cells[at]} />}
        </div>
      ))}
    </Details>
  );
  return (
    <WithDetails details={details}>
      <Table
        fill
        label="Result"
        rows={rows}
        rowKey={(row) => row.index}
        columns={measured}
        selected={open?.index}
        onOpen={(row) => setParams({ row: row.index + 1 })}
        empty={empty}
      />
    </WithDetails>
  );
}
