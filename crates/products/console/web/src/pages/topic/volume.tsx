// Records over time. Dragging selects a range; the fields From and To do the same by keyboard.

import { useEffect, useState } from "preact/hooks";
import { Button, clamp, format, param, setParams, useGet, type Api } from "../../kit";
import { isLive, volumeUrl } from "./query";

const REFRESH_MS = 10_000;

export function Volume({ topic, matches }: { topic: string; matches: number[] | null }) {
  const { data, error, reload } = useGet<Api["TopicVolume"]>(volumeUrl(topic));
  useEffect(() => {
    if (!isLive()) return;
    const timer = setInterval(reload, REFRESH_MS);
    return () => clearInterval(timer);
  }, [isLive(), volumeUrl(topic)]);
  return (
    <div class="record-volume small dim" aria-busy={!data && !error}>
      {data && data.counts.length > 0 && <Chart volume={data} matches={matches} />}
      {error && `The volume is not known: ${error.what}`}
      {(param("from") || param("to")) && (
        <Button small onClick={() => setParams({ from: null, to: null })}>
          All time
        </Button>
      )}
    </div>
  );
}

function Chart({
  volume: { from_ms, step_ms, counts },
  matches,
}: {
  volume: Api["TopicVolume"];
  matches: number[] | null;
}) {
  const [drag, setDrag] = useState<[number, number] | null>(null);
  const timeOf = (bucket: number) => from_ms + bucket * step_ms;
  const bucketOf = (event: PointerEvent & { currentTarget: Element }) => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    return clamp(Math.floor(((event.clientX - left) / width) * counts.length), 0, counts.length - 1);
  };
  const [first, end] = drag ? [Math.min(...drag), Math.max(...drag) + 1] : [0, counts.length];
  const percent = (buckets: number) => `${(100 * buckets) / counts.length}%`;
  const select = () => {
    if (drag) setParams({ from: String(timeOf(first)), to: String(timeOf(end)), offset: null, live: null, m: null });
    setDrag(null);
  };
  const matchesIn = (bucket: number) =>
    matches?.filter((at) => at >= timeOf(bucket) && at < timeOf(bucket + 1)).length ?? 0;
  return (
    <>
      <div
        class="plots"
        onPointerDown={(event) => {
          if (event.button !== 0) return;
          event.currentTarget.setPointerCapture(event.pointerId);
          setDrag([bucketOf(event), bucketOf(event)]);
        }}
        onPointerMove={(event) => drag && setDrag([drag[0], bucketOf(event)])}
        onPointerUp={select}
        onPointerCancel={() => setDrag(null)}
      >
        <Bars name="Records" counts={counts} stepMs={step_ms} />
        {matches && (
          <Bars name="Listed matches" counts={counts.map((_, bucket) => matchesIn(bucket))} stepMs={step_ms} />
        )}
        {drag && <i style={{ left: percent(first), width: percent(end - first) }} />}
      </div>
      <p class="ends">
        <span>{format.dateTime(timeOf(first))}</span>
        <span class="not-narrow">Drag to select a time range</span>
        <span>{format.dateTime(timeOf(end))}</span>
      </p>
    </>
  );
}

function Bars({ name, counts, stepMs }: { name: string; counts: number[]; stepMs: number }) {
  const most = Math.max(...counts);
  // The minimum height keeps a single record visible beside a burst.
  const bars = counts.map((count, at) => (count ? `M${at} 1v${-Math.max(0.06, count / most)}h.85V1z` : ""));
  return (
    <>
      <p>
        {name} per {format.duration(stepMs / 1000)}. The tallest bar is about {format.count(most)}.
      </p>
      <svg viewBox={`0 0 ${counts.length} 1`} preserveAspectRatio="none" aria-hidden="true">
        <path d={bars.join("")} />
      </svg>
    </>
  );
}
