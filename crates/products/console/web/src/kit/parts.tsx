// Small pieces of content.
import { Fragment, type ComponentChildren } from "preact";
import { clamp } from "../core/rows";
import { safeBlock, safeIfText } from "../core/text";

export type Level = "ok" | "warn" | "bad" | "wait";
export interface Parent {
  children?: ComponentChildren;
}

export const classes = (...names: (string | false | null | undefined)[]) =>
  names.filter(Boolean).join(" ") || undefined;

export function Status({ level, children }: Parent & { level: Level }) {
  return <span class={`state ${level}`}>{safeIfText(children)}</span>;
}

export function Note({ level, children }: Parent & { level?: Level }) {
  return (
    <div class={classes("note", level)}>
      <div>{children}</div>
    </div>
  );
}

interface SectionProps extends Parent {
  title: string;
  note?: ComponentChildren;
  actions?: ComponentChildren;
}

export function Section({ title, note, actions, children }: SectionProps) {
  return (
    <section>
      <div class="sect">
        <h2>{safeIfText(title)}</h2>
        {note && <span class="dim">{note}</span>}
        {actions && <div class="push">{actions}</div>}
      </div>
      {children}
    </section>
  );
}

export type Fact = readonly [name: string, value: ComponentChildren];

export function Facts({ facts }: { facts: readonly (Fact | false | null | undefined)[] }) {
  return (
    <dl class="facts">
      {facts.map(
        (fact, at) =>
          fact && (
            <Fragment key={at}>
              <dt>{safeIfText(fact[0])}</dt>
              <dd>{safeIfText(fact[1])}</dd>
            </Fragment>
          ),
      )}
    </dl>
  );
}

export function Code({ label, text }: { label: string; text: string }) {
  return (
    <pre class="json wrap" role="group" aria-label={label} tabIndex={0}>
      {safeBlock(text)}
    </pre>
  );
}

/** Only decorates. Put the number next to it. */
export function Meter({ share, kind }: { share: number; kind?: "lag" | "store" | "use" | "bad" }) {
  return (
    <span class={classes("meter", kind)} aria-hidden="true">
      <i style={{ width: `${clamp(share, 0, 1) * 100}%` }} />
    </span>
  );
}
