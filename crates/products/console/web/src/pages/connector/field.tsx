// The parts of a connector's form.

import type { ComponentChildren, TargetedEvent } from "preact";
import { useEffect, useId, useState } from "preact/hooks";
import { Button, Select, TextField, safe, safeBlock, useGet, type Api } from "../../kit";
import type { Option } from "./options";

type Props = {
  option: Option;
  value: string;
  errors: string[];
  isFixed: boolean;
  onInput: (value: string) => void;
  onFinish: (value: string) => void;
};
type Edit = TargetedEvent<HTMLInputElement | HTMLSelectElement>;

export function Field({ option, value, errors, isFixed, onInput, onFinish }: Props) {
  const id = useId();
  const isKept = value.includes("[hidden]");
  // A URL is too long to type blind.
  const isMasked = option.is_secret && !isKept && !/ur[il]$/.test(option.name);
  const control = {
    id,
    value,
    required: option.is_required,
    "aria-invalid": errors.length > 0,
    "aria-describedby": `${id}-help`,
    onInput: (event: Edit) => onInput(event.currentTarget.value),
    onChange: (event: Edit) => onFinish(event.currentTarget.value),
  };
  return (
    <div class="connector-option">
      <label class="mono" for={id}>
        {safe(option.name)}
      </label>
      <div class="field code">
        {option.choices.length > 0 && !option.is_list ? (
          <select {...control}>
            <option value="">{option.default ? `default: ${option.default}` : "not set"}</option>
            {[...new Set([...option.choices, value])].filter(Boolean).map((choice) => (
              <option value={choice}>{safe(choice)}</option>
            ))}
          </select>
        ) : (
          <input
            {...control}
            {...(isMasked ? { type: "password" } : { type: "text" })}
            autocomplete={option.is_secret ? "new-password" : "off"}
            spellcheck={false}
            readOnly={isFixed}
            placeholder={option.default ? `default: ${option.default}` : undefined}
          />
        )}
      </div>
      {option.name === "topics" && <AddTopic value={value} onChange={onFinish} />}
      <div id={`${id}-help`}>
        {errors.map((error) => (
          <p class="failed">{safeBlock(error)}</p>
        ))}
        <p class="dim small">
          {safeBlock(option.doc)
            .split("`")
            .map((part, at) => (at % 2 ? <code>{part}</code> : part))}
          {option.is_list && option.choices.length > 0 && ` Choices: ${safe(option.choices.join(", "))}.`}
          {isKept && errors.length === 0 && " Leave this value as it is to keep the stored secret."}
        </p>
      </div>
    </div>
  );
}

function AddTopic({ value, onChange }: { value: string; onChange: (value: string) => void }) {
  const all = useGet<Api["TopicList"]>("/api/topics?sort=name&limit=1000").data?.rows ?? [];
  const chosen = value
    .split(",")
    .map((name) => name.trim())
    .filter(Boolean);
  const others = all.map(({ name }) => name).filter((name) => !chosen.includes(name));
  if (others.length === 0) return null;
  return (
    <Select
      label="Add a topic"
      value=""
      options={[["", "choose"], ...others]}
      onChange={(name) => onChange([...chosen, name].join())}
    />
  );
}

/** A problem opens a group. Only the user closes it. */
export function Group({
  title,
  set,
  opens,
  children,
}: {
  title: string;
  set: number;
  opens: boolean;
  children: ComponentChildren;
}) {
  const [isOpen, setOpen] = useState(opens);
  useEffect(() => setOpen((wasOpen) => wasOpen || opens), [opens]);
  return (
    <details class="connector-group" open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <span class="strong">{safe(title)}</span> {set > 0 && <span class="dim small">{set} set</span>}
      </summary>
      {children}
    </details>
  );
}

export function AddProperty({ onAdd }: { onAdd: (name: string) => void }) {
  const [name, setName] = useState("");
  const add = () => {
    if (name.trim()) onAdd(name.trim());
    setName("");
  };
  return (
    <div class="connector-option">
      <div class="row-wrap">
        <TextField wide code label="Property" value={name} onChange={setName} onEnter={add} />
        <Button onClick={add}>Add</Button>
      </div>
      <p class="dim small">To remove a property, clear its value.</p>
    </div>
  );
}
