// The rules in effect, and the actions on one.

import {
  Button,
  Confirm,
  Details,
  ErrorNote,
  Facts,
  Loaded,
  SEVERITIES,
  Table,
  WithDetails,
  curl,
  hrefWith,
  lacksRole,
  param,
  path,
  send,
  setParams,
  toast,
  useAction,
  useLive,
  type Api,
  type Column,
} from "../../kit";
import { RULES, RuleForm } from "./rule-form";
import { Remedy } from "./words";

type Rule = Api["AlertRule"];

const ORIGINS = { default: "built in", file: "rules file", stored: "console" };
const origins = (rule: Rule) => rule.origins.map((origin) => ORIGINS[origin]).join(", then ");
const condition = (rule: Rule) => `${rule.metric} ${rule.condition}`;
const closeDialog = () => setParams({ action: null });

const COLUMNS: Column<Rule>[] = [
  { id: "name", title: "Rule", cell: (rule) => rule.name, sortBy: (rule) => rule.name },
  { id: "condition", title: "Fires if", wide: true, cell: condition },
  {
    id: "severity",
    title: "Severity",
    width: 100,
    cell: (rule) => (rule.enabled ? SEVERITIES[rule.severity].word : <span class="dim">Disabled</span>),
  },
  { id: "origins", title: "From", width: 170, wide: true, cell: origins, sortBy: origins },
];

export function Rules() {
  const rules = useLive<Api["AlertRules"]>(RULES);
  return <Loaded resource={rules}>{(known) => <RuleList known={known} />}</Loaded>;
}

function RuleList({ known }: { known: Api["AlertRules"] }) {
  const open = known.rules.find((rule) => rule.name === param("rule"));
  const action = param("action");
  return (
    <>
      <WithDetails details={open && <RuleDetails key={open.name} rule={open} />}>
        <Table
          fill
          label="Rules"
          rows={known.rules}
          rowKey={(rule) => rule.name}
          columns={COLUMNS}
          sort="name"
          selected={open?.name}
          href={(rule) => hrefWith({ rule: rule.name, action: null })}
        />
      </WithDetails>
      {action === "new" && <RuleForm known={known} onClose={closeDialog} />}
      {action === "edit" && open && <RuleForm known={known} rule={open} onClose={closeDialog} />}
      {action === "delete" && open && <DeleteRule rule={open} />}
    </>
  );
}

function RuleDetails({ rule }: { rule: Rule }) {
  const { topic, subject, except, regular_only, summary, remedy, labels } = rule.definition;
  const toggle = useAction(async () => {
    await send("POST", RULES, { name: rule.name, enabled: !rule.enabled });
    toast(`${rule.enabled ? "Disabled" : "Enabled"} ${rule.name}.`);
  });
  const blocked = rule.origins.includes("stored") ? undefined : "It has no changes from the console.";
  return (
    <Details title={rule.name} onClose={() => setParams({ rule: null })}>
      <Facts
        facts={[
          ["Fires if", condition(rule)],
          ["Subjects", `${topic ?? subject ?? "all"}${regular_only ? " that get records regularly" : ""}`],
          ["Except", except?.join(", ") || "–"],
          ["Severity", SEVERITIES[rule.severity].word],
          ["Summary", summary || "–"],
          ["Remedy", <Remedy text={remedy || "–"} />],
          ["From", origins(rule)],
          ...Object.entries(labels ?? {}),
        ]}
      />
      <div class="rule-row rule-actions">
        <Button disabled={Boolean(lacksRole("operator"))} shortcut="e" onClick={() => setParams({ action: "edit" })}>
          Edit
        </Button>
        <Button disabled={toggle.busy || Boolean(lacksRole("operator"))} onClick={() => toggle.run()}>
          {rule.enabled ? "Disable" : "Enable"}
        </Button>
        <Button blocked={lacksRole("operator") || blocked} onClick={() => setParams({ action: "delete" })}>
          {removal(rule).verb}
        </Button>
      </div>
      <ErrorNote error={toggle.error} />
    </Details>
  );
}

/** The console can remove only what it has stored. */
function removal(rule: Rule) {
  return rule.origins[0] === "stored"
    ? { verb: "Delete", effect: "The rule is removed, and its alerts resolve." }
    : { verb: "Reset", effect: "The rule loses the changes that were made in the console." };
}

function DeleteRule({ rule }: { rule: Rule }) {
  const { verb, effect } = removal(rule);
  const url = path`/api/alerts/rules/${rule.name}`;
  return (
    <Confirm
      harmful
      title={`${verb} ${rule.name}`}
      action={verb}
      command={curl(url, "DELETE")}
      onConfirm={() => send("DELETE", url)}
      onClose={closeDialog}
    >
      <p>{effect}</p>
    </Confirm>
  );
}
