// Creates or changes a rule. The server checks it.

import { useState } from "preact/hooks";
import { Confirm, SEVERITIES, Select, TextField, curl, send, toast, type Api } from "../../kit";
import { changeOf, draftOf, RECORDS, type Draft } from "./draft";

export const RULES = "/api/alerts/rules";

interface Props {
  known: Api["AlertRules"];
  rule?: Api["AlertRule"];
  onClose: () => void;
}

export function RuleForm({ known, rule, onClose }: Props) {
  // Live updates must not count as edits.
  const [original] = useState(rule?.definition ?? {});
  const [draft, setDraft] = useState(draftOf(original));
  const field = (key: keyof Draft) => ({
    value: draft[key],
    onChange: (value: string) => setDraft((draft) => ({ ...draft, [key]: value })),
  });
  const metric = known.metrics.find(({ metric }) => metric === draft.metric);
  const hasSubjects = metric?.kind !== "cluster";
  const change = changeOf(hasSubjects ? draft : { ...draft, subject: "", except: "" }, original);
  const save = async () => {
    await send("POST", RULES, change);
    toast(`Saved ${draft.name}.`);
  };
  return (
    <Confirm
      title={rule ? `Edit ${rule.name}` : "New rule"}
      action="Save"
      blocked={obstacle(draft, rule ? [] : known.rules)}
      command={curl(RULES, "POST", change)}
      onConfirm={save}
      onClose={onClose}
    >
      <div class="stack">
        {!rule && <TextField label="Name" placeholder="billing-behind" {...field("name")} />}
        <Select
          label="Metric"
          options={known.metrics.map(({ metric, kind }): [string, string] => [metric, `${metric} (${kind})`])}
          {...field("metric")}
        />
        <p class="dim">{metric?.description}</p>
        <div class="rule-row">
          <Select label="Fires if" options={["above", "below"]} {...field("side")} />
          <TextField wide label="Threshold" placeholder={metric?.examples} {...field("threshold")} />
        </div>
        <TextField label="For at least" placeholder="0s" {...field("for")} />
        {draft.metric === RECORDS && <TextField label="Topic" {...field("subject")} />}
        {hasSubjects && draft.metric !== RECORDS && (
          <TextField label="Only" placeholder="a name, or a pattern such as billing-*" {...field("subject")} />
        )}
        {hasSubjects && <TextField label="Except" placeholder="patterns, separated by commas" {...field("except")} />}
        <Select label="Severity" options={Object.keys(SEVERITIES)} {...field("severity")} />
        <TextField label="Summary" placeholder={`${draft.metric} of {subject} is {value}.`} {...field("summary")} />
        <TextField label="Remedy" placeholder="what the reader should do" {...field("remedy")} />
      </div>
    </Confirm>
  );
}

function obstacle(draft: Draft, others: Api["AlertRule"][]): string | undefined {
  if (!draft.name || !draft.threshold) return "A rule needs a name and a threshold.";
  return others.some(({ name }) => name === draft.name) ? "Another rule has this name." : undefined;
}
