// How to read a file. The labels are the options of `mainstem produce`, because warnings name those.
import { Checkbox, Select, TextField } from "../../kit";
import type { Options } from "./upload";

const DATES = [
  ["", "detected"],
  ["mdy", "mdy: month first"],
  ["dmy", "dmy: day first"],
  ["ymd", "ymd: year first"],
] as const;

export function OptionFields({ options, onChange }: { options: Options; onChange: (options: Options) => void }) {
  const field = <Name extends keyof Options>(name: Name) => ({
    label: `--${name.replace("_", "-")}`,
    value: options[name],
    onChange: (value: Options[Name]) => onChange({ ...options, [name]: value }),
  });
  return (
    <div class="load-options" role="group" aria-label="How to read it">
      <Select {...field("dates")} options={DATES} />
      <Select {...field("encoding")} options={[["", "detected"], "windows-1252"]} />
      <TextField {...field("delimiter")} placeholder="detected, or ; or \t" />
      <TextField {...field("skip_lines")} placeholder="0" />
      <TextField {...field("rows")} placeholder="an array in a JSON object" />
      <TextField {...field("text")} placeholder="columns, such as zip,phone" />
      <TextField {...field("null")} placeholder="cells, such as n/a,#DIV/0!" />
      <TextField {...field("columns")} placeholder="names, if there is no header" />
      <Checkbox {...field("decimal_comma")} />
      <Checkbox {...field("no_quotes")} />
    </div>
  );
}
