// The charts of a page. They share one time axis and one crosshair.
import { useState } from "preact/hooks";
import { useLiveAll } from "../api/hooks";
import { now } from "../api/live";
import type { Api } from "../api/types";
import { tickLabel, timeTicks } from "../core/chart";
import * as format from "../core/format";
import { clamp } from "../core/rows";
import { withQuery } from "../core/url";
import { LaneRow, type Axis, type Lane, type Plot } from "./lane";
import { absoluteRange, rangeQuery } from "./range";
import { useSize } from "./size";
import { ErrorNote } from "./states";

const POINTS = 360;
const TICK_PX = 84;
const LABEL_MARGIN_PX = 26;
/** A forecast extends the axis by at most this share. */
const FUTURE_SHARE = 0.5;
const KEY_STEPS: Record<string, number> = { ArrowLeft: -0.01, ArrowRight: 0.01, Home: -1, End: 1 };

/** Watches one URL per subject. */
function useSeries(plots: Plot[], subject: string | undefined) {
  const subjectOf = (plot: Plot) => plot.subject ?? subject;
  const subjects = [...new Set(plots.map(subjectOf))];
  const tables = useLiveAll<Api["SeriesTable"]>(
    subjects.map((subject) => {
      const metrics = plots.filter((plot) => subjectOf(plot) === subject).map((plot) => plot.metric);
      return withQuery("/api/series", { m: metrics.join(), subject, points: POINTS, ...rangeQuery() });
    }),
  );
  function curveOf(plot: Plot) {
    const table = tables[subjects.indexOf(subjectOf(plot))]?.data;
    const { mean = [], min = [], max = [] } = table?.series.find(({ metric }) => metric === plot.metric) ?? {};
    return { ...plot, mean, min, max, from: table?.from_ms ?? 0, step: table?.step_ms ?? 1 };
  }
  const starts = tables.flatMap(({ data }) => data?.from_ms ?? []);
  return {
    curveOf,
    start: starts.length > 0 ? Math.min(...starts) : absoluteRange().from,
    error: tables.find(({ error }) => error)?.error,
    isLoaded: tables.every(({ data }) => data),
  };
}

function axisOf(lanes: readonly Lane[], from: number, width: number): Axis {
  const { to } = absoluteRange();
  const isLive = to >= now.value;
  const foreseen = isLive ? Math.max(...lanes.map((lane) => lane.forecast?.at_ms ?? to)) : to;
  const end = clamp(foreseen, to, to + (to - from) * FUTURE_SHARE);
  return {
    from,
    to,
    end,
    width,
    isLive,
    ticks: timeTicks(from, end, width / TICK_PX),
    x: (ms) => Math.max(0, ((ms - from) / (end - from)) * width),
  };
}

export function Lanes({ label, lanes, subject }: { label: string; lanes: readonly Lane[]; subject?: string }) {
  const { curveOf, start, error, isLoaded } = useSeries(
    lanes.flatMap((lane) => lane.plots),
    subject,
  );
  const { ref, width } = useSize();
  const [share, setShare] = useState<number>();
  const axis = axisOf(lanes, start, width);
  const hair = share === undefined ? undefined : axis.from + share * (axis.end - axis.from);

  function point(event: PointerEvent) {
    const at = (event.clientX - (ref.current?.getBoundingClientRect().left ?? 0)) / width;
    setShare(at >= 0 && at <= 1 ? at : undefined);
  }
  function step(event: KeyboardEvent) {
    const by = KEY_STEPS[event.key];
    if (!by) return;
    event.preventDefault();
    setShare(clamp((share ?? 1) + by, 0, 1));
  }
  const leave = () => setShare(undefined);

  return (
    <div
      class="lanes"
      role="group"
      aria-label={`${label}. The arrow keys move through time.`}
      tabIndex={0}
      onPointerMove={point}
      onKeyDown={step}
      onPointerLeave={leave}
      onBlur={leave}
    >
      <ErrorNote error={error} />
      {lanes.map((lane) => (
        <LaneRow
          key={lane.name}
          lane={lane}
          curves={lane.plots.map(curveOf)}
          axis={axis}
          hair={hair}
          isLoaded={isLoaded}
        />
      ))}
      <div class="lane axis">
        <div />
        <div class="lane-plot" ref={ref}>
          <svg height={20} aria-hidden="true">
            {axis.ticks.map((ms) => (
              <text
                key={ms}
                x={clamp(axis.x(ms), LABEL_MARGIN_PX, width - LABEL_MARGIN_PX)}
                y={14}
                text-anchor="middle"
              >
                {tickLabel(ms, axis.ticks)}
              </text>
            ))}
          </svg>
        </div>
        <div class="lane-val">{format.time(hair ?? axis.to)}</div>
      </div>
    </div>
  );
}
