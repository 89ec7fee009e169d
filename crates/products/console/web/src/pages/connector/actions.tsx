// What can be done to a connector.

import {
  Button,
  Confirm,
  Note,
  asFailure,
  hrefWith,
  lacksRole,
  mainstem,
  navigate,
  path,
  send,
  setParams,
  toast,
  useAction,
  type Api,
} from "../../kit";

export function Actions({ connector: { name, state } }: { connector: Api["Connector"] }) {
  const act = useAction((action: string, outcome: string) =>
    send("POST", path`/api/connectors/${name}/` + action).then(
      () => toast(outcome),
      (error) => {
        const { what, why } = asFailure(error);
        toast(`${what} ${why ?? ""}`);
      },
    ),
  );
  const isResting = state === "paused" || state === "stopped";
  const hasFailed = state === "failed";
  return (
    <>
      <Button
        disabled={Boolean(lacksRole("operator"))}
        primary={hasFailed}
        onClick={() => act.run(`restart?failed=${hasFailed}`, "The tasks restart.")}
      >
        {hasFailed ? "Restart failed tasks" : "Restart"}
      </Button>
      <Button
        blocked={lacksRole("operator")}
        primary={isResting}
        onClick={() => (isResting ? act.run("resume", "The tasks resume.") : act.run("pause", "The tasks pause."))}
      >
        {isResting ? "Resume" : "Pause"}
      </Button>
      <Button disabled={Boolean(lacksRole("admin"))} shortcut="e" href={hrefWith({ edit: "1" })}>
        Edit
      </Button>
      <Button blocked={lacksRole("admin")} harmful href={hrefWith({ delete: "1" })}>
        Delete
      </Button>
    </>
  );
}

export function Delete({ name }: { name: string }) {
  const remove = async () => {
    await send("DELETE", path`/api/connectors/${name}`);
    toast("The connector is deleted.");
    navigate("/connectors");
  };
  return (
    <Confirm
      harmful
      title={`Delete ${name}`}
      action="Delete connector"
      typedName={name}
      onConfirm={remove}
      onClose={() => setParams({ delete: null })}
      command={mainstem("connector delete", [name])}
    >
      <Note level="warn">
        The tasks stop, and the configuration is lost with its secrets. The offsets and the data stay.
      </Note>
    </Confirm>
  );
}
