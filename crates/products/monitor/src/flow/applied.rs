//! The pipelines that `mainstem pipeline apply` has stored: their names and their members.

use std::collections::BTreeSet;

use mainstem_client::LogTable;
use mainstem_client::stored::field;
use serde::Deserialize;

use super::{FlowEdge, FlowKind, FlowNode, Pipeline};

/// The topic of applied pipelines, and the transactional id of its writers.
pub const PIPELINES: &str = "mainstem.pipelines";
/// In that topic, the key of a pipeline is this and its name.
pub const PIPELINE_KEY: &str = "pipeline/";

#[derive(Clone, Debug)]
pub struct AppliedPipeline {
    pub(super) name: String,
    pub(super) members: BTreeSet<FlowNode>,
}

#[derive(Deserialize)]
struct Claim {
    kind: String,
    name: String,
}

impl AppliedPipeline {
    /// Reads only the claims, which every version of the record has.
    pub(crate) fn all(table: &LogTable) -> Vec<Self> {
        let nodes = |claim: Claim| {
            let kinds: &'static [FlowKind] = match claim.kind.as_str() {
                "topic" => &[FlowKind::Topic],
                "definition" => &[FlowKind::View, FlowKind::Sink],
                "connector" => &[FlowKind::Connector],
                _ => &[],
            };
            kinds.iter().map(move |kind| kind.node(&claim.name))
        };
        table.read(|entries| {
            let records = entries.iter().filter_map(|(key, value)| {
                let name = str::from_utf8(key).ok()?.strip_prefix(PIPELINE_KEY)?;
                let claims: Vec<Claim> = field(value, "claims");
                Some(Self {
                    name: name.to_owned(),
                    members: claims.into_iter().flat_map(nodes).collect(),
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
        self.members.contains((&edge.from).min(&edge.to))
    }
}
