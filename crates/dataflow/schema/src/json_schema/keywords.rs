//! The keywords of one subschema that restrict values, in the spelling of draft 2020-12.
//! Annotations such as `title` and unknown keywords are dropped.

use std::collections::BTreeMap;

use jsonschema::Draft;
use serde_json::Value;

use super::graph::{ANYTHING, NodeId};

#[derive(Debug, Default)]
pub(super) struct Keywords {
    /// Keywords without subschemas, such as `minimum`.
    pub values: BTreeMap<String, Value>,
    /// Keywords with one subschema, such as `items`.
    pub singles: BTreeMap<String, NodeId>,
    /// Keywords with an array of subschemas, such as `anyOf`.
    pub lists: BTreeMap<String, Vec<NodeId>>,
    /// Keywords with named subschemas, such as `properties`.
    pub maps: BTreeMap<String, BTreeMap<String, NodeId>>,
    pub has_default: bool,
}

impl Keywords {
    pub(super) fn read<'a>(
        json: &'a Value,
        draft: Draft,
        mut id_of: impl FnMut(&'a Value) -> NodeId,
    ) -> Self {
        let mut this = Self {
            has_default: json.get("default").is_some(),
            ..Self::default()
        };
        if json["$ref"].is_string()
            && matches!(draft, Draft::Draft4 | Draft::Draft6 | Draft::Draft7)
        {
            // These drafts ignore everything beside a `$ref`.
            return this;
        }
        for (keyword, value) in json.as_object().into_iter().flatten() {
            let keyword = match keyword.as_str() {
                "items" if value.is_array() => "prefixItems",
                "additionalItems" if json["items"].is_array() => "items",
                "maximum" if json["exclusiveMaximum"] == true => "exclusiveMaximum",
                "minimum" if json["exclusiveMinimum"] == true => "exclusiveMinimum",
                "exclusiveMaximum" | "exclusiveMinimum" if value.is_boolean() => continue,
                other => other,
            };
            this.add(keyword, value, &mut id_of);
        }
        if let Some(value) = json.get("const") {
            this.values
                .insert("enum".to_owned(), vec![value.clone()].into());
        }
        this
    }

    fn add<'a>(
        &mut self,
        keyword: &str,
        value: &'a Value,
        mut id_of: impl FnMut(&'a Value) -> NodeId,
    ) {
        let members = value.as_object().into_iter().flatten();
        match keyword {
            "type" | "enum" | "required" | "pattern" | "format" | "multipleOf" | "uniqueItems"
            | "minimum" | "maximum" | "exclusiveMinimum" | "exclusiveMaximum" | "minLength"
            | "maxLength" | "minItems" | "maxItems" | "minContains" | "maxContains"
            | "minProperties" | "maxProperties" | "contentEncoding" | "contentMediaType" => {
                self.values.insert(keyword.to_owned(), value.clone());
            }
            "items"
            | "additionalProperties"
            | "unevaluatedItems"
            | "unevaluatedProperties"
            | "contains"
            | "propertyNames"
            | "not"
            | "if"
            | "then"
            | "else" => {
                self.singles.insert(keyword.to_owned(), id_of(value));
            }
            "allOf" | "anyOf" | "oneOf" | "prefixItems" => {
                let ids = value.as_array().into_iter().flatten().map(id_of);
                self.lists.insert(keyword.to_owned(), ids.collect());
            }
            "properties" | "patternProperties" => {
                let ids = members.map(|(name, child)| (name.clone(), id_of(child)));
                self.maps.insert(keyword.to_owned(), ids.collect());
            }
            "dependencies" | "dependentRequired" | "dependentSchemas" => {
                for (name, child) in members {
                    if child.is_array() {
                        let required = self.values.entry("dependentRequired".to_owned());
                        required.or_default()[name] = child.clone();
                    } else {
                        let schemas = self.maps.entry("dependentSchemas".to_owned());
                        schemas.or_default().insert(name.clone(), id_of(child));
                    }
                }
            }
            _ => {}
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.values.is_empty()
            && self.singles.is_empty()
            && self.lists.is_empty()
            && self.maps.is_empty()
    }

    /// Null if the keyword is absent.
    pub(super) fn value(&self, keyword: &str) -> &Value {
        self.values.get(keyword).unwrap_or(&Value::Null)
    }

    pub(super) fn single(&self, keyword: &str) -> Option<NodeId> {
        self.singles.get(keyword).copied()
    }

    pub(super) fn list(&self, keyword: &str) -> &[NodeId] {
        self.lists.get(keyword).map_or(&[], Vec::as_slice)
    }

    pub(super) fn map(&self, keyword: &str) -> &BTreeMap<String, NodeId> {
        self.maps.get(keyword).unwrap_or(const { &BTreeMap::new() })
    }

    /// The schema of the properties that no name and no pattern covers.
    pub(super) fn other_properties(&self) -> NodeId {
        self.single("additionalProperties")
            .or(self.single("unevaluatedProperties"))
            .unwrap_or(ANYTHING)
    }

    /// The schema of the items after `prefixItems`.
    pub(super) fn other_items(&self) -> NodeId {
        self.single("items")
            .or(self.single("unevaluatedItems"))
            .unwrap_or(ANYTHING)
    }
}
