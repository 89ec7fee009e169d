// Finds names, pages and actions.
import { useLayoutEffect, useState } from "preact/hooks";
import { useGet } from "../api/hooks";
import type { Got } from "../api/types";
import { safe } from "../core/text";
import { subjectHref, withQuery } from "../core/url";
import { navigate } from "../kit/address";
import { Modal } from "../kit/dialogs";
import { Icon, type IconName } from "../kit/icon";
import { bindings } from "../kit/keys";
import { ErrorNote } from "../kit/states";
import { closeOverlay, copyLink, switchTheme } from "./actions";
import { SECTIONS } from "./routes";

interface Entry {
  name: string;
  note: string;
  icon: IconName;
  run: () => unknown;
}

const ICONS: Record<string, IconName> = {
  topic: "topics",
  group: "groups",
  job: "pipelines",
  connector: "connectors",
  subject: "schemas",
};

function actions(): Entry[] {
  // Keys that share a label, such as j and k, only make sense as keys.
  const own = bindings.value.filter(
    ({ label }, _, all) => label && all.filter((other) => other.label === label).length === 1,
  );
  return [
    ...SECTIONS.map(({ id, title, key, href }) => ({
      name: title,
      note: `page · g ${key}`,
      icon: id,
      run: () => navigate(href),
    })),
    ...own.map(({ key, label, run }): Entry => ({
      name: label.charAt(0).toUpperCase() + label.slice(1),
      note: `action · ${key}`,
      icon: "next",
      run,
    })),
    { name: "Copy link to this view", note: "action · y", icon: "link", run: copyLink },
    { name: "Switch between light and dark", note: "action", icon: "theme", run: switchTheme },
  ];
}

function useEntries(q: string) {
  const { data, error, isCurrent } = useGet<Got<"/api/search">>(q ? withQuery("/api/search", { q }) : null, {
    keep: true,
  });
  const names = (data?.hits ?? []).map(({ kind, name }): Entry => ({
    name,
    note: kind,
    icon: ICONS[kind] ?? "search",
    run: () => navigate(subjectHref(kind, name)),
  }));
  const contains = ({ name }: Entry) => name.toLowerCase().includes(q.toLowerCase());
  // Near matches come last. Those of an earlier query would mislead.
  const near = isCurrent ? names.filter((entry) => !contains(entry)) : [];
  return { entries: [...names, ...actions()].filter(contains).concat(near), error };
}

function choose(entry: Entry | undefined) {
  if (!entry) return;
  closeOverlay();
  // An action can't move the focus until the dialog is gone.
  setTimeout(entry.run);
}

export function Palette() {
  const [{ text, at }, setState] = useState({ text: "", at: 0 });
  const { entries, error } = useEntries(text.trim());
  useLayoutEffect(() => {
    document.getElementById(`hit-${at}`)?.scrollIntoView({ block: "nearest" });
  }, [at]);

  function onKeyDown(event: KeyboardEvent) {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step && entries.length > 0) setState({ text, at: (at + step + entries.length) % entries.length });
    else if (event.key === "Enter") choose(entries[at]);
    else return;
    event.preventDefault();
  }

  return (
    <Modal kind="palette" title="Search" onClose={closeOverlay}>
      <input
        type="text"
        role="combobox"
        aria-label="Search names, pages and actions"
        aria-expanded={entries.length > 0}
        aria-controls="hits"
        aria-activedescendant={entries[at] && `hit-${at}`}
        placeholder="Topic, group, job, schema, action …"
        autocomplete="off"
        spellcheck={false}
        value={text}
        onInput={(event) => setState({ text: event.currentTarget.value, at: 0 })}
        onKeyDown={onKeyDown}
      />
      <ul id="hits" role="listbox" aria-label="Results" hidden={entries.length === 0}>
        {entries.map((entry, index) => (
          <li key={index} id={`hit-${index}`} role="option" aria-selected={index === at} onClick={() => choose(entry)}>
            <Icon name={entry.icon} />
            <span class="clip">{safe(entry.name)}</span>
            <small>{entry.note}</small>
          </li>
        ))}
      </ul>
      {entries.length === 0 && !error && (
        <p class="bar dim" role="status">
          No name contains this text.
        </p>
      )}
      <ErrorNote error={error} />
    </Modal>
  );
}
