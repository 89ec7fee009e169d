// One group: is it behind, is that growing, and when does it lose data?
import {
  Button,
  Change,
  Empty,
  Loaded,
  NearMatches,
  Page,
  Severity,
  format,
  lacksRole,
  mainstem,
  navigate,
  param,
  path,
  safe,
  severityTone,
  subjectHref,
  useLive,
  withQuery,
  type Api,
  type PageProps,
} from "../../kit";
import { outlook, position } from "../groups/lag";
import "./group.css";
import { History } from "./history";
import { Queue } from "./queue";
import { Reset } from "./reset";
import { Members, Partitions, Topics } from "./tables";

type View = Api["GroupView"];

export default function Group({ name, tab }: PageProps) {
  const resource = useLive<View>(path`/api/groups/${name}`);
  const view = resource.data;
  if (resource.error?.status === 404) {
    return (
      <Page title={name} command={["mainstem", "group", "list"]}>
        <Empty title="There is no such group">
          A group appears when a consumer joins it. <NearMatches kind="group" name={name} />
        </Empty>
      </Page>
    );
  }
  const href = (tail: string) =>
    withQuery(path`/groups/${name}` + tail, { range: param("range"), from: param("from"), to: param("to") });
  return (
    <Page
      title={name}
      range
      command={mainstem("group describe", [name])}
      badges={view && <Badges {...view} />}
      sentence={view && <Answer {...view} />}
      actions={
        <>
          {!lacksRole("operator") && view && !view.owner && <Button href={href("/delete")}>Delete</Button>}
          <Button
            shortcut="r"
            blocked={lacksRole("operator") || (view?.owner && `The ${view.owner.kind} manages its offsets.`)}
            href={href("/reset")}
          >
            Reset offsets
          </Button>
        </>
      }
      tabs={[
        { label: "Lag", href: href(""), current: tab !== "members" },
        { label: "Members", href: href("/members"), current: tab === "members", count: view?.group.members.length },
      ]}
    >
      <Loaded resource={resource}>
        {(view) =>
          tab === "members" ? (
            <Members {...view} />
          ) : (
            <div class="body group-lag">
              {view.group.kind === "share" && <Queue {...view} />}
              <History {...view} />
              {view.group.topics.length > 1 && <Topics {...view} />}
              <Partitions {...view} />
            </div>
          )
        }
      </Loaded>
      {view && tab === "reset" && <Reset group={view.group} onClose={() => navigate(href(""))} />}
      {view && tab === "delete" && (
        <Change
          title={`Delete ${name}`}
          label="Delete group"
          action={{ action: "delete_group", group: name }}
          done="The group is deleted."
          typedName={name}
          command={mainstem("group delete", [name])}
          onDone={() => navigate("/groups")}
          onClose={() => navigate(href(""))}
        />
      )}
    </Page>
  );
}

function Badges({ group, problem, owner }: View) {
  return (
    <>
      {problem && <Severity of={problem} />}
      {group.kind !== "classic" && <span class="chip">{group.kind} group</span>}
      {owner ? (
        <a class="link" href={subjectHref(owner.kind, owner.name)}>
          {owner.kind} {safe(owner.name, 40)}
        </a>
      ) : (
        <span class="chip">
          {group.members.length === 0
            ? "no members"
            : `${safe(group.state)}, ${format.plural(group.members.length, "member")}`}
        </span>
      )}
    </>
  );
}

function Answer({ group: { lag, members }, problem, owner, at_ms }: View) {
  const isStopped = !owner && members.length === 0 && lag.read_rate === 0 && Boolean(lag.records);
  return (
    <>
      <b class={severityTone(problem)}>{position(lag)}</b> {outlook(lag, at_ms)}{" "}
      {isStopped && "No consumer is in the group."}
    </>
  );
}
