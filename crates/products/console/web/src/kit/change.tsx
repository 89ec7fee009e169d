// The dialog of an administrative change: its form, the server's preview, and the confirmation.
import { useState } from "preact/hooks";
import { useCheck } from "../api/check";
import { send } from "../api/http";
import type { Api } from "../api/types";
import type { Command } from "../core/command";
import { safe } from "../core/text";
import { Confirm } from "./dialogs";
import { Note, type Parent } from "./parts";
import { ErrorNote, Loading } from "./states";
import { toast } from "./toast";

interface ChangeProps extends Parent {
  title: string;
  /** The text of the button. */
  label: string;
  /** Or the sentence that says what the form still lacks. */
  action: Api["Action"] | string;
  /** The toast. */
  done: string;
  /** Must be typed if the change loses something. */
  typedName?: string;
  command?: Command;
  onDone?: (result: Api["ActionResult"]) => unknown;
  onClose: () => unknown;
}

export function Change({ label, action, done, typedName, onDone, children, ...dialog }: ChangeProps) {
  const [round, setRound] = useState(0);
  const lack = typeof action === "string" && action;
  const check = useCheck<Api["ActionPreview"]>(lack ? null : "/api/actions/preview", action, round);
  const preview = check.error ? undefined : check.data;
  const loses = Boolean(preview?.losses.length);
  async function apply() {
    const result = await send<Api["ActionResult"]>("POST", "/api/actions", { token: preview?.token }).catch((error) => {
      // A token works once, and the cluster may have changed.
      setRound(round + 1);
      throw error;
    });
    toast(done);
    onDone?.(result);
  }
  return (
    <Confirm
      {...dialog}
      action={label}
      harmful={loses}
      typedName={loses ? typedName : undefined}
      blocked={
        lack || (!check.isCurrent && "The preview is loading.") || (check.error && "This change isn't possible.")
      }
      onConfirm={apply}
    >
      <div class="stack">
        {children}
        <ErrorNote error={check.error} />
        {!lack && !preview && !check.error && <Loading />}
      </div>
      <div class="stack" aria-live="polite">
        <Sentences title="What is lost" level="warn" all={preview?.losses} />
        <Sentences title="What happens" all={preview?.effects} />
      </div>
    </Confirm>
  );
}

function Sentences({ title, level, all = [] }: { title: string; level?: "warn"; all?: string[] }) {
  if (all.length === 0) return null;
  return (
    <Note level={level}>
      <b>{title}</b>
      <ul class="sentences" aria-label={title}>
        {all.map((text, at) => (
          <li key={at}>{safe(text)}</li>
        ))}
      </ul>
    </Note>
  );
}
