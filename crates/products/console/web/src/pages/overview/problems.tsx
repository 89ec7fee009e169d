// The worst alerts, grouped by cause. Each links to the page that shows its cause.

import { useRef } from "preact/hooks";
import {
  SEVERITIES,
  Severity,
  Sparkline,
  format,
  now,
  safe,
  useKey,
  useSparklines,
  withQuery,
  type Api,
} from "../../kit";
import { Remedy, alertKey, causeHref, moment } from "../alerts/words";

type Alert = Api["OverviewProblem"];

export function Problems({ problems, total }: { problems: Alert[]; total: number }) {
  const list = useRef<HTMLOListElement>(null);
  const move = (step: number) => {
    const links = [...(list.current?.querySelectorAll<HTMLElement>("p > a") ?? [])];
    links[Math.max(0, links.findIndex((link) => link === document.activeElement) + step)]?.focus();
  };
  useKey("j", "next problem", () => move(1));
  useKey("k", "previous", () => move(-1));
  return (
    <ol class="problems" aria-label="Problems, worst first" ref={list}>
      {problems.map((alert) => (
        <Problem key={alertKey(alert)} alert={alert} />
      ))}
      {total > problems.length && (
        <li class="more-problems">
          <a class="link" href="/alerts">
            {format.count(total - problems.length)} more
          </a>
        </li>
      )}
    </ol>
  );
}

function Problem({ alert }: { alert: Alert }) {
  const values = useSparklines(alert.metric, [alert.subject]).get(alert.subject);
  return (
    <li class={`problem ${SEVERITIES[alert.severity].level}`}>
      <Severity of={alert.severity} />
      <p>
        <a href={causeHref(alert)}>{safe(alert.summary)}</a> <Remedy text={alert.remedy} />
        {alert.effect_count > 0 && <span class="effects dim">{effectsOf(alert)}</span>}
      </p>
      <a
        class={`num ${alert.deadline_ms == null ? "since" : "due"}`}
        href={withQuery("/alerts", { alert: alertKey(alert) })}
      >
        {urgency(alert)}
      </a>
      <span class="num dim">since {moment(alert.since_ms)}</span>
      <Sparkline values={values} colour={alert.kind === "group" ? "lag" : alert.kind === "node" ? "store" : "bad"} />
    </li>
  );
}

function effectsOf({ effects, effect_count }: Alert): string {
  const more = effect_count > effects.length ? ` And ${format.count(effect_count - effects.length)} more.` : "";
  return `${format.plural(effect_count, "effect")}: ${effects.map((summary) => safe(summary)).join(" ")}${more}`;
}

function urgency({ deadline_ms, state }: Alert): string {
  if (deadline_ms == null) return state;
  return deadline_ms <= now.value ? "now" : `at ≈ ${moment(deadline_ms)}`;
}
