// Runs statements, and repeats a query to keep its result live.
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { asFailure, lines, type Api } from "../../kit";
import { STARTED, fold, onlyRead, type Outcome } from "./outcome";

/** A busy stream is drawn this often, so that the page stays usable. */
const DRAW_MS = 100;
const PAUSE_MS_MIN = 2000;
/** A live query rests this many times as long as it ran. */
const PAUSE_FACTOR = 10;

export interface Run extends Outcome {
  sql: string;
  /** Only statements that a person starts may write. */
  origin: "person" | "link" | "explain" | "repeat";
  startedAt: number;
  tookMs: number;
}

async function execute(
  request: Api["SqlRequest"],
  signal: AbortSignal,
  report?: (outcome: Outcome) => void,
): Promise<Outcome> {
  let outcome = STARTED;
  let timer: number | undefined;
  const draw = () => {
    timer = undefined;
    report?.(outcome);
  };
  draw();
  try {
    for await (const line of lines<Api["SqlLine"]>("/api/sql", { body: request, signal })) {
      outcome = fold(outcome, line);
      if (outcome.state !== "running") return outcome;
      timer ??= window.setTimeout(draw, DRAW_MS);
    }
    return { ...outcome, state: "done" };
  } catch (error) {
    return signal.aborted
      ? { ...outcome, state: "cancelled" }
      : { ...outcome, state: "failed", error: asFailure(error) };
  } finally {
    clearTimeout(timer);
  }
}

export function useRun(isLive: boolean) {
  const [run, setRun] = useState<Run>();
  const current = useRef<AbortController | undefined>(undefined);
  const cancel = () => current.current?.abort();
  useLayoutEffect(() => cancel, []);

  async function start(sql: string, origin: Run["origin"]) {
    cancel();
    const abort = (current.current = new AbortController());
    const startedAt = Date.now();
    function show(outcome: Outcome) {
      if (current.current === abort) setRun({ ...outcome, sql, origin, startedAt, tookMs: Date.now() - startedAt });
    }
    // The old rows stay until a repeat has all of the new ones.
    show(
      await execute(
        { sql, wait: false, read_only: origin !== "person" },
        abort.signal,
        origin === "repeat" ? undefined : show,
      ),
    );
  }

  const repeats =
    isLive &&
    run !== undefined &&
    run.origin !== "explain" &&
    !run.result?.isEndless &&
    (onlyRead(run) || (run.origin === "repeat" && run.state === "failed"));
  useLayoutEffect(() => {
    if (!repeats) return;
    const timer = setInterval(
      () => {
        if (document.hidden) return;
        clearInterval(timer);
        void start(run.sql, "repeat");
      },
      Math.max(PAUSE_MS_MIN, run.tookMs * PAUSE_FACTOR),
    );
    return () => clearInterval(timer);
  }, [run, repeats]);

  return { run, repeats, start, cancel };
}

/** Runs a statement such as SHOW TABLES, and again whenever `version` changes. */
export function useListing(sql: string, version = "") {
  const [outcome, setOutcome] = useState(STARTED);
  useEffect(() => {
    const abort = new AbortController();
    void execute({ sql, wait: false, read_only: true }, abort.signal).then(
      (outcome) => abort.signal.aborted || setOutcome(outcome),
    );
    return () => abort.abort();
  }, [sql, version]);
  return { rows: outcome.result?.rows.map(({ cells }) => cells.map((cell) => cell ?? "")), error: outcome.error };
}
