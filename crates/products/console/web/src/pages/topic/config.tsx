// The config of a topic, and the dialog that changes one value.

import { useState } from "preact/hooks";
import {
  Change,
  Checkbox,
  Settings,
  TextField,
  hrefWith,
  inUnits,
  lacksRole,
  mainstem,
  param,
  path,
  setParams,
  useLive,
  type Api,
} from "../../kit";

export function Config({ topic }: Api["TopicState"]) {
  const settings = useLive<Api["TopicSetting"][]>(path`/api/topics/${topic.name}/config`);
  const edited = settings.data?.find(({ name }) => name === param("edit"));
  const mayEdit = !lacksRole("operator") && !topic.is_internal;
  return (
    <>
      <Settings resource={settings} href={mayEdit ? ({ name }) => hrefWith({ edit: name }) : undefined}>
        {mayEdit && <span class="soft small">Open a setting to change it.</span>}
      </Settings>
      {edited && <Edit key={edited.name} topic={topic.name} setting={edited} />}
    </>
  );
}

function Edit({ topic, setting }: { topic: string; setting: Api["TopicSetting"] }) {
  const { name } = setting;
  const [value, setValue] = useState(setting.value ?? "");
  const [resets, setResets] = useState(false);
  const isSame = !resets && value === (setting.value ?? "");
  return (
    <Change
      title={`Change ${name}`}
      label="Change"
      action={
        isSame
          ? "Enter another value."
          : { action: "configure_topic", topic, config: { [name]: resets ? null : value } }
      }
      done={`${name} is changed.`}
      typedName={topic}
      command={mainstem("topic alter", [topic], resets ? ["--unset", name] : ["--set", `${name}=${value}`])}
      onClose={() => setParams({ edit: null })}
    >
      {!resets && (
        <div class="row-wrap">
          <TextField code wide label="Value" value={value} onChange={setValue} />
          <span class="soft">{inUnits({ name, value })}</span>
        </div>
      )}
      {setting.source === "topic" && <Checkbox label="Use the cluster's default" value={resets} onChange={setResets} />}
    </Change>
  );
}
