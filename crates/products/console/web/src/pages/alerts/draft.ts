// Converts between a rule and the fields of its form.

import type { Api } from "../../kit";

type Definition = Partial<Api["RuleDefinition"]>;
export type Draft = ReturnType<typeof draftOf>;

/** The metric of rules that follow the records of one topic. */
export const RECORDS = "new_records";

export function draftOf(rule: Definition) {
  return {
    name: rule.name ?? "",
    metric: rule.metric ?? (rule.topic ? RECORDS : "behind_seconds"),
    subject: rule.topic ?? rule.subject ?? "",
    except: rule.except?.join(", ") ?? "",
    side: rule.below == null ? "above" : "below",
    threshold: rule.below ?? rule.above ?? (rule.topic ? "0" : ""),
    for: rule.for ?? "",
    severity: rule.severity ?? "warning",
    summary: rule.summary ?? "",
    remedy: rule.remedy ?? "",
  };
}

/** Has only the keys that differ, so that the others keep following the defaults and the rules file. */
export function changeOf(draft: Draft, rule: Definition): Definition {
  const before: Record<string, unknown> = { ...definitionOf(draftOf(rule)), name: null, metric: rule.metric };
  const differs = ([key, value]: [string, unknown]) => JSON.stringify(value) !== JSON.stringify(before[key]);
  return Object.fromEntries(Object.entries(definitionOf(draft)).filter(differs));
}

function definitionOf({ side, threshold, subject, ...draft }: Draft): Definition {
  return {
    ...draft,
    ...(draft.metric === RECORDS ? { topic: subject.trim() } : { subject: subject.trim() || "*" }),
    except: draft.except
      .split(",")
      .map((pattern) => pattern.trim())
      .filter(Boolean),
    [side]: threshold.trim(),
    for: draft.for.trim() || "0s",
  };
}
