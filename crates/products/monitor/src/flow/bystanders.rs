//! Sink connectors that only share an input with SQL jobs. Each is a pipeline of its own, because its failure doesn't affect those jobs.

use std::collections::{BTreeMap, BTreeSet};

use super::FlowKind::{Connector, Sink, Topic, View};
use super::{FlowEdge, FlowNode, Pipeline, name};

/// Moves their edges out of `rest`, and adds their pipelines to `found`.
pub(super) fn take(rest: &mut Vec<FlowEdge>, found: &mut Vec<Pipeline>) {
    let mut taken: BTreeSet<String> = found.iter().map(|it| it.name.clone()).collect();
    let (mut inputs, mut outputs) = (BTreeSet::new(), BTreeSet::new());
    let mut readers = BTreeMap::<FlowNode, BTreeSet<&FlowNode>>::new();
    for FlowEdge { from, to, .. } in rest.iter() {
        match (from.kind, to.kind) {
            (Topic, View | Sink) => {
                // The job's pipeline keeps its name.
                taken.insert(to.name.clone());
                inputs.insert(from)
            }
            (View | Connector, Topic) => outputs.insert(to),
            (Topic, Connector) => readers.entry(to.clone()).or_default().insert(from),
            _ => continue,
        };
    }
    readers.retain(|_, topics| topics.is_disjoint(&outputs) && !topics.is_disjoint(&inputs));
    let connectors: Vec<FlowNode> = readers.into_keys().collect();
    for connector in connectors {
        let edges = rest.extract_if(.., |edge| edge.from == connector || edge.to == connector);
        found.push(Pipeline {
            name: name(&connector, &mut taken),
            edges: edges.collect(),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::{Connector, FlowEdge, Topic, View};

    #[test]
    fn a_connector_belongs_to_a_view_only_if_it_reads_a_result() {
        for (topic, wanted) in [("airlines", "copy 1, delays 2"), ("delays", "delays 3")] {
            let edges = [
                (Topic, "airlines", View, "delays"),
                (View, "delays", Topic, "delays"),
                (Topic, topic, Connector, "copy"),
            ];
            let edges = edges.map(|(a, from, b, to)| FlowEdge::new(a.node(from), b.node(to), None));
            let found = crate::flow::pipelines(edges.to_vec(), &[]).into_iter();
            let found = found.map(|it| format!("{} {}", it.name, it.edges.len()));
            assert_eq!(Vec::from_iter(found).join(", "), wanted);
        }
    }
}
