// All topics: those with a problem first, then the busy ones.
import {
  Button,
  Empty,
  Filter,
  LoadButton,
  Loaded,
  Note,
  Page,
  curl,
  format,
  lacksRole,
  param,
  path,
  safe,
  setParams,
  useLongList,
  withQuery,
  type Api,
} from "../../kit";
import { CreateTopic } from "./create";
import { Facets } from "./facets";
import { TopicTable } from "./table";

type List = Api["TopicList"];

export default function Topics() {
  const [internal, onlyProblems] = [param("internal") === "true", param("problems") === "true"];
  const query = {
    q: `${param("q")}${onlyProblems ? " is:problem" : ""}`.trim(),
    prefix: param("prefix"),
    sort: param("sort"),
  };
  const url = withQuery("/api/topics", { ...query, internal });
  const { list, part } = useLongList<List>(url);
  return (
    <Page
      title="Topics"
      range
      badges={
        list.data && (
          <span class="soft" role="status">
            {format.partOf(list.data.matching, list.data.total)}
          </span>
        )
      }
      sentence={list.data && <Answer {...list.data} />}
      actions={
        <>
          {!lacksRole("operator") && <LoadButton />}
          <Button blocked={lacksRole("operator")} shortcut="n" onClick={() => setParams({ new: true })}>
            New topic
          </Button>
        </>
      }
      command={Object.values(query).some(Boolean) ? curl(url) : ["mainstem", "topic", "list", internal && "--internal"]}
    >
      <div class="bar">
        <Filter label="Filter" placeholder="part of a name, or  behind>1m  size>10GiB  readers=0  cleanup=compact" />
        {query.prefix && (
          <Button pressed onClick={() => setParams({ prefix: null })}>
            Starts with {safe(query.prefix, 30)}
          </Button>
        )}
        <Button pressed={onlyProblems} onClick={() => setParams({ problems: !onlyProblems })}>
          Only problems
        </Button>
        <Button pressed={internal} onClick={() => setParams({ internal: !internal })}>
          Internal
        </Button>
      </div>
      {list.data?.failure && <Note level="warn">Some figures are missing: {safe(list.data.failure)}</Note>}
      <Loaded resource={list}>
        {(list) =>
          list.total > 0 ? (
            <div class="cols-2">
              <Facets {...list} />
              <TopicTable rows={list.rows} part={part} />
            </div>
          ) : (
            <Empty title="No topics yet" command={["mainstem", "topic", "create", "orders"]}>
              A topic is a log of records. Producers append to it, and consumers read it. Drop a file here to make one.
            </Empty>
          )
        }
      </Loaded>
      {param("new") && <CreateTopic onClose={() => setParams({ new: null })} />}
    </Page>
  );
}

function Answer({ matching, problems, busiest, rows }: List) {
  if (matching === 0) return <>There is no topic to show.</>;
  return (
    <>
      <b>{problems > 0 ? format.plural(problems, "topic needs", "topics need") : "No topic here needs"} attention.</b>{" "}
      {busiest ? (
        <>
          The busiest is{" "}
          <a class="link" href={path`/topics/${busiest.name}`}>
            {safe(busiest.name)}
          </a>
          , at {format.rate(busiest.in_rate)}.
        </>
      ) : (
        rows.every((row) => row.in_rate === 0) && "No records are arriving."
      )}
    </>
  );
}
