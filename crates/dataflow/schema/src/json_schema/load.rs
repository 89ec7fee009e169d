//! Resolves the `$ref`s of a schema and its references, and builds the graph and the validator.

use std::collections::BTreeMap;

use jsonschema::{Draft, ReferencingError, Registry, Retrieve, Uri, Validator, uri};
use serde_json::Value;

use super::graph::{ANYTHING, Graph, NOTHING, NodeId};
use super::keywords::Keywords;
use super::{dialect, explain};
use crate::SchemaError;

/// The location of a schema without `$id`.
const DEFAULT_BASE: &str = "json-schema:///";

pub(super) struct Documents<'a> {
    root: &'a Value,
    base: Uri<String>,
    draft: Draft,
    registry: Registry<'a>,
}

impl<'a> Documents<'a> {
    pub(super) fn new(root: &'a Value, imports: &[(String, Value)]) -> Result<Self, SchemaError> {
        let draft = draft_of(root, Draft::Draft7);
        let base = uri::from_str(DEFAULT_BASE)?;
        let registry = Registry::new()
            .draft(draft)
            .retrieve_known_draft_meta_schemas(false)
            .retriever(Imports(imports.to_vec()))
            .add(DEFAULT_BASE, draft.create_resource_ref(root))?
            .prepare()?;
        Ok(Self {
            root,
            base,
            draft,
            registry,
        })
    }

    pub(super) fn validator(&self) -> Result<Validator, SchemaError> {
        let options = jsonschema::options()
            .with_draft(self.draft)
            .with_registry(&self.registry)
            .offline();
        options.build(self.root).map_err(|error| {
            let error = explain::cause(&error);
            SchemaError::invalid(format!(
                "at #{}: {}",
                error.instance_path(),
                error.masked_with("the value")
            ))
        })
    }

    /// Uses a work list, because a chain of `$ref`s can be as long as the text.
    pub(super) fn graph(&self) -> Result<Graph, SchemaError> {
        let mut nodes = Nodes {
            graph: Graph::new(),
            ids: BTreeMap::new(),
        };
        let resolver = self.registry.resolver(self.base.clone());
        let resolver = resolver.in_subresource(self.draft.create_resource_ref(self.root))?;
        let mut pending = Vec::new();
        nodes.graph.root = nodes.id_of(self.root, |id| {
            pending.push((id, self.root, resolver, self.draft));
        });
        while let Some((id, json, resolver, draft)) = pending.pop() {
            let mut targets = Vec::new();
            for keyword in ["$ref", "$dynamicRef", "$recursiveRef"] {
                if let Some(name) = json[keyword]
                    .as_str()
                    .filter(|_| draft.is_known_keyword(keyword))
                {
                    let target = resolver.lookup(name).map_err(|_| SchemaError::Unresolved {
                        name: name.to_owned(),
                    })?;
                    let (json, resolver, draft) = target.into_inner();
                    targets.push(nodes.id_of(json, |id| {
                        pending.push((id, json, resolver, draft_of(json, draft)));
                    }));
                }
            }
            let mut children = Vec::new();
            let keywords = Keywords::read(json, draft, |child| {
                nodes.id_of(child, |id| children.push((id, child)))
            });
            nodes.graph.define(id, keywords, targets);
            for (id, child) in children {
                let draft = draft_of(child, draft);
                pending.push((
                    id,
                    child,
                    resolver.in_subresource(draft.create_resource_ref(child))?,
                    draft,
                ));
            }
        }
        Ok(nodes.graph)
    }
}

struct Nodes {
    graph: Graph,
    /// Several paths can lead to one subschema, so its address identifies it.
    ids: BTreeMap<*const Value, NodeId>,
}

impl Nodes {
    fn id_of(&mut self, json: &Value, on_new: impl FnOnce(NodeId)) -> NodeId {
        match json {
            Value::Object(_) => *self.ids.entry(json).or_insert_with(|| {
                let id = self.graph.reserve();
                on_new(id);
                id
            }),
            Value::Bool(false) => NOTHING,
            _ => ANYTHING,
        }
    }
}

fn draft_of(json: &Value, enclosing: Draft) -> Draft {
    match enclosing.detect(json) {
        Draft::Unknown => enclosing,
        known => known,
    }
}

struct Imports(Vec<(String, Value)>);

impl Retrieve for Imports {
    /// A relative name such as `../address.json` has been resolved against the `$id` of the schema
    /// that uses it. So the longest name that the URI ends with wins.
    fn retrieve(
        &self,
        uri: &Uri<String>,
    ) -> Result<Value, Box<dyn std::error::Error + Send + Sync>> {
        let matches = self.0.iter().filter_map(|(name, document)| {
            let name = name.split('#').next()?.trim_start_matches(['.', '/']);
            let before = uri.as_str().strip_suffix(name)?;
            (before.is_empty() || before.ends_with(['/', ':'])).then_some((name.len(), document))
        });
        let (_, document) = matches
            .max_by_key(|&(length, _)| length)
            .ok_or("no such reference")?;
        Ok(dialect::standardized(document))
    }
}

impl From<ReferencingError> for SchemaError {
    fn from(error: ReferencingError) -> Self {
        match error {
            ReferencingError::Unretrievable { uri, .. } => Self::Unresolved {
                name: uri.trim_start_matches(DEFAULT_BASE).to_owned(),
            },
            other => Self::invalid(other.to_string()),
        }
    }
}
