// The SQL page: an editor, and a result that stays live.
import { signal } from "@preact/signals";
import { useLayoutEffect, useState } from "preact/hooks";
import { identifier, sampleHref } from "../../core/sql";
import { Button, Empty, Page, filesLoaded, param, safe, setParams } from "../../kit";
import { Catalog, useCatalog } from "./catalog";
import { Consent } from "./confirm";
import { Editor } from "./editor";
import { Export, canExport } from "./export";
import { onlyRead, span } from "./outcome";
import { Result, Summary, Verdict } from "./result";
import { useRun, type Run } from "./run";
import "./sql.css";

/** It has a line of its own, so the columns of an error stay right. */
const EXPLAIN = "EXPLAIN\n";
/** The server refuses very long addresses. */
const LINKED_CHARACTERS_MAX = 4000;

/** Survives a visit to another page. */
const draft = signal("");

/** The run in terms of what the editor holds. */
function asWritten(run: Run | undefined) {
  if (run?.origin !== "explain") return run;
  return {
    ...run,
    sql: run.sql.slice(EXPLAIN.length),
    place: run.place && { ...run.place, line: Math.max(1, run.place.line - 1) },
  };
}

const DATABASE_EXAMPLE = `-- The other connectors are 'mysql-cdc' and 'mariadb-cdc'. The node reads the password from its environment.
CREATE SOURCE shop WITH (connector = 'postgres-cdc', url = 'postgres://USER:\${env:PGPASSWORD}@HOST:5432/DATABASE');
SHOW TABLES;`;

/** Fills the editor with the example that the address names, without running it. */
function useExample() {
  const example = param("example");
  useLayoutEffect(() => {
    if (example !== "database") return;
    draft.value = DATABASE_EXAMPLE;
    setParams({ example: null });
  }, [example]);
}

/** Runs what the address names. Only reads enter the address, because other statements may contain passwords. */
function useLink({ run, start }: ReturnType<typeof useRun>) {
  const linked = param("q");
  useLayoutEffect(() => {
    if (!linked || linked === run?.sql) return;
    draft.value = linked;
    void start(linked, "link");
  }, [linked]);
  useLayoutEffect(() => {
    if (run?.origin !== "person" || run.state === "running") return;
    setParams({ q: onlyRead(run) && run.sql.length <= LINKED_CHARACTERS_MAX && run.sql, row: null });
  }, [run]);
}

function useTables(run: Run | undefined) {
  const [changedAt, setChangedAt] = useState(0);
  useLayoutEffect(() => {
    if (run && run.state !== "running" && run.confirmations.length > 0) setChangedAt(run.startedAt);
  }, [run]);
  return useCatalog(`${changedAt} ${filesLoaded.value}`);
}

export default function Sql() {
  const isLive = param("live") !== "off";
  const runner = useRun(isLive);
  useLink(runner);
  useExample();
  const run = asWritten(runner.run);
  const tables = useTables(run);
  const names = tables.rows?.map(([name = ""]) => name);
  const sql = draft.value;
  const isRunning = run?.state === "running";
  const isEndless = run?.result?.isEndless;
  const [exported, setExported] = useState<string>();
  const cannotStart = (isRunning && !isEndless) || sql.trim() === "";
  const actions = (
    <>
      {isRunning && (
        <Button shortcut="Escape" onClick={runner.cancel}>
          {isEndless ? "Stop" : "Cancel"}
        </Button>
      )}
      {run && canExport(run) && <Button onClick={() => setExported(run.sql)}>Download</Button>}
      <Button shortcut="l" pressed={isLive} onClick={() => setParams({ live: isLive && "off" }, { replace: true })}>
        Live
      </Button>
      <Button shortcut="x" disabled={cannotStart} onClick={() => runner.start(EXPLAIN + sql, "explain")}>
        Explain
      </Button>
      <Button primary shortcut="Ctrl Enter" disabled={cannotStart} onClick={() => runner.start(sql, "person")}>
        Run
      </Button>
    </>
  );
  return (
    <Page
      title="SQL"
      badges={run && <Verdict run={run} repeats={runner.repeats} />}
      sentence={run ? <Summary run={run} /> : "Query topics, sources and views, or create them."}
      actions={actions}
      command={commandFor(run?.sql === sql ? (runner.run?.sql ?? sql) : sql)}
    >
      <div class="sql">
        <div class="sql-main">
          <Editor
            text={sql}
            names={names?.map(identifier) ?? []}
            mistake={run?.place && run.sql === sql ? span(sql, run.place) : undefined}
            onChange={(text) => (draft.value = text)}
          />
          {run ? (
            <Result run={run} />
          ) : (
            names && (
              <Welcome table={(tables.rows?.findLast(([, kind]) => kind !== "topic") ?? tables.rows?.[0])?.[0]} />
            )
          )}
        </div>
        <Catalog {...tables} />
      </div>
      <Consent run={run} onConfirm={(confirmed) => void runner.start(confirmed, "person")} />
      {exported && <Export sql={exported} onClose={() => setExported(undefined)} />}
    </Page>
  );
}

function commandFor(sql: string) {
  // A leading comment would look like an option.
  return ["mainstem", "sql", ...(sql ? ["-e", sql.replace(/^-/, " -")] : [])];
}

function Welcome({ table }: { table: string | undefined }) {
  if (table)
    return (
      <Empty title="The rows appear here">
        Write a query, or start with <a href={sampleHref(table)}>the first rows of {safe(table)}</a>.
      </Empty>
    );
  return (
    <Empty
      title="There is nothing to query yet"
      command={commandFor("CREATE SOURCE orders (id BIGINT, amount BIGINT) WITH (topic='orders')")}
    >
      Drop a file here to load it. You can query any topic by its name, and a source lets you choose the columns.
    </Empty>
  );
}
