// Changes the compatibility level of a subject.

import { Confirm, Note, Select, curl, param, path, send, setParams, toast } from "../../kit";
import { LEVELS } from "./words";

export function ChangeLevel({ subject }: { subject: string }) {
  const url = path`/api/schemas/${subject}/compatibility`;
  const compatibility = param("level");
  const save = async () => {
    await send("PUT", url, { compatibility });
    toast(`The compatibility level is now ${compatibility}.`);
  };
  return (
    <Confirm
      title="Change compatibility"
      action="Save"
      onConfirm={save}
      onClose={() => setParams({ level: null })}
      command={curl(url, "PUT", { compatibility })}
    >
      <div class="stack">
        <Select
          label="Level"
          value={compatibility}
          options={Object.keys(LEVELS)}
          onChange={(level) => setParams({ level }, { replace: true })}
        />
        <Note level={compatibility === "NONE" ? "warn" : undefined}>
          {LEVELS[compatibility]} Existing versions aren't checked again.
        </Note>
      </div>
    </Confirm>
  );
}
