//! Compatibility of objects and arrays.
//!
//! The content model covers what a schema doesn't list. An open model allows anything there, a
//! closed model nothing, and a partially open model has a schema for it.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::compatibility::Checker;
use super::constraints;
use super::graph::{ANYTHING, NOTHING, NodeId};
use super::keywords::Keywords;
use crate::comparison::{Reasons, at, reason};

/// Compiling a pattern costs about as much as comparing this many pairs.
const STEPS_PER_PATTERN: usize = 100;

/// The names that differ between properties and items.
struct Terms {
    keyword: &'static str,
    added_to_open: &'static str,
    added_not_covered: &'static str,
    removed_from_closed: &'static str,
    removed_not_covered: &'static str,
    closed: &'static str,
    narrowed: &'static str,
}

const PROPERTIES: Terms = Terms {
    keyword: "additionalProperties",
    added_to_open: "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
    added_not_covered: "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    removed_from_closed: "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    removed_not_covered: "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    closed: "ADDITIONAL_PROPERTIES_REMOVED",
    narrowed: "ADDITIONAL_PROPERTIES_NARROWED",
};

const ITEMS: Terms = Terms {
    keyword: "additionalItems",
    added_to_open: "ITEM_ADDED_TO_OPEN_CONTENT_MODEL",
    added_not_covered: "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    removed_from_closed: "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    removed_not_covered: "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    closed: "ADDITIONAL_ITEMS_REMOVED",
    narrowed: "ADDITIONAL_ITEMS_NARROWED",
};

/// The schema that one side has for a property or an item.
#[derive(Clone, Copy)]
enum Slot {
    Listed(NodeId),
    /// From the content model.
    Unlisted(NodeId),
}

