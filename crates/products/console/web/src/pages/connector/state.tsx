// How a connector and its state read.

import { Status, safe, type Api } from "../../kit";

type State = Api["ConnectorState"];

/** Worst first. */
const STATES = {
  failed: { level: "bad", phrase: "has failed" },
  retrying: { level: "warn", phrase: "is retrying" },
  unassigned: { level: "warn", phrase: "waits for a worker" },
  restarting: { level: "wait", phrase: "is restarting" },
  paused: { level: "wait", phrase: "is paused" },
  stopped: { level: "wait", phrase: "is stopped" },
  running: { level: "ok", phrase: "is running" },
} as const;

export const rank = ({ state }: { state: State }) => Object.keys(STATES).indexOf(state);
export const shortClass = (name: string) => name.slice(name.lastIndexOf(".") + 1);

export function trouble({ state }: { state: State }) {
  const { level } = STATES[state];
  return level === "bad" || level === "warn" ? level : undefined;
}

/** A Java stack trace names the root cause last. */
export function cause(error: string) {
  return safe(error.split("\nCaused by: ").at(-1)?.split("\n")[0] ?? "", 240);
}

export function StateWord({ state }: { state: State }) {
  return <Status level={STATES[state].level}>{state}</Status>;
}

/** Which task has stopped, and why. */
export function Diagnosis({ connector }: { connector: Api["Connector"] }) {
  const { name, state, tasks } = connector;
  const task = tasks.find((task) => trouble(task) && task.state === state);
  const error = task?.error ?? connector.error;
  return (
    <>
      <b class={state === "failed" ? "failed" : undefined}>
        {task && `Task ${task.id} of `}
        {safe(name)} {STATES[state].phrase}
        {error ? ":" : "."}
      </b>{" "}
      {error && cause(error)}
    </>
  );
}
