// How the severity of an alert looks, on every page.
import type { Api } from "../api/types";
import { Status } from "./parts";

export const SEVERITIES = {
  critical: { level: "bad", word: "Critical", tone: "strong failed" },
  warning: { level: "warn", word: "Warning", tone: "strong warned" },
  info: { level: "wait", word: "Info", tone: "strong" },
} as const;

export function Severity({ of }: { of: Api["Severity"] }) {
  return <Status level={SEVERITIES[of].level}>{SEVERITIES[of].word}</Status>;
}

/** The level of a row whose worst alert has this severity. */
export const severityLevel = (severity: Api["Severity"] | null) => severity && SEVERITIES[severity].level;
/** The classes of the figure that caused the alert. */
export const severityTone = (severity: Api["Severity"] | null) => (severity ? SEVERITIES[severity].tone : undefined);
