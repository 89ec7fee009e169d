// One subject. `?to=` is the version that is shown, and `?from=` the one that it is compared with.

import {
  Button,
  Code,
  Facts,
  Loaded,
  Page,
  Section,
  Select,
  format,
  hrefWith,
  lacksRole,
  mainstem,
  param,
  path,
  safe,
  setParams,
  subjectHref,
  useGet,
  useLive,
  withQuery,
  type Api,
  type PageProps,
} from "../../kit";
import { Delete } from "./delete";
import { Diff } from "./diff";
import { ChangeLevel } from "./level";
import { Register } from "./register";
import { FORMATS, LEVELS } from "./words";
import "./schema.css";

type Subject = Api["SubjectDetails"];

export default function Schema({ name }: PageProps) {
  const resource = useLive<Subject>(withQuery(path`/api/schemas/${name}`, { version: param("to") }), { keep: true });
  const subject = resource.data;
  const [from, to] = [param("from"), param("to") || null];
  return (
    <Page
      title={name}
      sentence={
        subject && (
          <>
            <b>{format.plural(subject.versions.length, "version")}.</b> {LEVELS[subject.compatibility]}
          </>
        )
      }
      command={from ? mainstem("schema diff", [name, from, to]) : mainstem("schema get", [name, to])}
      actions={
        subject && (
          <>
            {!lacksRole("operator") && <Button href={hrefWith({ do: "delete" })}>Delete</Button>}
            <Button disabled={Boolean(lacksRole("operator"))} href={hrefWith({ level: subject.compatibility })}>
              Change compatibility
            </Button>
            <Button blocked={lacksRole("operator")} primary shortcut="n" href={hrefWith({ new: "1" })}>
              New version
            </Button>
          </>
        )
      }
    >
      <Loaded resource={resource}>{(subject) => <Version subject={subject} />}</Loaded>
      {subject && param("new") && <Register base={subject} />}
      {subject && param("level") && <ChangeLevel subject={name} />}
      {subject && param("do") === "delete" && <Delete {...subject} />}
    </Page>
  );
}

function Version({ subject }: { subject: Subject }) {
  const to = String(subject.version);
  const from = param("from") || String(subject.versions[subject.versions.indexOf(subject.version) - 1] ?? "");
  const versions = subject.versions.map(String).reverse();
  const diff = useGet<Api["SchemaDiff"]>(
    from ? withQuery(path`/api/schemas/${subject.subject}/diff`, { from, to }) : null,
  );
  return (
    <>
      <div class="bar">
        <Select label="Version" value={to} options={versions} onChange={(to) => setParams({ to, from: null })} />
        {from && (
          <Select label="Compare with" value={from} options={versions} onChange={(from) => setParams({ from, to })} />
        )}
      </div>
      <div class="body split">
        <div>
          {from && (
            <Section title={`Changes from ${from} to ${to}`}>
              <Loaded resource={diff}>{({ diff }) => <Diff text={diff} />}</Loaded>
            </Section>
          )}
          <Section title="Schema">
            <Code label="Text of the schema" text={subject.text} />
          </Section>
        </div>
        <Context subject={subject} />
      </div>
    </>
  );
}

function Context({ subject }: { subject: Subject }) {
  const { topic, references, referenced_by } = subject;
  return (
    <div class="side schema-context">
      <Section title="Facts">
        <Facts
          facts={[
            ["Format", FORMATS[subject.format]],
            ["Schema id", String(subject.id)],
            ["Compatibility", subject.compatibility],
          ]}
        />
      </Section>
      <Section title="Topic" note="by the subject's name">
        <p>{topic ? <a href={subjectHref("topic", topic)}>{topic}</a> : "No topic has a matching name."}</p>
      </Section>
      <Section title="References">
        {references.map((to) => (
          <p>
            {safe(to.name)} from{" "}
            <a href={withQuery(subjectHref("subject", to.subject), { to: String(to.version) })}>
              {safe(to.subject)}, version {to.version}
            </a>
          </p>
        ))}
        {references.length === 0 && <p>None</p>}
      </Section>
      <Section title="Referenced by">
        {referenced_by?.map((name) => (
          <p>
            <a href={subjectHref("subject", name)}>{safe(name)}</a>
          </p>
        ))}
        {!referenced_by?.length && <p>{referenced_by ? "None" : "not known here"}</p>}
      </Section>
    </div>
  );
}
