// The form for a new topic. The cluster checks the name and the properties.
import { useState } from "preact/hooks";
import { Confirm, TextArea, TextField, mainstem, navigate, path, send, toast, type Api } from "../../kit";

function property(line: string) {
  const [key = "", ...value] = line.split("=");
  return [key.trim(), value.join("=").trim()] as const;
}

export function CreateTopic({ onClose }: { onClose: () => unknown }) {
  const [name, setName] = useState("");
  const [partitions, setPartitions] = useState("");
  const [replicas, setReplicas] = useState("");
  const [config, setConfig] = useState("");
  const lines = config.split("\n").filter((line) => line.trim());
  const properties = lines.map(property);
  const blocked =
    (!name && "Enter a name.") ||
    (![partitions, replicas].every((text) => /^([1-9]\d*)?$/.test(text)) &&
      "Partitions and replicas are whole numbers from 1.") ||
    (lines.some((line) => !line.includes("=")) && "Write each property as name=value.");
  const options = [
    ["--partitions", partitions],
    ["--replication-factor", replicas],
    ...properties.map((pair) => ["--set", pair.join("=")]),
  ];

  async function create() {
    const request: Api["TopicRequest"] = {
      name,
      partitions: Number(partitions) || null,
      replication_factor: Number(replicas) || null,
      config: Object.fromEntries(properties),
    };
    await send("POST", "/api/topics", request);
    toast(`Created the topic ${name}.`);
    navigate(path`/topics/${name}`);
  }
  return (
    <Confirm
      title="New topic"
      action="Create topic"
      blocked={blocked}
      onConfirm={create}
      onClose={onClose}
      command={mainstem("topic create", [name || "NAME"], options.filter(([, value]) => value).flat())}
    >
      <div class="stack">
        <TextField label="Name" value={name} onChange={setName} placeholder="raw.shop.orders" />
        <TextField label="Partitions" value={partitions} onChange={setPartitions} placeholder="the cluster's default" />
        <TextField label="Replicas" value={replicas} onChange={setReplicas} placeholder="the cluster's default" />
        <TextArea
          label="Properties, one per line"
          rows={4}
          value={config}
          onChange={setConfig}
          placeholder={"retention.ms=86400000\ncleanup.policy=compact"}
        />
      </div>
    </Confirm>
  );
}
