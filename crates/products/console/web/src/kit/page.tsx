// The head of every page: title, answer, tabs and command.
import type { ComponentChildren } from "preact";
import { useLayoutEffect } from "preact/hooks";
import type { Command } from "../core/command";
import * as format from "../core/format";
import { safe, safeIfText } from "../core/text";
import { CommandStrip } from "./command";
import { classes, type Parent } from "./parts";
import { hasRange } from "./range";

/** The parts of /section/name/tab. Missing parts are empty. */
export interface PageProps {
  name: string;
  tab: string;
}

export interface Tab {
  label: string;
  href: string;
  current: boolean;
  count?: number | string | null;
}

interface HeadProps extends Parent {
  title: string;
  sentence?: ComponentChildren;
  badges?: ComponentChildren;
  actions?: ComponentChildren;
  tabs?: readonly Tab[];
  command?: Command;
  /** Shows the picker for the time range. */
  range?: boolean;
}

export function Page({ title, sentence, badges, actions, tabs, command, range = false, children }: HeadProps) {
  useLayoutEffect(() => {
    document.title = `${safe(title, 80)} · Mainstem`;
    hasRange.value = range;
  }, [title, range]);
  return (
    <>
      <header class={classes("head", tabs && "tabbed")}>
        <div class="head-row">
          <h1>{safe(title, 250)}</h1>
          {badges}
          {actions && <div class="push">{actions}</div>}
        </div>
        <p class="say">{safeIfText(sentence)}</p>
        {tabs && <Tabs label="Views" tabs={tabs} />}
      </header>
      {command && <CommandStrip command={command} />}
      {children}
    </>
  );
}

export function Tabs({ label, tabs }: { label: string; tabs: readonly Tab[] }) {
  return (
    <nav class="tabs" aria-label={label}>
      {tabs.map(({ label, href, current, count }) => (
        <a key={label} href={href} aria-current={current ? "page" : undefined}>
          {label}
          {count != null && <span>{format.count(count)}</span>}
        </a>
      ))}
    </nav>
  );
}
