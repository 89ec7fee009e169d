// Adds partitions to a topic, empties it, or deletes it. `?do=` names the open dialog.

import { useState } from "preact/hooks";
import {
  Button,
  Change,
  TextField,
  hrefWith,
  lacksRole,
  mainstem,
  navigate,
  param,
  setParams,
  type Api,
} from "../../kit";
import { produced } from "./produce";

type Props = { topic: Api["Topic"] };

const close = () => setParams({ do: null });

export function ChangeButtons({ topic, tab }: Props & { tab: string }) {
  if (topic.is_internal || lacksRole("operator")) return null;
  return (
    <>
      {tab === "partitions" && <Button href={hrefWith({ do: "grow" })}>Add partitions</Button>}
      <Button href={hrefWith({ do: "empty" })}>Empty</Button>
      <Button href={hrefWith({ do: "delete" })}>Delete</Button>
    </>
  );
}

export function OpenChange({ topic }: Props) {
  const { name } = topic;
  switch (param("do")) {
    case "grow":
      return <Grow topic={topic} />;
    case "empty":
      return (
        <Change
          title={`Empty ${name}`}
          label="Delete the records"
          action={{ action: "empty_topic", topic: name }}
          done="The records are deleted."
          typedName={name}
          onDone={() => produced.value++}
          onClose={close}
        />
      );
    case "delete":
      return (
        <Change
          title={`Delete ${name}`}
          label="Delete topic"
          action={{ action: "delete_topic", topic: name }}
          done="The topic is deleted."
          typedName={name}
          command={mainstem("topic delete", [name])}
          onDone={() => navigate("/topics")}
          onClose={close}
        />
      );
    default:
      return null;
  }
}

function Grow({ topic: { name, partitions } }: Props) {
  const [total, setTotal] = useState(String(partitions.length + 1));
  return (
    <Change
      title={`Add partitions to ${name}`}
      label="Add partitions"
      action={
        /^\d{1,9}$/.test(total)
          ? { action: "add_partitions", topic: name, partitions: Number(total) }
          : "Enter a whole number."
      }
      done={`The topic has ${total} partitions.`}
      command={mainstem("topic alter", [name], ["--partitions", total])}
      onClose={close}
    >
      <TextField label="New total" type="number" value={total} onChange={setTotal} />
    </Change>
  );
}
