// The sources and views, with their columns.
import { useState } from "preact/hooks";
import { ErrorNote, Loading, TextField, format, hrefWith, safe, subjectHref } from "../../kit";
import { useListing } from "./run";

const SHOWN_MAX = 100;

export const identifier = (name: string) => (/^[a-z_][a-z\d_]*$/.test(name) ? name : `"${name.replaceAll('"', '""')}"`);
export const sampleHref = (name: string) => hrefWith({ q: `SELECT * FROM ${identifier(name)} LIMIT 100`, row: null });

export function Catalog({ rows, error }: ReturnType<typeof useListing>) {
  const [filter, setFilter] = useState("");
  const matches = rows?.filter(([name]) => name?.toLowerCase().includes(filter.toLowerCase())) ?? [];
  return (
    <section class="sql-catalog" aria-label="Sources and views">
      <TextField label="Find" placeholder="source or view" value={filter} onChange={setFilter} />
      {error ? <ErrorNote error={error} /> : !rows && <Loading />}
      {matches.slice(0, SHOWN_MAX).map(([name = "", kind = "", topic = ""]) => (
        <Entry key={name} name={name} kind={kind} topic={topic} />
      ))}
      {rows && matches.length === 0 && <p class="dim">No sources or views.</p>}
      {matches.length > SHOWN_MAX && <p class="dim">Search to see {format.count(matches.length - SHOWN_MAX)} more.</p>}
    </section>
  );
}

function Entry({ name, kind, topic }: { name: string; kind: string; topic: string }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <span class="clip">{safe(name)}</span>
        <small>{kind.replace("materialized ", "")}</small>
      </summary>
      {isOpen && (
        <>
          <p>
            <a href={sampleHref(name)}>Show rows</a> · <a href={subjectHref("topic", topic)}>Open topic</a>
          </p>
          <Columns name={name} />
        </>
      )}
    </details>
  );
}

function Columns({ name }: { name: string }) {
  const { rows, error } = useListing(`DESCRIBE ${identifier(name)}`);
  if (error) return <ErrorNote error={error} />;
  return (
    <ul>
      {rows?.map(([column = "", type = "", note]) => (
        <li key={column} title={note}>
          <span class="clip">{safe(column)}</span>
          <small class="clip">{safe(type.toLowerCase())}</small>
        </li>
      ))}
    </ul>
  );
}
