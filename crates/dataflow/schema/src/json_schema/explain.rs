//! Finds the field and the rule that an invalid value breaks.
//!
//! The validator caches verdicts, but not errors. For nested alternatives, it builds an error for
//! every path through them, which can take exponential time and memory. So we estimate that first.

use jsonschema::error::ValidationErrorKind;
use jsonschema::paths::LocationSegment;
use jsonschema::{ValidationError, Validator};
use serde_json::Value;

use super::graph::{ANYTHING, Graph, Node, NodeId, Simple};
use crate::Violation;
use crate::limits::JSON_EXPLANATION_STEPS_MAX;

/// The message leaves out the value, because it may be confidential.
pub(super) fn explain(graph: &Graph, validator: &Validator, value: &Value) -> Violation {
    let error = is_affordable(graph, value)
        .then(|| validator.validate(value).err())
        .flatten();
    let Some(error) = error.as_ref().map(cause) else {
        return Violation::new(
            "the value doesn't match the schema, and is too complex to name the field",
        );
    };
    let mut violation = Violation::new(error.masked_with("the value").to_string());
    if let ValidationErrorKind::Required {
        property: Value::String(name),
    } = error.kind()
    {
        violation = violation.in_field(name);
    }
    let path: Vec<_> = error.instance_path().into_iter().collect();
    path.iter()
        .rfold(violation, |violation, segment| match segment {
            LocationSegment::Property(name) => violation.in_field(name),
            LocationSegment::Index(index) => violation.in_item(*index),
        })
}

/// If only one alternative has the value's type, its error is the useful one. Optional fields have this form.
pub(super) fn cause<'a>(error: &'a ValidationError<'a>) -> &'a ValidationError<'a> {
    let (ValidationErrorKind::AnyOf { context } | ValidationErrorKind::OneOfNotValid { context }) =
        error.kind()
    else {
        return error;
    };
    let is_other_type = |inner: &ValidationError| {
        inner.kind().keyword() == "type" && inner.instance_path() == error.instance_path()
    };
    let mut candidates = context
        .iter()
        .filter(|errors| !errors.iter().any(is_other_type));
    match (
        candidates.next().and_then(|errors| errors.first()),
        candidates.next(),
    ) {
        (Some(only), None) => cause(only),
        _ => error,
    }
}

/// Counts every subschema that may apply to each part of the value, once for each path to it.
fn is_affordable(graph: &Graph, value: &Value) -> bool {
    let mut visits = vec![(graph.root, value)];
    let mut next = 0;
    while let Some(&(id, value)) = visits.get(next) {
        next += 1;
        let same_value = graph.same_value(id).into_iter().map(|id| (id, value));
        let found = same_value
            .chain(parts(&graph[id], value))
            .filter(|&(id, _)| id != ANYTHING);
        visits.extend(found.take(JSON_EXPLANATION_STEPS_MAX));
        if visits.len() > JSON_EXPLANATION_STEPS_MAX {
            return false;
        }
    }
    true
}

fn parts<'a>(
    node: &'a Node,
    value: &'a Value,
) -> Box<dyn Iterator<Item = (NodeId, &'a Value)> + 'a> {
    match (node, value) {
        (Node::Simple(Simple { keywords, .. }), Value::Object(members)) => {
            Box::new(members.iter().flat_map(|(name, member)| {
                let own = keywords
                    .map("properties")
                    .get(name)
                    .copied()
                    .unwrap_or(keywords.other_properties());
                let patterns = keywords.map("patternProperties").values().copied();
                patterns
                    .chain([own])
                    .chain(keywords.single("propertyNames"))
                    .map(move |id| (id, member))
            }))
        }
        (Node::Simple(Simple { keywords, .. }), Value::Array(items)) => {
            Box::new(items.iter().enumerate().flat_map(|(index, item)| {
                let listed = keywords.list("prefixItems").get(index).copied();
                [
                    listed,
                    Some(keywords.other_items()),
                    keywords.single("contains"),
                ]
                .into_iter()
                .flatten()
                .map(move |id| (id, item))
            }))
        }
        _ => Box::new(std::iter::empty()),
    }
}
