// Form fields. The label is inside the field, so that a row of filters reads as a sentence.
import type { Ref } from "preact";
import { useRef } from "preact/hooks";
import { safe } from "../core/text";
import { param, setParams } from "./address";
import { Button } from "./button";
import { useKey } from "./keys";
import { classes } from "./parts";

interface FieldProps<T> {
  label: string;
  value: T;
  onChange: (value: T) => unknown;
}

interface TextProps extends FieldProps<string> {
  placeholder?: string;
  code?: boolean;
}

interface TextFieldProps extends TextProps {
  onEnter?: () => unknown;
  wide?: boolean;
  type?: "text" | "password" | "number" | "datetime-local";
  inputRef?: Ref<HTMLInputElement>;
}

export function TextField({
  label,
  value,
  onChange,
  onEnter,
  placeholder,
  code,
  wide,
  type,
  inputRef,
}: TextFieldProps) {
  return (
    <label class={classes("field", code && "code", wide && "wide")}>
      <span>{label}</span>
      <input
        ref={inputRef}
        type={type as "text"}
        value={value}
        placeholder={placeholder}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        onInput={(event) => onChange(event.currentTarget.value)}
        onKeyDown={(event) => event.key === "Enter" && onEnter?.()}
      />
    </label>
  );
}

export function TextArea({ label, value, onChange, placeholder, rows = 6 }: TextProps & { rows?: number }) {
  return (
    <label class="area-field">
      <span>{label}</span>
      <textarea
        class="mono"
        rows={rows}
        value={value}
        placeholder={placeholder}
        spellcheck={false}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
    </label>
  );
}

type Option<T> = T | readonly [value: T, label: string];
type OptionsProps<T> = FieldProps<T> & { options: readonly Option<T>[] };

const labelled = <T extends string>(option: Option<T>) =>
  typeof option === "string" ? ([option, option] as const) : option;

export function Select<T extends string>({ label, value, options, onChange }: OptionsProps<T>) {
  return (
    <label class="field">
      <span>{label}</span>
      <select aria-label={label} value={value} onChange={(event) => onChange(event.currentTarget.value as T)}>
        {options.map(labelled).map(([option, text]) => (
          <option key={option} value={option}>
            {safe(text)}
          </option>
        ))}
      </select>
    </label>
  );
}

export function Choice<T extends string>({ label, value, options, onChange }: OptionsProps<T>) {
  return (
    <div class="row-wrap" role="group" aria-label={label}>
      <span class="dim">{label}</span>
      {options.map(labelled).map(([option, text]) => (
        <Button key={option} pressed={option === value} onClick={() => onChange(option)}>
          {safe(text)}
        </Button>
      ))}
    </div>
  );
}

export function Checkbox({ label, value, onChange, disabled }: FieldProps<boolean> & { disabled?: boolean }) {
  return (
    <label class="check">
      <input
        type="checkbox"
        checked={value}
        disabled={disabled}
        onChange={(event) => onChange(event.currentTarget.checked)}
      />
      {label}
    </label>
  );
}

/** Edits a parameter of the address. Only the first letter adds an entry to the history. */
export function Filter({ label, name = "q", placeholder }: { label: string; name?: string; placeholder?: string }) {
  const input = useRef<HTMLInputElement>(null);
  useKey("f", "filter", () => input.current?.focus());
  const change = (text: string) => setParams({ [name]: text }, { replace: param(name) !== "" });
  return (
    <TextField
      wide
      inputRef={input}
      label={label}
      placeholder={placeholder}
      value={param(name)}
      onChange={change}
      onEnter={() => input.current?.blur()}
    />
  );
}
