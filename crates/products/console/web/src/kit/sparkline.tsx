// Small charts for table cells. They start at zero and have no axes.
import { useLive } from "../api/hooks";
import type { Api } from "../api/types";
import { highest, linePath, type Values } from "../core/chart";
import { withQuery } from "../core/url";
import { rangeQuery } from "./range";

const NAME_MAX = 256;

export type Colour = "in" | "out" | "lag" | "bad" | "store" | "mute";

export function Sparkline({ values, colour = "mute" }: { values?: Values | null; colour?: Colour }) {
  const points = values ?? [];
  const top = highest(points) || 1;
  const x = (at: number) => (at / Math.max(1, points.length - 1)) * 84;
  const y = (value: number) => 17 - (value / top) * 16;
  return (
    <svg class={`spark ${colour}`} viewBox="0 0 84 18" preserveAspectRatio="none" aria-hidden="true">
      <path vector-effect="non-scaling-stroke" d={linePath(points, x, y)} />
    </svg>
  );
}

export function useSparklines(metric: Api["Metric"], subjects: readonly string[]): Map<string, Values> {
  // One odd name, such as a group's, must not break the URL for all others.
  const plain = subjects.filter((subject) => !subject.includes(",") && encodeURIComponent(subject).length < NAME_MAX);
  const url = withQuery("/api/series", {
    m: metric,
    subjects: plain.toSorted().join(),
    points: 60,
    ...rangeQuery(),
  });
  const { data } = useLive<Api["SeriesTable"]>(plain.length > 0 ? url : null, { keep: true });
  return new Map(data?.series.map(({ subject, mean }) => [subject, mean]));
}
