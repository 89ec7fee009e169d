// The config of one node.

import { Select, Settings, param, path, setParams, useGet, type Api } from "../../kit";

type Report = Api["ClusterReport"];

export const chosenNode = (report?: Report) => param("node") || String(report?.own_node ?? report?.nodes[0]?.id ?? 1);

export function NodeConfig({ report }: { report: Report }) {
  const node = chosenNode(report);
  return (
    <Settings resource={useGet(path`/api/nodes/${node}/config`)}>
      <Select
        label="Node"
        value={node}
        options={report.nodes.map(({ id }) => String(id))}
        onChange={(node) => setParams({ node })}
      />
    </Settings>
  );
}
