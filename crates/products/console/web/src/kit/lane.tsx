// One chart among the lanes. A line is the mean, and the band around it spans minimum and maximum.
import type { Api } from "../api/types";
import { bandPath, highest, linePath, roundUp, type Scale, type Values } from "../core/chart";
import * as format from "../core/format";
import { safe } from "../core/text";
import type { Colour } from "./sparkline";

export interface Plot {
  metric: Api["Metric"];
  subject?: string;
  colour: Colour;
  label?: string;
}

export interface Lane {
  name: string;
  format: (value: number) => string;
  plots: readonly Plot[];
  /** In pixels. */
  height?: number;
  limit?: { at: number; text: string } | null;
  /** Continues the first plot as a dashed line. */
  forecast?: { at_ms: number; value: number } | null;
}

export interface Axis {
  from: number;
  to: number;
  /** Later than `to` if there is a forecast. */
  end: number;
  width: number;
  isLive: boolean;
  ticks: number[];
  x: Scale;
}

type Curve = Plot & { from: number; step: number; mean: Values; min: Values; max: Values };

interface LaneProps {
  lane: Lane;
  curves: Curve[];
  axis: Axis;
  hair: number | undefined;
  isLoaded: boolean;
}

const HEIGHT = 64;
const TOP = 10;
const FOOT = 5;
/** Between the labels of the vertical axis and the plot. */
const SCALE_GAP = 6;
/** A limit that is this many times above the data would flatten it, and isn't drawn. */
const LIMIT_REACH = 10;

const UNITS = new Map<Lane["format"], number[]>([
  [format.bytes, [2 ** 10, 2 ** 20, 2 ** 30, 2 ** 40]],
  [format.duration, [60, 3600, 86_400]],
]);

/** The newest points may still wait for their samples. */
const latest = (curve?: Curve) => curve?.mean.slice(-3).findLast((value) => value !== null);

export function LaneRow(props: LaneProps) {
  const { lane, curves, axis, hair } = props;
  function reading(curve?: Curve) {
    const value = hair === undefined ? latest(curve) : curve?.mean[Math.floor((hair - curve.from) / curve.step)];
    return value == null ? "–" : lane.format(value);
  }
  const others = curves.slice(1).map((curve) => `${safe(curve.label ?? "")} ${reading(curve)}`);
  const when = hair === undefined && axis.isLive ? "now" : format.time(hair ?? axis.to);
  return (
    <div class="lane">
      <div class="lane-name">
        {safe(lane.name)}
        <small>
          {curves.map(
            ({ label, colour }) =>
              label && (
                <span key={label} class="key" style={{ "--c": `var(--${colour})` }}>
                  {safe(label)}
                </span>
              ),
          )}
        </small>
      </div>
      <div class="lane-plot">
        <Drawing {...props} />
      </div>
      <div class="lane-val">
        {reading(curves[0])}
        {(others.length > 0 ? others : [when]).map((text, at) => (
          <small key={at}>{text}</small>
        ))}
      </div>
    </div>
  );
}

/** The part of the forecast that fits on the axis. */
function forecastOf({ lane: { forecast }, curves, axis }: LaneProps) {
  const start = latest(curves[0]);
  if (!forecast || start == null || !axis.isLive || forecast.at_ms <= axis.to) return undefined;
  const at = Math.min(forecast.at_ms, axis.end);
  return { start, at, value: start + ((forecast.value - start) * (at - axis.to)) / (forecast.at_ms - axis.to) };
}

function Drawing(props: LaneProps) {
  const { lane, curves, axis, hair, isLoaded } = props;
  const forecast = forecastOf(props);
  const peak = highest(curves.flatMap((curve) => curve.max));
  const limit = lane.limit && lane.limit.at <= peak * LIMIT_REACH ? lane.limit : undefined;
  const top = roundUp(Math.max(peak, limit?.at ?? 0, forecast?.value ?? 0), UNITS.get(lane.format));
  const height = lane.height ?? HEIGHT;
  const y = (value: number) => height - FOOT - (value / top) * (height - FOOT - TOP);
  const upright = (ms: number) => `M${axis.x(ms).toFixed(1)} 0v${height}`;
  const hasSamples = curves.some((curve) => curve.mean.some((value) => value !== null));
  // A count has no halves, and a low lane has no room for a third label.
  const hasMiddle = height >= HEIGHT && (lane.format !== format.count || top % 2 === 0);
  const levels = hasSamples ? [0, ...(hasMiddle ? [top / 2] : []), top] : [];
  return (
    <svg
      height={height}
      role="img"
      aria-label={`${safe(lane.name)}: ${hasSamples ? `at most ${lane.format(peak)}` : "no samples"}`}
    >
      <path class="grid" d={axis.ticks.map(upright).join("")} />
      <path class="grid level" d={levels.map((value) => `M0 ${y(value)}h${axis.width}`).join("")} />
      {curves
        .map((curve, key) => {
          const x = (at: number) => axis.x(Math.min(axis.to, curve.from + (at + 0.5) * curve.step));
          return (
            <g key={key}>
              {key === 0 && (
                <path
                  class="area faint"
                  style={{ fill: `var(--${curve.colour})` }}
                  d={bandPath([], curve.mean, x, y)}
                />
              )}
              <path class="area" style={{ fill: `var(--${curve.colour})` }} d={bandPath(curve.min, curve.max, x, y)} />
              <path class={`plot ${curve.colour}`} d={linePath(curve.mean, x, y)} />
            </g>
          );
        })
        .reverse()}
      {forecast && (
        <path
          class={`plot guess ${curves[0]?.colour}`}
          d={`M${axis.x(axis.to)} ${y(forecast.start)}L${axis.x(forecast.at)} ${y(forecast.value)}`}
        />
      )}
      {limit && (
        <>
          <path class="limit" d={`M0 ${y(limit.at)}h${axis.width}`} />
          <text class="limit-text" x={axis.width / 2} y={y(limit.at) + 4} text-anchor="middle">
            {limit.text}
          </text>
        </>
      )}
      {axis.end > axis.to && <path class="now" d={upright(axis.to)} />}
      {hair !== undefined && <path class="now" d={upright(hair)} />}
      {levels.map((value) => (
        <text key={value} x={-SCALE_GAP} y={y(value) + (value ? 4 : 2)} text-anchor="end">
          {value ? lane.format(value) : "0"}
        </text>
      ))}
      {!hasSamples && isLoaded && (
        <text x={2} y={TOP + 4}>
          No samples in this range
        </text>
      )}
    </svg>
  );
}
