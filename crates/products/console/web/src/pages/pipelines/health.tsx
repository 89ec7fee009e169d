// How the health of a pipeline or a stage looks.

import { Note, Status, safe, type Api } from "../../kit";

const LOOKS = {
  healthy: ["ok", "Healthy"],
  paused: ["wait", "Paused"],
  attention: ["warn", "Needs attention"],
  failing: ["bad", "Failing"],
} as const;

type Judged = { health: Api["FlowHealth"] };

export function levelOf({ health }: Judged) {
  return health === "failing" ? "bad" : health === "attention" ? "warn" : undefined;
}

export function Health({ health }: Judged) {
  const [level, word] = LOOKS[health];
  return <Status level={level}>{word}</Status>;
}

export function Gaps({ gaps }: { gaps: string[] }) {
  return (
    <>
      {gaps.map((gap) => (
        <Note key={gap} level="warn">
          {safe(gap)}
        </Note>
      ))}
    </>
  );
}