impl Checker<'_> {
    pub(super) fn objects(&mut self, reader: &Keywords, writer: &Keywords) -> Reasons {
        let mut reasons = self.required(reader, writer);
        for name in keys_of_both(reader, writer, "properties") {
            let [read, written] = [reader, writer].map(|side| self.property(side, name));
            let found = self.slots(&PROPERTIES, name, read, written);
            reasons.extend(at(format_args!("properties/{name}"), found));
        }
        for pattern in keys_of_both(reader, writer, "patternProperties") {
            let [read, written] =
                [reader, writer].map(|side| side.map("patternProperties").get(pattern));
            reasons.extend(match read.zip(written) {
                Some((&read, &written)) => at(
                    format_args!("patternProperties/{pattern}"),
                    self.compare(read, written),
                ),
                None => constraints::changed("patternProperties"),
            });
        }
        let others = self.models(
            &PROPERTIES,
            reader.other_properties(),
            writer.other_properties(),
        );
        reasons.extend(at(PROPERTIES.keyword, others));
        reasons.extend(at("dependencies", self.dependencies(reader, writer)));
        reasons
    }

    pub(super) fn arrays(&mut self, reader: &Keywords, writer: &Keywords) -> Reasons {
        let mut reasons = Reasons::new();
        for index in 0..reader
            .list("prefixItems")
            .len()
            .max(writer.list("prefixItems").len())
        {
            let name = format!("items/{index}");
            reasons.extend(at(
                &name,
                self.slots(&ITEMS, &name, item(reader, index), item(writer, index)),
            ));
        }
        reasons.extend(at(
            "items",
            self.models(&ITEMS, reader.other_items(), writer.other_items()),
        ));
        reasons
    }

    fn slots(&mut self, terms: &Terms, name: &str, reader: Slot, writer: Slot) -> Reasons {
        let (Slot::Listed(read) | Slot::Unlisted(read)) = reader;
        let (Slot::Listed(written) | Slot::Unlisted(written)) = writer;
        let mut reasons = self.compare(read, written);
        if reasons.is_empty() {
            return reasons;
        }
        let keyword = terms.keyword;
        let (error_type, side) = match (reader, writer) {
            (Slot::Listed(_), Slot::Listed(_)) => return reasons,
            (_, Slot::Unlisted(_)) if self.writer.resolve(written) == ANYTHING => {
                let text = format!(
                    "The reader restricts '{name}', but the writer has an open content model and allows any value there. Set {keyword} to false from the first version on, or use a compatibility level in the other direction"
                );
                return reason(terms.added_to_open, text);
            }
            (Slot::Unlisted(_), _) if self.reader.resolve(read) == NOTHING => {
                let text = format!(
                    "The writer has '{name}', but the reader has a closed content model without it. Keep it in the reader, or allow {keyword}"
                );
                return reason(terms.removed_from_closed, text);
            }
            (_, Slot::Unlisted(_)) => (terms.added_not_covered, "reader"),
            (Slot::Unlisted(_), _) => (terms.removed_not_covered, "writer"),
        };
        let text = format!(
            "Only the {side} lists '{name}', and the content model of the other schema differs from it. Give both the same type"
        );
        reasons.extend(reason(error_type, text));
        reasons
    }

    fn models(&mut self, terms: &Terms, reader: NodeId, writer: NodeId) -> Reasons {
        match (self.reader.resolve(reader), self.writer.resolve(writer)) {
            (ANYTHING, _) | (_, NOTHING) => Reasons::new(),
            (NOTHING, _) => reason(
                terms.closed,
                "Only the reader has a closed content model. Keep it open, or use a new subject",
            ),
            (_, ANYTHING) => reason(
                terms.narrowed,
                "The writer allows any value here, but the reader has a schema. Remove that schema",
            ),
            _ => self.compare(reader, writer),
        }
    }

    fn required(&mut self, reader: &Keywords, writer: &Keywords) -> Reasons {
        let mut reasons = Reasons::new();
        for name in &names(reader.value("required")) - &names(writer.value("required")) {
            let error_type = match (self.property(reader, name), self.property(writer, name)) {
                (Slot::Listed(id), _) if self.reader.has_default(id) => continue,
                (Slot::Listed(_), Slot::Unlisted(ANYTHING)) => {
                    "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"
                }
                (Slot::Listed(_), Slot::Unlisted(_)) => {
                    "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL"
                }
                _ => "REQUIRED_ATTRIBUTE_ADDED",
            };
            let text = format!(
                "Only the reader requires '{name}'. Make it optional, or give it a default"
            );
            reasons.extend(at(
                format_args!("required/{name}"),
                reason(error_type, text),
            ));
        }
        reasons
    }

    fn dependencies(&mut self, reader: &Keywords, writer: &Keywords) -> Reasons {
        let mut reasons = Reasons::new();
        let text = |name| {
            format!(
                "The reader demands more than the writer if '{name}' is present. Remove the extra dependency"
            )
        };
        for (name, read) in reader
            .value("dependentRequired")
            .as_object()
            .into_iter()
            .flatten()
        {
            let error_type = match (names(read), names(&writer.value("dependentRequired")[name])) {
                (read, written) if read.is_subset(&written) => continue,
                (_, written) if written.is_empty() => "DEPENDENCY_ARRAY_ADDED",
                (read, written) if written.is_subset(&read) => "DEPENDENCY_ARRAY_EXTENDED",
                _ => "DEPENDENCY_ARRAY_CHANGED",
            };
            reasons.extend(at(name, reason(error_type, text(name))));
        }
        for (name, &read) in reader.map("dependentSchemas") {
            let found = match writer.map("dependentSchemas").get(name) {
                Some(&written) => self.compare(read, written),
                None => reason("DEPENDENCY_SCHEMA_ADDED", text(name)),
            };
            reasons.extend(at(name, found));
        }
        reasons
    }

    fn property(&mut self, object: &Keywords, name: &str) -> Slot {
        if let Some(&id) = object.map("properties").get(name) {
            return Slot::Listed(id);
        }
        // A validator gives the pattern the same dialect as it has in validation.
        let matching = object
            .map("patternProperties")
            .iter()
            .take_while(|_| self.memo.spend(STEPS_PER_PATTERN))
            .find(|(pattern, _)| {
                jsonschema::draft7::new(&json!({ "pattern": pattern }))
                    .is_ok_and(|validator| validator.is_valid(&name.into()))
            });
        Slot::Unlisted(matching.map_or(object.other_properties(), |(_, &id)| id))
    }
}

fn item(array: &Keywords, index: usize) -> Slot {
    match array.list("prefixItems").get(index) {
        Some(&id) => Slot::Listed(id),
        None => Slot::Unlisted(array.other_items()),
    }
}

fn keys_of_both<'a>(
    reader: &'a Keywords,
    writer: &'a Keywords,
    keyword: &str,
) -> BTreeSet<&'a String> {
    reader
        .map(keyword)
        .keys()
        .chain(writer.map(keyword).keys())
        .collect()
}

fn names(list: &Value) -> BTreeSet<&str> {
    list.as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .collect()
}
