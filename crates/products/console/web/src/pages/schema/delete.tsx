// Deletes the version that is shown, or the whole subject.

import { useState } from "preact/hooks";
import { Change, Choice, mainstem, navigate, setParams, type Api } from "../../kit";

export function Delete({ subject, version: shown, versions }: Api["SubjectDetails"]) {
  // The choice stays, even if somebody registers a newer version meanwhile.
  const [one] = useState(String(shown));
  const [chosen, choose] = useState(versions.length > 1 ? one : "all");
  const version = chosen === "all" ? null : Number(chosen);
  return (
    <Change
      title={`Delete from ${subject}`}
      label={version ? `Delete version ${version}` : "Delete subject"}
      action={{ action: "delete_schema", subject, version }}
      done={version ? `Version ${version} is deleted.` : "The subject is deleted."}
      typedName={subject}
      command={mainstem("schema delete", [subject, version])}
      onDone={() => (version ? setParams({ to: null, from: null, do: null }) : navigate("/schemas"))}
      onClose={() => setParams({ do: null })}
    >
      {versions.length > 1 && (
        <Choice
          label="Delete"
          value={chosen}
          options={[
            [one, `Version ${one}`],
            ["all", "All versions"],
          ]}
          onChange={choose}
        />
      )}
    </Change>
  );
}
