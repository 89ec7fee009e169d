//! The pipelines that `mainstem pipeline apply` has stored: their names and their members.

use mainstem_access::own_names;
use mainstem_client::LogTable;
use mainstem_client::stored::field;

use super::{FlowEdge, FlowKind, FlowNode, Pipeline};
use crate::model::{AppliedPipeline, Claim};

/// The topic of applied pipelines, and the transactional id of its writers.
pub const PIPELINES: &str = own_names::PIPELINES_TOPIC;
/// In that topic, the key of a pipeline is this and its name.
pub const PIPELINE_KEY: &str = "pipeline/";

impl AppliedPipeline {
    /// Reads only the claims, which every version of the record has.
    pub(crate) fn all(table: &LogTable) -> Vec<Self> {
        table.read(|entries| {
            let records = entries.iter().filter_map(|(key, value)| {
                let name = str::from_utf8(key).ok()?.strip_prefix(PIPELINE_KEY)?;
                Some(Self {
                    name: name.to_owned(),
                    claims: field(value, "claims"),
                })
            });
            records.collect()
        })
    }

    /// Moves its edges out of `rest`. `None` if it has none.
    pub(super) fn take(&self, rest: &mut Vec<FlowEdge>) -> Option<Pipeline> {
        let edges: Vec<_> = rest.extract_if(.., |edge| self.owns(edge)).collect();
        let name = self.name.clone();
        (!edges.is_empty()).then_some(Pipeline { name, edges })
    }

    /// An edge belongs to its job or connector. That of an application belongs to its topic.
    fn owns(&self, edge: &FlowEdge) -> bool {
        claim((&edge.from).min(&edge.to)).is_some_and(|claim| self.claims.contains(&claim))
    }
}

pub(super) fn claim(node: &FlowNode) -> Option<Claim> {
    let kind = match node.kind {
        FlowKind::Topic => "topic",
        FlowKind::View | FlowKind::Sink => "definition",
        FlowKind::Connector => "connector",
        FlowKind::Group | FlowKind::Producer | FlowKind::External => return None,
    };
    Some(Claim {
        kind: kind.to_owned(),
        name: node.name.clone(),
    })
}
