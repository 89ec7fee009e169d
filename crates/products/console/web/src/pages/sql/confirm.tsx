// Asks before a statement rebuilds views and sinks.
import { useState } from "preact/hooks";
import { Confirm, safe } from "../../kit";
import type { Run } from "./run";

export function Consent({ run, onConfirm }: { run: Run | undefined; onConfirm: (sql: string) => void }) {
  const [answered, setAnswered] = useState(0);
  if (!run?.confirmed || run.startedAt === answered) return null;
  const { confirmed, error, startedAt } = run;
  const effects = error?.what.split("\n  - ").slice(1);
  return (
    <Confirm
      harmful
      title="Replace and rebuild?"
      action="Replace"
      onConfirm={() => onConfirm(confirmed)}
      onClose={() => setAnswered(startedAt)}
    >
      <p class="stack">The statement will:</p>
      <ul class="sentences">
        {effects?.map((effect) => (
          <li key={effect}>{safe(effect)}</li>
        ))}
      </ul>
    </Confirm>
  );
}
