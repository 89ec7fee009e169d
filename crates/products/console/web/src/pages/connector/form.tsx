// Creates or edits a connector. Connect's validation says which fields there are.

import { useEffect, useState } from "preact/hooks";
import {
  Button,
  CommandBlock,
  ErrorNote,
  Loading,
  Note,
  Panel,
  format,
  mainstem,
  navigate,
  path,
  safeBlock,
  send,
  subjectHref,
  toast,
  useAction,
  useCheck,
  type Api,
} from "../../kit";
import { AddProperty, Field, Group } from "./field";
import { EXTRA, REQUIRED, arrange, withoutBlanks, type Config, type Option } from "./options";
import { Trial } from "./trial";
import "./connector.css";

type Goal = "try" | "store";
type Props = { title: string; initial: Config; existing?: string; onClose: () => void };

export function Form({ title, initial, existing, onClose }: Props) {
  const { values, form, save, options, problems, errorsOf, input, finish, submit, trial, isOverruled } = useDraft(
    initial,
    existing,
  );
  const field = (option: Option) => (
    <Field
      key={option.name}
      option={option}
      value={values[option.name] ?? ""}
      errors={errorsOf(option)}
      isFixed={option.name === "connector.class" || (option.name === "name" && !!existing)}
      onInput={(value) => input(option.name, value)}
      onFinish={(value) => finish(option.name, value)}
    />
  );
  const footer = (
    <>
      <Button primary={!isOverruled} disabled={save.busy} onClick={() => submit("store")}>
        {existing ? "Save" : isOverruled ? "Create anyway" : "Create"}
      </Button>
      <Button disabled={save.busy} onClick={() => submit("try")}>
        Try
      </Button>
      {save.busy && <span class="soft">One moment.</span>}
      <span role="status" class="failed">
        {problems > 0 && format.plural(problems, "problem")}
      </span>
    </>
  );
  useEffect(() => void document.querySelector(".connector-failure")?.scrollIntoView(), [save.error, save.busy]);
  return (
    <Panel title={title} onClose={onClose} footer={footer}>
      <div class="connector-failure">
        <ErrorNote error={form.error ?? save.error} />
        {trial && <Trial trial={trial} onFix={(fix) => submit("try", fix)} />}
      </div>
      {!form.data && !form.error && <Loading />}
      {form.data &&
        arrange(options, Object.keys(values)).map(([group, members]) => (
          <Group
            key={group}
            title={group}
            set={members.filter(({ name }) => values[name]).length}
            opens={group === REQUIRED || members.flatMap(errorsOf).length > 0}
          >
            {members.map(field)}
            {group === EXTRA && <AddProperty onAdd={(name) => input(name, values[name] ?? "")} />}
          </Group>
        ))}
      <div class="stack">
        {form.data?.warnings.map((warning) => (
          <Note level="warn">{safeBlock(warning)}</Note>
        ))}
        <CommandBlock
          command={mainstem(
            "connector create",
            [values["name"] || "NAME"],
            ["--file", "FILE", !!existing && "--replace"],
          )}
        />
      </div>
    </Panel>
  );
}

function useDraft(initial: Config, existing?: string) {
  const [values, setValues] = useState(initial);
  // A plugin may log in to validate, so it never gets a half-typed host or password.
  const [finished, setFinished] = useState(initial);
  const [wasSubmitted, setSubmitted] = useState(false);
  const form = useCheck<Api["ConnectorForm"]>("/api/connector-plugins/validate", {
    config: withoutBlanks(finished, initial),
    existing,
  });
  const config = withoutBlanks(values, initial);
  const [tried, setTried] = useState<{ config: string; trial: Api["ConnectorTrial"] }>();
  const trial = tried?.config === JSON.stringify(config) ? tried.trial : undefined;
  // The user has seen the problems of exactly this configuration. The table or the server may come later.
  const isOverruled = !existing && Boolean(trial?.problems.length);
  const save = useAction(async (goal: Goal) => {
    if (goal === "try" || (!existing && !trial)) {
      const trial = await send<Api["ConnectorTrial"]>("POST", "/api/connector-plugins/try", { config, existing });
      setTried({ config: JSON.stringify(config), trial });
      if (goal === "try" || trial.problems.length > 0) return;
    }
    await store(config, existing);
  });
  const options = form.data?.options ?? [];
  const errorsOf = (option: Option) => (existing || wasSubmitted || option.name in finished ? option.errors : []);
  const problems = options.flatMap(errorsOf).length;
  const submitLater = useSubmit(form.isCurrent, (goal) => (problems > 0 ? focusProblem() : save.run(goal)));
  const input = (name: string, value: string) => setValues((old) => ({ ...old, [name]: value }));
  const finish = (name: string, value: string) => {
    input(name, value);
    setFinished((old) => ({ ...old, [name]: value }));
  };
  const submit = (goal: Goal, fix: Config = {}) => {
    setValues({ ...values, ...fix });
    setFinished({ ...values, ...fix });
    setSubmitted(true);
    submitLater(goal);
  };
  // Problems stay in view while the user works on them. A clean result holds only for its configuration.
  const shown = tried?.trial.problems.length ? tried.trial : trial;
  return { values, form, save, options, problems, errorsOf, input, finish, submit, trial: shown, isOverruled };
}

async function store(config: Config, existing?: string) {
  const url = existing ? path`/api/connectors/${existing}/config` : "/api/connectors";
  const { name } = await send<Api["ChangedConnector"]>(existing ? "PUT" : "POST", url, { config });
  toast(existing ? "The configuration is saved." : "The connector is created.");
  navigate(subjectHref("connector", name));
}

/** Delays a click until the last change is validated. */
function useSubmit(isValidated: boolean, act: (goal: Goal) => void) {
  const [goal, setGoal] = useState<Goal>();
  useEffect(() => {
    if (!goal || !isValidated) return;
    setGoal(undefined);
    act(goal);
  }, [goal, isValidated]);
  return setGoal;
}

function focusProblem() {
  const input = document.querySelector<HTMLElement>(".connector-option [aria-invalid=true]");
  input?.closest("details")?.setAttribute("open", "");
  input?.focus();
}
