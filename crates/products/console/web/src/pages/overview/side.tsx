// Pipelines, the busiest topics and the nodes, in brief.

import type { ComponentChildren } from "preact";
import {
  ErrorNote,
  Meter,
  SEVERITIES,
  Section,
  Sparkline,
  Status,
  format,
  path,
  safe,
  subjectHref,
  useLive,
  useSparklines,
  type Api,
} from "../../kit";

const PIPELINES_SHOWN = 6;
const HEALTH = { healthy: "ok", paused: "wait", attention: "warn", failing: "bad" } as const;

interface Props {
  cluster: Api["OverviewCluster"];
}

export function Side({ cluster }: Props) {
  return (
    <div class="side">
      <Pipelines />
      {cluster.topics > 0 && <Topics cluster={cluster} />}
      <Nodes cluster={cluster} />
    </div>
  );
}

function Pipelines() {
  const { data, error } = useLive<Api["PipelineList"]>("/api/pipelines");
  const pipelines = data?.pipelines ?? [];
  return (
    <Section
      title="Pipelines"
      actions={
        pipelines.length > 0 && (
          <a class="link" href="/pipelines">
            All {format.count(pipelines.length)}
          </a>
        )
      }
    >
      <ErrorNote error={error} />
      {data?.pipelines.length === 0 && (
        <p class="soft">
          None yet. Start one with{" "}
          <a class="link" href="/sql">
            SQL
          </a>{" "}
          or a{" "}
          <a class="link" href="/connectors">
            connector
          </a>
          .
        </p>
      )}
      <Brief heads={["Pipeline", "In", "Behind"]}>
        {pipelines.slice(0, PIPELINES_SHOWN).map(({ name, health, in_rate, behind_seconds }) => (
          <tr key={name}>
            <td class="grow">
              <a href={path`/pipelines/${name}`}>
                <Status level={HEALTH[health]}>{safe(name)}</Status>
                <span class="sr">, {health}</span>
              </a>
            </td>
            <td class="num">{format.rate(in_rate)}</td>
            <td class="num">{format.duration(behind_seconds)}</td>
          </tr>
        ))}
      </Brief>
    </Section>
  );
}

function Topics({ cluster }: Props) {
  const lines = useSparklines(
    "records_in",
    cluster.busiest.map(({ name }) => name),
  );
  return (
    <Section
      title="Busiest topics"
      actions={
        <a class="link" href="/topics">
          All {format.count(cluster.topics)}
        </a>
      }
    >
      <Brief heads={["Topic", "Trend", "In"]}>
        {cluster.busiest.map(({ name, in_rate }) => (
          <tr key={name}>
            <td class="grow">
              <a href={subjectHref("topic", name)}>{safe(name)}</a>
            </td>
            <td class="fit">
              <Sparkline values={lines.get(name)} colour="in" />
            </td>
            <td class="num">{format.rate(in_rate)}</td>
          </tr>
        ))}
      </Brief>
    </Section>
  );
}

function Nodes({ cluster }: Props) {
  return (
    <Section
      title="Nodes"
      actions={
        <a class="link" href="/cluster">
          Cluster
        </a>
      }
    >
      <Brief heads={["Node", "Disk", "Used"]}>
        {cluster.nodes.map(({ node, severity }) => (
          <tr key={node.id}>
            <td class="grow">
              <Status level={node.state !== "running" ? "bad" : severity ? SEVERITIES[severity].level : "ok"}>
                {node.name} <span class="dim">{node.state === "running" ? safe(node.address) : node.state}</span>
              </Status>
            </td>
            <td class="fit">{node.disk && <Meter share={node.disk.used} kind="store" />}</td>
            <td class="num">{format.percent(node.disk?.used)}</td>
          </tr>
        ))}
      </Brief>
    </Section>
  );
}

function Brief({ heads, children }: { heads: string[]; children: ComponentChildren[] }) {
  if (children.length === 0) return null;
  return (
    <table class="plain brief">
      <thead>
        <tr>
          {heads.map((head, index) => (
            <th scope="col" class={index > 0 ? "num" : undefined}>
              {head}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>{children}</tbody>
    </table>
  );
}
