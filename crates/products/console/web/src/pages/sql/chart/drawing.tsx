// Draws series as lines or bars. The pointer and the arrow keys pick a value of x, and show its exact values.
import { useMemo, useState } from "preact/hooks";
import { linePath, type Scale } from "../../../core/chart";
import { clamp, format, safe, useSize } from "../../../kit";
import { numberTicks, timeTicks, valueTicks, type Tick } from "./axes";
import { isTime, type Plan, type Shape } from "./plan";
import { labelOf, numberOf, type ChartData } from "./series";

interface Props {
  data: ChartData;
  plan: Plan;
  shape: Shape;
}

const TOP = 10;
const FOOT = 24;
const CHARACTER_PX = 6.6;
/** Between two labels, and between a label and the plot. */
const GAP_PX = 8;
const X_TICK_PX = 110;
const Y_TICK_PX = 56;
const BAR_PX_MAX = 72;
/** The share of a slot that its bars fill. */
const BAR_SHARE = 0.8;
/** A line has dots if its points are this far apart. */
const DOT_PX = 16;
const LABEL_MAX = 20;
const KEY_STEPS: Record<string, number> = { ArrowLeft: -1, ArrowRight: 1, Home: -Infinity, End: Infinity };

export const colourOf = (at: number) => ({ "--c": `var(--series-${at + 1})` });

function layOut({ data, plan, shape }: Props, width: number, height: number) {
  const values = data.series.flatMap(({ cells }) => [...cells.values()].flatMap((cell) => numberOf(cell) ?? []));
  const levels = valueTicks(values, (height - TOP - FOOT) / Y_TICK_PX, shape === "bar");
  const left = Math.max(...levels.map(({ label }) => label.length)) * CHARACTER_PX + GAP_PX;
  const positions = data.slots.map(({ position }) => position);
  const [from = 0, to = 0] = [positions[0], positions.at(-1)];
  const gaps = positions.slice(1).map((position, at) => position - (positions[at] ?? 0));
  const gap = gaps.reduce((least, gap) => (gap > 0 ? Math.min(least, gap) : least), to - from);
  // Each slot has the same room, so the outer ones need half of it as a margin.
  const room = Math.max(1, width - left);
  const slotPx = to > from ? room / (1 + (to - from) / gap) : room;
  const margin = Math.max(shape === "bar" || data.hasCategories ? slotPx / 2 : 0, GAP_PX);
  const x = scale([from, to], [left + margin, width - margin]);
  const y = scale([levels[0]?.position ?? 0, levels.at(-1)?.position ?? 1], [height - FOOT, TOP]);
  const categories = () =>
    data.slots.map(({ cell, position }) => ({ position, label: safe(labelOf(cell), LABEL_MAX) }));
  const round = () =>
    isTime(plan.x) ? timeTicks(from, to, room / X_TICK_PX, gap) : numberTicks(positions, room / X_TICK_PX);
  const ticks = data.hasCategories || from === to ? [] : round();
  return { left, x, y, slotPx, levels, ticks: spaced(ticks.length > 0 ? ticks : categories(), x, width) };
}

type Layout = ReturnType<typeof layOut>;

/** Halves keep the span of two huge values finite. */
const scale =
  ([low, high]: [number, number], [start, end]: [number, number]): Scale =>
  (value) =>
    start + (high > low ? (value / 2 - low / 2) / (high / 2 - low / 2) : 0.5) * (end - start);

/** Moves labels inside the chart, and drops those that would touch the one before. */
function spaced(ticks: Tick[], x: Scale, width: number) {
  let end = -Infinity;
  return ticks.flatMap(({ position, label }) => {
    const half = (label.length * CHARACTER_PX) / 2;
    const centre = clamp(x(position), half, width - half);
    if (centre - half < end + GAP_PX) return [];
    end = centre + half;
    return { position, label, centre };
  });
}

