// The resources of the node over time.

import { Lanes, Section, format, type Api, type Lane } from "../../kit";

const DISK: Lane = {
  name: "Fullest disk",
  format: format.percent,
  plots: [{ metric: "max_disk_used", colour: "store" }],
};
const PROCESS: Lane[] = [
  { name: "Memory", format: format.bytes, plots: [{ metric: "memory_bytes", colour: "mute" }] },
  { name: "CPU", format: format.percent, plots: [{ metric: "cpu_cores", colour: "mute" }] },
  { name: "Connections", format: format.count, plots: [{ metric: "connections", colour: "mute" }] },
  {
    name: "Descriptors",
    limit: { at: 1, text: "limit" },
    format: format.percent,
    plots: [{ metric: "descriptors_used", colour: "mute" }],
  },
];

export function Health({ health }: { health: Api["NodeHealth"] | null }) {
  const note = health
    ? `up for ${format.duration(health.uptime_seconds)}`
    : "memory, CPU and connections are not known here";
  return (
    <Section title="Health" note={note}>
      <Lanes label="Health over time" lanes={health ? [DISK, ...PROCESS] : [DISK]} />
    </Section>
  );
}
