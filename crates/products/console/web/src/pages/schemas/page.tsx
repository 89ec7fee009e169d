// All subjects, a page at a time.

import { useEffect } from "preact/hooks";
import {
  Button,
  Empty,
  Filter,
  Loaded,
  Page,
  Table,
  format,
  hrefWith,
  lacksRole,
  param,
  setParams,
  subjectHref,
  useGet,
  withQuery,
  type Api,
} from "../../kit";
import { Register } from "../schema/register";
import { FORMATS } from "../schema/words";

type List = Api["SubjectList"];

export default function Schemas() {
  const skip = Number(param("skip")) || 0;
  const list = useGet<List>(withQuery("/api/schemas", { q: param("q"), skip: param("skip") }), { keep: true });
  const isPastEnd = list.data !== undefined && skip > 0 && skip >= list.data.matches;
  useEffect(() => {
    if (isPastEnd) setParams({ skip: null }, { replace: true });
  }, [isPastEnd]);
  return (
    <Page
      title="Schemas"
      sentence={list.data && `The registry has ${format.plural(list.data.total, "subject")}.`}
      command={["mainstem", "schema", "list"]}
      actions={
        list.error ? (
          <Button onClick={list.reload}>Try again</Button>
        ) : (
          <Button blocked={lacksRole("operator")} primary shortcut="n" href={hrefWith({ new: "1" })}>
            New subject
          </Button>
        )
      }
    >
      <Loaded resource={list}>{(list) => <Subjects list={list} skip={skip} />}</Loaded>
      {param("new") && <Register />}
    </Page>
  );
}

function Subjects({ list, skip }: { list: List; skip: number }) {
  if (list.total === 0) {
    return (
      <Empty title="No schemas yet" command={["mainstem", "schema", "register", "orders-value", "order.avsc"]}>
        A schema describes the records of a topic. Serializers register theirs when they first write.
      </Empty>
    );
  }
  const end = Math.min(skip + list.page_size, list.matches);
  return (
    <>
      <div class="bar">
        <Filter label="Subject" placeholder="part of a name" />
        {list.matches > list.page_size && (
          <span class="dim">
            {skip + 1} to {end} of {format.count(list.matches)}
          </span>
        )}
        {skip > 0 && <Button href={hrefWith({ skip: String(Math.max(0, skip - list.page_size)) })}>Previous</Button>}
        {end < list.matches && <Button href={hrefWith({ skip: String(end) })}>Next</Button>}
      </div>
      <Table
        fill
        label="Subjects"
        rows={list.subjects}
        rowKey={(row) => row.subject}
        href={(row) => subjectHref("subject", row.subject)}
        empty="No subject matches."
        columns={[
          { id: "subject", title: "Subject", cell: (row) => row.subject },
          {
            id: "topic",
            title: "Topic",
            wide: true,
            cell: (row) => (row.topic ? <a href={subjectHref("topic", row.topic)}>{row.topic}</a> : "–"),
          },
          { id: "format", title: "Format", width: 110, cell: (row) => FORMATS[row.format] },
          { id: "level", title: "Compatibility", width: 190, wide: true, cell: (row) => row.compatibility },
          { id: "version", title: "Version", width: 80, numeric: true, cell: (row) => row.version },
          { id: "id", title: "Id", width: 90, numeric: true, wide: true, cell: (row) => row.id },
        ]}
      />
    </>
  );
}