function Marks({ data: { series, slots }, shape, layout: { x, y, slotPx } }: Props & { layout: Layout }) {
  const barPx = Math.min(BAR_PX_MAX, (slotPx * BAR_SHARE) / series.length);
  return series.map(({ cells }, at) => {
    const own = slots.filter(({ cell }) => cells.has(cell));
    const values = own.map(({ cell }) => numberOf(cells.get(cell)));
    const xAt = (index: number) => x(own[index]?.position ?? 0);
    const each = (draw: (x: number, y: number) => string) =>
      values.map((value, index) => (value === null ? "" : draw(xAt(index), y(value)))).join("");
    const shift = (at - series.length / 2) * barPx;
    const bar = (x: number, top: number) =>
      `M${(x + shift).toFixed(1)} ${y(0).toFixed(1)}V${top.toFixed(1)}h${Math.max(1, barPx).toFixed(1)}V${y(0).toFixed(1)}z`;
    return (
      <g key={at} style={colourOf(at)}>
        <path class={shape === "bar" ? "bars" : "plot"} d={shape === "bar" ? each(bar) : linePath(values, xAt, y)} />
        {shape === "line" && slotPx >= DOT_PX && <path class="plot dots" d={each((x, y) => `M${x} ${y}h0`)} />}
      </g>
    );
  });
}

export function Drawing(props: Props) {
  const { data, plan, shape } = props;
  const { ref, width, height } = useSize();
  const layout = useMemo(() => layOut(props, width, height), [data, width, height]);
  const marks = useMemo(() => <Marks {...props} layout={layout} />, [layout]);
  const [picked, setPicked] = useState<number>();
  const slot = picked === undefined ? undefined : data.slots[picked];
  const { left, x, y, levels, ticks } = layout;

  function point(event: PointerEvent) {
    const at = event.clientX - (ref.current?.getBoundingClientRect().left ?? 0);
    const distances = data.slots.map(({ position }) => Math.abs(x(position) - at));
    setPicked(distances.indexOf(Math.min(...distances)));
  }
  function step(event: KeyboardEvent) {
    const by = KEY_STEPS[event.key];
    if (!by) return;
    event.preventDefault();
    setPicked(clamp((picked ?? (by > 0 ? -1 : data.slots.length)) + by, 0, data.slots.length - 1));
  }
  const leave = () => setPicked(undefined);
  const title = safe(`${plan.ys.map(({ name }) => name).join(", ")} by ${plan.x.name}`);
  return (
    <div
      ref={ref}
      class="chart-plot"
      role="group"
      aria-label="Chart. The arrow keys move through its values."
      tabIndex={0}
      onPointerMove={point}
      onPointerDown={point}
      onPointerLeave={(event) => event.pointerType !== "touch" && leave()}
      onKeyDown={step}
      onBlur={leave}
    >
      <svg role="img" aria-label={`${title}: a ${shape} chart of ${format.plural(data.slots.length, "value")}`}>
        {levels.map(({ position, label }) => (
          <g key={position}>
            <path class={position === 0 ? "now" : "grid"} d={`M${left} ${y(position)}H${width}`} />
            <text x={left - GAP_PX} y={y(position) + 4} text-anchor="end">
              {label}
            </text>
          </g>
        ))}
        {ticks.map(({ position, label, centre }) => (
          <g key={position}>
            <path class="now" d={`M${x(position)} ${height - FOOT}v4`} />
            <text x={centre} y={height - 7} text-anchor="middle">
              {label}
            </text>
          </g>
        ))}
        {marks}
        {slot && <path class="now" d={`M${x(slot.position)} ${TOP}V${height - FOOT}`} />}
      </svg>
      <div role="status">{slot && <Reading data={data} cell={slot.cell} at={x(slot.position)} width={width} />}</div>
    </div>
  );
}

function Reading({ data, cell, at, width }: { data: ChartData; cell: string | null; at: number; width: number }) {
  const side = at > width / 2 ? { right: `${width - at + GAP_PX}px` } : { left: `${at + GAP_PX}px` };
  return (
    <div class="chart-reading" style={side}>
      <b>{safe(labelOf(cell), 80)}</b>
      {data.series.map(
        ({ name, cells }, index) =>
          cells.has(cell) && (
            <p key={index}>
              <span class="chart-key clip" style={colourOf(index)}>
                {safe(name, 80)}
              </span>{" "}
              <b>{safe(cells.get(cell) ?? "NULL")}</b>
            </p>
          ),
      )}
    </div>
  );
}
