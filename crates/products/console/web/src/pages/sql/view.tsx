// Switches between a result's table and its chart, and shares the address.
import { Button, Choice, copy, param, setParams } from "../../kit";
import type { Shape } from "./chart/plan";
import type { Run } from "./run";

const VIEWS = [
  ["", "Table"],
  ["line", "Line chart"],
  ["bar", "Bar chart"],
] as const;

export const shapeOf = (text: string): Shape | "" => (text === "line" || text === "bar" ? text : "");

export function ViewBar({ run }: { run: Run }) {
  const isLinked = param("q") === run.sql;
  return (
    <div class="bar">
      <Choice
        label="Show as"
        value={shapeOf(param("chart"))}
        options={VIEWS}
        onChange={(chart) => setParams({ chart, row: null })}
      />
      <span class="row-wrap push-right">
        <Button
          disabled={!isLinked}
          blocked={!isLinked && run.state !== "running" && "Only a short, complete query has a link."}
          onClick={() => copy(location.href, "Link")}
        >
          Copy link
        </Button>
      </span>
    </div>
  );
}
