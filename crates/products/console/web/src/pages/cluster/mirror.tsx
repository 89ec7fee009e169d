// How far a mirror of another cluster has come.

import { Note, safe, type Api } from "../../kit";

export function Mirror({ mirror }: { mirror: Api["Mirror"] }) {
  const { name, from, state, has_problem, problem, topics, lag_ms } = mirror;
  return (
    <Note level={has_problem ? "bad" : state === "paused" ? "warn" : undefined}>
      <b>
        Mirror {safe(name)} is {safe(state)}.
      </b>
      {` It has ${topics} ${topics === 1 ? "topic" : "topics"} of ${safe(from)}`}
      {lag_ms == null ? "." : `, with a lag of ${(lag_ms / 1000).toFixed(1)} s.`}
      {problem && ` Cause: ${safe(problem)}`}
    </Note>
  );
}
