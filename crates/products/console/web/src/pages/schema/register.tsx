// Registers a schema. The verdict follows the text as it is typed.

import { useState } from "preact/hooks";
import {
  Button,
  CommandBlock,
  ErrorNote,
  Panel,
  Select,
  TextArea,
  TextField,
  mainstem,
  navigate,
  path,
  send,
  setParams,
  subjectHref,
  toast,
  useAction,
  useCheck,
  withQuery,
  type Api,
} from "../../kit";
import { Verdict } from "./verdict";
import { FORMATS } from "./words";

type Proposal = Required<Api["SchemaProposal"]>;
type Reference = Api["SchemaReference"];

/** Without a `base` to start from, the form asks for the subject. */
export function Register({ base }: { base?: Api["SubjectDetails"] }) {
  const [subject, setSubject] = useState(base?.subject ?? "");
  const [proposal, setProposal] = useState<Proposal>({
    format: base?.format ?? "AVRO",
    text: base?.text ?? "",
    references: base?.references ?? [],
  });
  const change = (part: Partial<Proposal>) => setProposal((old) => ({ ...old, ...part }));
  const isComplete = subject !== "" && proposal.text.trim() !== "";
  const verdict = useCheck<Api["SchemaVerdict"]>(isComplete ? path`/api/schemas/${subject}/check` : null, proposal);
  const register = useAction(async () => {
    const { version } = await send<Api["SubjectVersion"]>("POST", path`/api/schemas/${subject}/versions`, proposal);
    toast(`Version ${version} is registered.`);
    navigate(withQuery(subjectHref("subject", subject), { to: String(version) }));
  });
  const found = verdict.error ? undefined : verdict.data;
  const blocked = !isComplete
    ? "Enter a subject and a schema."
    : verdict.isCurrent
      ? obstacle(found)
      : "Checking the schema.";
  const references = proposal.references.flatMap((to) => ["--reference", `${to.name}=${to.subject}:${to.version}`]);
  return (
    <Panel
      title={base ? "New version" : "New subject"}
      onClose={() => setParams({ new: null })}
      footer={
        <Button primary blocked={blocked} disabled={register.busy} onClick={register.run}>
          Register
        </Button>
      }
    >
      <div class="stack">
        <div class="row-wrap">
          {!base && <TextField wide label="Subject" placeholder="orders-value" value={subject} onChange={setSubject} />}
          <Select
            label="Format"
            value={proposal.format}
            options={Object.entries(FORMATS)}
            onChange={(format) => change({ format: format as Proposal["format"] })}
          />
        </div>
        <TextArea label="Schema" rows={14} value={proposal.text} onChange={(text) => change({ text })} />
        <References references={proposal.references} onChange={(references) => change({ references })} />
        <ErrorNote error={verdict.error ?? register.error} />
        {found && <Verdict verdict={found} />}
        <CommandBlock
          command={mainstem(
            "schema register",
            [subject || "SUBJECT", "FILE"],
            ["--type", proposal.format.toLowerCase(), ...references],
          )}
        />
      </div>
    </Panel>
  );
}

function obstacle(verdict?: Api["SchemaVerdict"]) {
  if (verdict?.same_as) return "Change the schema first.";
  return verdict?.is_accepted ? undefined : "The schema hasn't passed the check.";
}

function References({
  references,
  onChange,
}: {
  references: Reference[];
  onChange: (references: Reference[]) => void;
}) {
  const change = (old: Reference, part: Partial<Reference>) =>
    onChange(references.map((to) => (to === old ? { ...to, ...part } : to)));
  return (
    <>
      {references.map((to, at) => (
        <div class="row-wrap" role="group" aria-label={`Reference ${at + 1}`}>
          <TextField wide label="Imported name" value={to.name} onChange={(name) => change(to, { name })} />
          <TextField wide label="From subject" value={to.subject} onChange={(subject) => change(to, { subject })} />
          <TextField
            label="Version"
            placeholder="latest"
            value={to.version > 0 ? String(to.version) : ""}
            onChange={(text) => change(to, { version: parseInt(text) || -1 })}
          />
          <Button onClick={() => onChange(references.filter((other) => other !== to))}>Remove</Button>
        </div>
      ))}
      <div>
        <Button small onClick={() => onChange([...references, { name: "", subject: "", version: -1 }])}>
          Add reference
        </Button>
      </div>
    </>
  );
}
