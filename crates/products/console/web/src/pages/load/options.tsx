// How to read a file. Most files need no option, so the section starts collapsed.
import { useEffect, useState } from "preact/hooks";
import { Checkbox, Select, TextField } from "../../kit";
import { flagOf, type Options } from "./upload";

const LABELS: Record<keyof Options, string> = {
  sheet: "Sheet",
  dates: "Date order",
  encoding: "Encoding",
  delimiter: "Delimiter",
  skip_lines: "Lines to skip",
  rows: "JSON array",
  text: "Keep as text",
  number: "Read as numbers",
  null: "Read as NULL",
  columns: "Column names",
  decimal_comma: "Numbers have a decimal comma",
  no_quotes: "Quotes are ordinary characters",
};
const NAMES = Object.keys(LABELS) as (keyof Options)[];

const DATES = [
  ["", "detected"],
  ["mdy", "month first"],
  ["dmy", "day first"],
  ["ymd", "year first"],
] as const;

interface Props {
  options: Options;
  onChange: (options: Options) => void;
  isWorkbook: boolean;
  /** The server's warnings and errors. They name options by their flags in `mainstem produce`. */
  messages: string;
}

export function OptionFields({ options, onChange, isWorkbook, messages }: Props) {
  const [isOpen, setOpen] = useState(false);
  const advised = NAMES.filter((name) => messages.includes(flagOf(name)));
  useEffect(() => {
    if (advised.length > 0) setOpen(true);
  }, [advised.join()]);
  const chosen = NAMES.filter((name) => options[name]).map((name) => LABELS[name]);
  const field = <Name extends keyof Options>(name: Name) => ({
    label: LABELS[name],
    value: options[name],
    onChange: (value: Options[Name]) => onChange({ ...options, [name]: value }),
  });
  return (
    <details class="load-options" open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        Options{" "}
        <span class="dim">
          {chosen.join(", ") || `${isWorkbook ? "sheet" : "delimiter"}, date order, column names and more`}
        </span>
      </summary>
      <div>
        {isWorkbook && <TextField {...field("sheet")} placeholder="its name in the workbook" />}
        <Select {...field("dates")} options={DATES} />
        {!isWorkbook && (
          <>
            <TextField {...field("encoding")} placeholder="UTF-8, or windows-1252, shift_jis …" />
            <TextField {...field("delimiter")} placeholder="detected, or ; or \t" />
          </>
        )}
        <TextField {...field("skip_lines")} placeholder="above the header" />
        <TextField {...field("columns")} placeholder="if there is no header" />
        <TextField {...field("text")} placeholder="columns, such as zip,phone" />
        <TextField {...field("number")} placeholder="columns, such as weight" />
        <TextField {...field("null")} placeholder="cells, such as n/a,#DIV/0!" />
        {!isWorkbook && (
          <>
            <TextField {...field("rows")} placeholder="the field that has the rows" />
            <Checkbox {...field("no_quotes")} />
          </>
        )}
        <Checkbox {...field("decimal_comma")} />
      </div>
      {advised.map((name) => (
        <p key={name} class="soft small">
          To apply the advice about <code>{flagOf(name)}</code>, use <b>{LABELS[name]}</b>.
        </p>
      ))}
    </details>
  );
}
