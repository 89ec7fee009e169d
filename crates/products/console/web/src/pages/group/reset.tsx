// Resets a group's offsets: choose, preview, apply, and undo.
import { useState } from "preact/hooks";
import {
  Button,
  Choice,
  Confirm,
  ErrorNote,
  Loading,
  Panel,
  Select,
  TextField,
  format,
  mainstem,
  param,
  path,
  safe,
  send,
  setParams,
  toast,
  useAction,
  useCheck,
  type Api,
} from "../../kit";
import { Preview, moved } from "./reset-preview";

const TARGETS = [
  { kind: "earliest", flag: "--to-earliest", field: null },
  { kind: "time", flag: "--to-time", field: { label: "Time", placeholder: "-1h, 2026-01-01T08:00Z or milliseconds" } },
  { kind: "shift", flag: "--shift-by", field: { label: "Records", placeholder: "-10 goes back, 10 goes forward" } },
  { kind: "offset", flag: "--to-offset", field: { label: "Offset", placeholder: "the same for every partition" } },
  { kind: "latest", flag: "--to-latest", field: null },
] as const;

interface Props {
  group: Api["Group"];
  onClose: () => unknown;
}
interface Applied {
  plan: Api["ResetPreview"];
  undo: string | null;
}

const apply = (group: string, token: string | null) =>
  send<Api["ResetResult"]>("POST", path`/api/groups/${group}/reset`, { token });

function chosen() {
  const target = TARGETS.find(({ kind }) => kind === param("move")) ?? TARGETS[0];
  return { ...target, topic: param("topic") || null, value: target.field ? param("value").trim() : null };
}

export function Reset(props: Props) {
  const [applied, setApplied] = useState<Applied>();
  return applied ? <Done {...props} {...applied} /> : <Form {...props} onApplied={setApplied} />;
}

function Form({ group, onClose, onApplied }: Props & { onApplied: (applied: Applied) => void }) {
  const { kind, flag, topic, value } = chosen();
  const [attempts, setAttempts] = useState(0);
  const request = value === "" ? null : { topic, to: value ? `${kind}:${value}` : kind };
  const url = request && path`/api/groups/${group.name}/reset/preview`;
  const check = useCheck<Api["ResetPreview"]>(url, request, [group.members.length, attempts]);
  // A click must never apply the plan of an earlier choice.
  const error = check.isCurrent ? check.error : undefined;
  const plan = check.isCurrent && !error ? check.data : undefined;
  async function confirm() {
    if (!plan) return;
    // Even a failed attempt uses up its token.
    const { undo } = await apply(group.name, plan.token).finally(() => setAttempts(attempts + 1));
    onApplied({ plan, undo });
  }
  return (
    <Confirm
      stayOpen
      title={`Reset the offsets of ${group.name}`}
      action={plan ? `Reset ${format.plural(plan.partitions.length, "partition")}` : "Reset"}
      harmful={plan && moved(plan, 1) > 0}
      blocked={obstacle(group, plan)}
      onConfirm={confirm}
      onClose={onClose}
      command={
        request
          ? mainstem("group reset", [group.name], [topic && `--topic=${topic}`, flag, value, "--dry-run"])
          : undefined
      }
    >
      <Fields topics={group.topics.map((read) => read.topic)} />
      {group.kind === "share" && (
        <p class="dim small">
          A queue delivers all records from the new start on, even those that it has finished. So it does after an undo.
        </p>
      )}
      <h3>Preview: nothing has changed yet</h3>
      <ErrorNote error={error} />
      {!request && <p class="dim">Enter a value to see its effect.</p>}
      {plan ? <Preview plan={plan} /> : request && !error && <Loading />}
    </Confirm>
  );
}

function obstacle({ members }: Api["Group"], plan?: Api["ResetPreview"]) {
  if (members.length > 0) {
    const clients = safe(members.map((member) => member.client_id).join(", "), 60);
    return `The group has ${format.plural(members.length, "active member")} (${clients}). Stop its consumers first.`;
  }
  if (!plan) return "It needs a preview.";
  return plan.token == null && "A member has just joined.";
}

function Fields({ topics }: { topics: string[] }) {
  const { kind, field, topic } = chosen();
  const change = (params: Record<string, string>) => setParams(params, { replace: true });
  return (
    <div class="stack">
      <Select
        label="Topic"
        value={topic ?? ""}
        options={[["", "all of the group"], ...new Set(topics.concat(topic ?? []))]}
        onChange={(topic) => change({ topic })}
      />
      <Choice
        label="Move to"
        value={kind}
        options={TARGETS.map(({ kind }) => kind)}
        onChange={(move) => change({ move, value: "" })}
      />
      {field && <TextField {...field} value={param("value")} onChange={(value) => change({ value })} />}
      {kind === "time" && <p class="dim small">A time without a zone is in the zone of the console's server.</p>}
    </div>
  );
}

function Done({ group, plan, undo, onClose }: Props & Applied) {
  const { run, busy, error } = useAction(async () => {
    await apply(group.name, undo);
    toast("The earlier offsets are restored.");
    onClose();
  });
  const footer = (
    <>
      <ErrorNote error={error} />
      <Button primary onClick={onClose}>
        Done
      </Button>
      <Button disabled={busy} blocked={!undo && "Some partitions had no offset before."} onClick={run}>
        Undo
      </Button>
    </>
  );
  return (
    <Panel title="The offsets are reset" onClose={onClose} footer={footer}>
      <Preview plan={plan} />
    </Panel>
  );
}
