// Converts between a rule and the fields of its form.

import type { Api } from "../../kit";

type Definition = Partial<Api["RuleDefinition"]>;
export type Draft = ReturnType<typeof draftOf>;

export function draftOf(rule: Definition) {
  return {
    name: rule.name ?? "",
    metric: rule.metric ?? "behind_seconds",
    subject: rule.subject ?? "",
    except: rule.except?.join(", ") ?? "",
    side: rule.below == null ? "above" : "below",
    threshold: rule.below ?? rule.above ?? "",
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

function definitionOf({ side, threshold, ...draft }: Draft): Definition {
  return {
    ...draft,
    subject: draft.subject.trim() || "*",
    except: draft.except
      .split(",")
      .map((pattern) => pattern.trim())
      .filter(Boolean),
    [side]: threshold.trim(),
    for: draft.for.trim() || "0s",
  };
}
