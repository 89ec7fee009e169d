//! What each path from a source to a sink promises. Its weakest part decides.

use std::collections::BTreeMap;

use mainstem_sql::Destination;
use serde::Serialize;

use crate::lineage::{Graph, Node, NodeKind};
use crate::model::Pipeline;

/// From weakest to strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Guarantee {
    Unknown,
    AtLeastOnce,
    EffectivelyOnce,
    ExactlyOnce,
}

#[derive(Clone, Debug, Serialize)]
pub struct PathGuarantee {
    pub path: Vec<String>,
    pub guarantee: Guarantee,
    pub reason: String,
}

impl Guarantee {
    pub fn name(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::AtLeastOnce => "at least once",
            Self::EffectivelyOnce => "effectively once",
            Self::ExactlyOnce => "exactly once",
        }
    }

    pub(super) fn from_name(name: &str) -> Self {
        let known = [Self::AtLeastOnce, Self::EffectivelyOnce, Self::ExactlyOnce];
        known
            .into_iter()
            .find(|known| known.name() == name)
            .unwrap_or(Self::Unknown)
    }
}

/// `connectors` has the guarantees that Connect reports. Paths into quality rules are left out.
pub(super) fn of_paths(
    pipeline: &Pipeline,
    connectors: &BTreeMap<String, Guarantee>,
) -> Vec<PathGuarantee> {
    let graph = Graph::of(pipeline);
    let mut found = BTreeMap::new();
    for mut nodes in graph.paths() {
        nodes.retain(|node| node.kind != NodeKind::Alert);
        if nodes.iter().any(|node| pipeline.is_generated(&node.name)) {
            continue;
        }
        let parts = nodes
            .iter()
            .rev()
            .filter_map(|node| of_node(node, pipeline, connectors));
        if let Some((guarantee, reason)) = parts.min_by_key(|(guarantee, _)| *guarantee) {
            let mut path: Vec<_> = nodes.iter().map(|node| node.name.clone()).collect();
            path.dedup();
            found.insert(
                path.clone(),
                PathGuarantee {
                    path,
                    guarantee,
                    reason,
                },
            );
        }
    }
    found.into_values().collect()
}

/// `None` for a part that moves no records.
fn of_node(
    node: &Node,
    pipeline: &Pipeline,
    connectors: &BTreeMap<String, Guarantee>,
) -> Option<(Guarantee, String)> {
    let guarantee = match node.kind {
        NodeKind::View | NodeKind::Insert => Guarantee::ExactlyOnce,
        NodeKind::Sink => match pipeline.script.get(&node.name)?.destination.as_ref()? {
            Destination::Table { guarantee, .. } => Guarantee::from_name(guarantee.name()),
            Destination::Topic(_) => Guarantee::ExactlyOnce,
        },
        NodeKind::Connector => connectors
            .get(&node.name)
            .copied()
            .unwrap_or(Guarantee::Unknown),
        NodeKind::Consumer => Guarantee::AtLeastOnce,
        NodeKind::Topic | NodeKind::Source | NodeKind::Table | NodeKind::Alert => return None,
    };
    let name = &node.name;
    let reason = match guarantee {
        Guarantee::ExactlyOnce => {
            "every job commits its output together with its position".to_owned()
        }
        Guarantee::EffectivelyOnce => {
            format!("{name} may repeat a write after a crash, with the same result")
        }
        Guarantee::AtLeastOnce => format!(
            "{name} may repeat records after a crash, because it commits its position separately"
        ),
        Guarantee::Unknown => format!("Connect doesn't report a guarantee for {name}"),
    };
    Some((guarantee, reason))
}
