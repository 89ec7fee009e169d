//! A schema as a graph in which each node does one thing: it has one type, or combines other nodes.
//!
//! For example, `{"type": ["string", "null"], "$ref": "a"}` is `All[Any[string, null], a]`.

use std::collections::BTreeSet;
use std::ops::Index;
use std::sync::Arc;

use jsonschema::JsonType;
use serde_json::Value;

use super::keywords::Keywords;
use crate::SchemaError;
use crate::limits::JSON_SCHEMA_CHAIN_MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NodeId(usize);

/// The schema `true`.
pub(super) const ANYTHING: NodeId = NodeId(0);
/// The schema `false`.
pub(super) const NOTHING: NodeId = NodeId(1);

#[derive(Debug)]
pub(super) enum Node {
    Simple(Simple),
    All(Vec<NodeId>),
    /// `anyOf`, or `oneOf` if it is exclusive.
    Any {
        branches: Vec<NodeId>,
        is_exclusive: bool,
    },
}

#[derive(Debug, Default)]
pub(super) struct Simple {
    /// `None` allows every type.
    pub json_type: Option<JsonType>,
    pub keywords: Arc<Keywords>,
}

impl Simple {
    /// True if keywords for this type apply to some of the node's values.
    pub(super) fn may_be(&self, wanted: JsonType) -> bool {
        self.json_type.is_none_or(|own| {
            own == wanted || (own, wanted) == (JsonType::Integer, JsonType::Number)
        })
    }
}

#[derive(Debug)]
pub(super) struct Graph {
    nodes: Vec<Node>,
    with_default: BTreeSet<NodeId>,
    pub root: NodeId,
}

impl Graph {
    pub(super) fn new() -> Self {
        let nothing = Node::Any {
            branches: Vec::new(),
            is_exclusive: false,
        };
        Self {
            nodes: vec![Node::Simple(Simple::default()), nothing],
            with_default: BTreeSet::new(),
            root: ANYTHING,
        }
    }

    /// [`ANYTHING`] and [`NOTHING`] don't count, because every graph has them.
    pub(super) fn node_count(&self) -> usize {
        self.nodes.len() - 2
    }

    pub(super) fn reserve(&mut self) -> NodeId {
        self.add(Node::All(Vec::new()))
    }

    /// Fills a reserved node. `targets` are the nodes that its `$ref`s point to.
    pub(super) fn define(&mut self, id: NodeId, mut keywords: Keywords, mut targets: Vec<NodeId>) {
        if keywords.has_default {
            self.with_default.insert(id);
        }
        targets.extend(keywords.lists.remove("allOf").into_iter().flatten());
        let mut own = Vec::new();
        for (keyword, is_exclusive) in [("anyOf", false), ("oneOf", true)] {
            own.extend(keywords.lists.remove(keyword).map(|branches| Node::Any {
                branches,
                is_exclusive,
            }));
        }
        if !keywords.is_empty() {
            own.push(self.split_by_type(Arc::new(keywords)));
        }
        self.nodes[id.0] = if own.len() == 1 && targets.is_empty() {
            own.remove(0)
        } else {
            targets.extend(own.into_iter().map(|node| self.add(node)));
            Node::All(targets)
        };
    }

    /// Follows nodes that only point to another node. `longest_chain` has ruled out cycles.
    pub(super) fn resolve(&self, id: NodeId) -> NodeId {
        match &self[id] {
            Node::All(parts) if parts.len() <= 1 => {
                parts.first().map_or(ANYTHING, |&only| self.resolve(only))
            }
            _ => id,
        }
    }

    pub(super) fn has_default(&self, id: NodeId) -> bool {
        self.with_default.contains(&id) || self.with_default.contains(&self.resolve(id))
    }

    /// The nodes that a node applies to its own value, not to a property or an item.
    pub(super) fn same_value(&self, id: NodeId) -> Vec<NodeId> {
        match &self[id] {
            Node::All(next) | Node::Any { branches: next, .. } => next.clone(),
            Node::Simple(Simple { keywords, .. }) => ["not", "if", "then", "else"]
                .into_iter()
                .filter_map(|keyword| keywords.single(keyword))
                .chain(keywords.map("dependentSchemas").values().copied())
                .collect(),
        }
    }

    /// The most nodes that apply each other to the same value in a row. Fails for `{"$ref": "#"}`.
    pub(super) fn longest_chain(&self) -> Result<usize, SchemaError> {
        let mut lengths = vec![None; self.nodes.len()];
        let longest = (0..self.nodes.len()).try_fold(1, |longest, index| {
            Some(
                self.chain(NodeId(index), JSON_SCHEMA_CHAIN_MAX + 1, &mut lengths)?
                    .max(longest),
            )
        });
        longest.ok_or_else(|| SchemaError::invalid(format!(
            "a chain of $ref, allOf or similar keywords is endless or has more than {JSON_SCHEMA_CHAIN_MAX} steps. A schema may refer to itself only inside a property or an item"
        )))
    }

    /// `None` if the chain that starts here has more than `limit` nodes. That is one more than its steps.
    fn chain(&self, id: NodeId, limit: usize, lengths: &mut [Option<usize>]) -> Option<usize> {
        if let Some(length) = lengths[id.0] {
            return (length <= limit).then_some(length);
        }
        let limit = limit.checked_sub(1)?;
        let mut longest = 0;
        for next in self.same_value(id) {
            longest = longest.max(self.chain(next, limit, lengths)?);
        }
        lengths[id.0] = Some(longest + 1);
        lengths[id.0]
    }

    fn split_by_type(&mut self, keywords: Arc<Keywords>) -> Node {
        let simple = |name: &Value| {
            Node::Simple(Simple {
                json_type: name.as_str().and_then(|name| name.parse().ok()),
                keywords: Arc::clone(&keywords),
            })
        };
        match keywords.value("type") {
            Value::Array(names) => Node::Any {
                branches: names.iter().map(|name| self.add(simple(name))).collect(),
                is_exclusive: false,
            },
            name => simple(name),
        }
    }

    fn add(&mut self, node: Node) -> NodeId {
        self.nodes.push(node);
        NodeId(self.nodes.len() - 1)
    }
}

impl Index<NodeId> for Graph {
    type Output = Node;

    fn index(&self, id: NodeId) -> &Node {
        &self.nodes[id.0]
    }
}
