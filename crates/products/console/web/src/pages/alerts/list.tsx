// A table of active or resolved alerts, and the details of one.

import {
  Button,
  Details,
  Facts,
  SEVERITIES,
  Section,
  Severity,
  Status,
  Table,
  WithDetails,
  format,
  hrefWith,
  lacksRole,
  now,
  param,
  safe,
  setParams,
  withQuery,
  type Column,
} from "../../kit";
import { SilenceForm } from "./silences";
import { Remedy, alertKey, causeHref, moment, type Alert } from "./words";

const COLUMNS: Column<Alert>[] = [
  { id: "summary", title: "Problem", cell: (alert) => alert.summary },
  { id: "severity", title: "Severity", width: 110, cell: (alert) => <Severity of={alert.severity} /> },
  { id: "state", title: "State", width: 84, wide: true, cell: state },
  { id: "since", title: "Since", width: 132, wide: true, numeric: true, cell: (alert) => moment(alert.since_ms) },
];
/** These give way to the details. */
const FURTHER_COLUMNS: Column<Alert>[] = [
  { id: "for", title: "For", width: 90, wide: true, numeric: true, cell: duration },
  { id: "notified", title: "Notified", width: 220, wide: true, cell: notified },
];

export function AlertList({ alerts, resolved }: { alerts: Alert[]; resolved?: boolean }) {
  const open = alerts.find((alert) => alertKey(alert) === param("alert"));
  return (
    <WithDetails details={open && <AlertDetails alert={open} />}>
      <Table
        fill
        label={resolved ? "Resolved alerts, newest first" : "Alerts, worst first"}
        rows={alerts}
        rowKey={alertKey}
        columns={open ? COLUMNS : [...COLUMNS, ...FURTHER_COLUMNS]}
        selected={param("alert")}
        href={(alert) => hrefWith({ alert: alertKey(alert), action: null })}
        level={(alert) => (state(alert) === "firing" ? SEVERITIES[alert.severity].level : undefined)}
      />
    </WithDetails>
  );
}

function AlertDetails({ alert }: { alert: Alert }) {
  const times = [
    ["Began", alert.since_ms],
    ["Fired", alert.fired_ms],
    ["Resolved", alert.resolved_ms],
    ["Deadline", alert.deadline_ms],
    ["Silenced until", alert.silenced_until_ms],
  ] as const;
  const silence = alert.state !== "resolved" && (
    <Button blocked={lacksRole("operator")} small shortcut="m" onClick={() => setParams({ action: "silence" })}>
      Silence
    </Button>
  );
  return (
    <Details title={alert.rule} actions={silence} onClose={() => setParams({ alert: null })}>
      <p class="alert-text">{safe(alert.summary)}</p>
      <Facts
        facts={[
          ["State", state(alert)],
          [
            "Subject",
            <a class="link" href={causeHref(alert)}>
              {alert.kind} {safe(alert.subject)}
            </a>,
          ],
          [
            "Rule",
            <a class="link" href={withQuery("/alerts", { view: "rules", rule: alert.rule })}>
              {alert.rule}
            </a>,
          ],
          ...times.flatMap(([name, ms]): [string, string][] => (ms == null ? [] : [[name, format.dateTime(ms)]])),
          ...Object.entries(alert.labels),
        ]}
      />
      {alert.remedy && (
        <Section title="What to do">
          <p class="alert-text">
            <Remedy text={alert.remedy} />
          </p>
        </Section>
      )}
      <Section title="Notified">
        <Receipts alert={alert} />
      </Section>
      {param("action") === "silence" && <SilenceForm alert={alert} onClose={() => setParams({ action: null })} />}
    </Details>
  );
}

function Receipts({ alert }: { alert: Alert }) {
  if (alert.notified.length === 0) return <p class="soft">Nobody. Pending and silenced alerts aren't sent.</p>;
  return (
    <ul>
      {alert.notified.map(({ receiver, state, at_ms, error }) => (
        <li key={receiver} class="alert-text">
          <Status level={error ? "bad" : "ok"}>{receiver}</Status>{" "}
          <span class="soft">
            {error ? `failed at ${moment(at_ms)}: ${safe(error)}` : `got “${state}” at ${moment(at_ms)}`}
          </span>
        </li>
      ))}
    </ul>
  );
}

function state(alert: Alert): string {
  return alert.silenced_until_ms != null && alert.state !== "resolved" ? "silenced" : alert.state;
}

function duration(alert: Alert): string {
  return format.duration(Math.max(0, (alert.resolved_ms ?? now.value) - alert.since_ms) / 1000);
}

function notified(alert: Alert) {
  if (alert.notified.some(({ error }) => error)) return <Status level="bad">delivery failed</Status>;
  return alert.notified.map(({ receiver }) => receiver).join(", ") || "nobody";
}
