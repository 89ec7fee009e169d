//! Derives the Connect schema of a JSON Schema.
//!
//! Only the keywords that decide a type count. A value whose type stays open becomes JSON text, so no data is lost.

use std::collections::BTreeSet;

use mainstem_plugin::{Field, Kind, Schema, Value};
use mainstem_schema::{Violation, json_schema};
use serde_json::Value as Json;

use super::{ANY, ENUM, JsonSchema, ONE_OF, SCALARS, is_named};
use crate::json::scanner::Scanner;
use crate::registry::Expansion;

type Result<T = Schema> = std::result::Result<T, Violation>;

struct Translator<'a> {
    options: &'a JsonSchema,
    imports: &'a [(String, Json)],
    /// The document that `#` refers to.
    document: &'a Json,
    expansion: Expansion<*const Json>,
}

pub fn schema(options: &JsonSchema, schema: &json_schema::Schema) -> Result {
    let (document, imports) = (schema.document(), schema.imports());
    Translator {
        options,
        imports,
        document,
        expansion: Expansion::default(),
    }
    .schema(document)
}

impl<'a> Translator<'a> {
    fn schema(&mut self, json: &'a Json) -> Result {
        self.expansion.enter(json)?;
        let mut schema = self.own_type(json)?;
        if let Some(target) = json["$ref"].as_str() {
            schema = intersect(self.reference(target)?, schema);
        }
        for part in items(&json["allOf"]) {
            schema = intersect(schema, self.schema(part)?);
        }
        if let Some(branches) = json.get("oneOf").or(json.get("anyOf")) {
            schema = self.alternatives(schema, items(branches))?;
        }
        self.annotate(&mut schema, json)?;
        self.expansion.count(&schema)?;
        self.expansion.leave();
        Ok(schema)
    }

    fn alternatives(&mut self, base: Schema, listed: &'a [Json]) -> Result {
        let branches = listed.iter().filter(|branch| branch["type"] != "null");
        let branches = branches
            .map(|branch| self.schema(branch))
            .collect::<Result<Vec<_>>>()?;
        if is_named(&base, ANY) {
            return Ok(union(branches.len() < listed.len(), branches));
        }
        // The branches add properties to a common object.
        let added = branches.iter().flat_map(Schema::fields);
        let added =
            added.map(|field| Field::new(&field.name, Schema::clone(&field.schema).optional()));
        Ok(intersect(base, Schema::new(Kind::Struct(added.collect()))))
    }

    fn reference(&mut self, target: &str) -> Result {
        let unsupported = || {
            Violation::new(format!(
                "the converter can't follow the $ref {target}. Use the name of a reference, a JSON pointer, or both"
            ))
        };
        let (name, pointer) = target.split_once('#').unwrap_or((target, ""));
        let outer = self.document;
        if !name.is_empty() && outer["$id"] != name {
            let relative = format!("/{}", name.trim_start_matches(['.', '/']));
            let exact = self
                .imports
                .iter()
                .find(|(known, json)| known == name || json["$id"] == name);
            let import = exact.or_else(|| {
                self.imports
                    .iter()
                    .find(|(known, _)| format!("/{known}").ends_with(&relative))
            });
            self.document = &import.ok_or_else(unsupported)?.1;
        }
        let schema = self.schema(self.document.pointer(pointer).ok_or_else(unsupported)?);
        self.document = outer;
        schema
    }

    fn own_type(&mut self, json: &'a Json) -> Result {
        let constants = json
            .get("const")
            .map_or(items(&json["enum"]), std::slice::from_ref);
        if constants.iter().any(Json::is_string)
            && constants
                .iter()
                .all(|value| value.is_string() || value.is_null())
        {
            let mut schema = Schema::new(Kind::String).with_parameter(ENUM, "");
            let symbols = constants.iter().filter_map(Json::as_str);
            schema
                .parameters
                .extend(symbols.map(|symbol| (format!("{ENUM}.{symbol}"), symbol.to_owned())));
            schema.is_optional = constants.contains(&Json::Null);
            return Ok(schema);
        }
        match &json["type"] {
            Json::String(name) => self.named_type(name, json),
            Json::Array(names) => {
                let branches = names
                    .iter()
                    .filter_map(Json::as_str)
                    .filter(|name| *name != "null");
                let branches = branches
                    .map(|name| self.named_type(name, json))
                    .collect::<Result<Vec<_>>>()?;
                Ok(union(branches.len() < names.len(), branches))
            }
            _ if json["items"].is_object() => self.named_type("array", json),
            _ => self.named_type("object", json),
        }
    }

    fn named_type(&mut self, name: &str, json: &'a Json) -> Result {
        if let Some((kind, ..)) = SCALARS
            .into_iter()
            .find(|(_, exact, _)| json["connect.type"] == *exact)
        {
            return Ok(Schema::new(kind));
        }
        Ok(Schema::new(match name {
            "boolean" => Kind::Boolean,
            "integer" => Kind::Int64,
            "number" => Kind::Float64,
            "string" => Kind::String,
            "array" if json["connect.type"] == "map" => {
                let entry = &json["items"]["properties"];
                Kind::Map(
                    self.schema(&entry["key"])?.into(),
                    self.schema(&entry["value"])?.into(),
                )
            }
            "array" if json["prefixItems"].is_null() => {
                Kind::Array(self.schema(&json["items"])?.into())
            }
            "object" if json["properties"].is_object() => Kind::Struct(self.fields(json)?),
            "object" if json["additionalProperties"].is_object() => Kind::Map(
                Schema::new(Kind::String).into(),
                self.schema(&json["additionalProperties"])?.into(),
            ),
            _ => return Ok(any()),
        }))
    }

    fn fields(&mut self, json: &'a Json) -> Result<Vec<Field>> {
        let required: BTreeSet<_> = items(&json["required"])
            .iter()
            .filter_map(Json::as_str)
            .collect();
        let mut properties: Vec<_> = json["properties"]
            .as_object()
            .into_iter()
            .flatten()
            .collect();
        properties
            .sort_by_key(|(_, property)| property["connect.index"].as_u64().unwrap_or(u64::MAX));
        let fields = properties.into_iter().map(|(name, property)| {
            let mut schema = self
                .schema(property)
                .map_err(|error| error.in_field(name))?;
            // Converters never write `required`, but they write every property.
            let follows_required =
                self.options.follows_required || property["connect.index"].is_null();
            schema.is_optional |= follows_required && !required.contains(name.as_str());
            Ok(Field::new(name, schema))
        });
        fields.collect()
    }

    fn annotate(&mut self, schema: &mut Schema, json: &Json) -> Result<()> {
        let text = |keyword| json[keyword].as_str().map(str::to_owned);
        schema.name = schema.name.take().or(text("title"));
        schema.doc = text("description").or(schema.doc.take());
        let version = json["connect.version"]
            .as_i64()
            .and_then(|version| version.try_into().ok());
        schema.version = version.or(schema.version);
        let parameters = json["connect.parameters"].as_object().into_iter().flatten();
        schema.parameters.extend(
            parameters.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned()))),
        );
        if !json["default"].is_null() {
            // JSON Schema allows a default of the wrong type. Connect doesn't, so such a default is dropped.
            let text = json["default"].to_string();
            schema.default = Scanner::whole(text.as_bytes(), |json| {
                self.options.read_value(schema, json)
            })
            .ok();
            self.expansion
                .count_bytes(text.len() + schema.default.as_ref().map_or(0, Value::memory_bytes))?;
        }
        Ok(())
    }
}

fn items(json: &Json) -> &[Json] {
    json.as_array().map_or(&[], Vec::as_slice)
}

fn any() -> Schema {
    Schema::new(Kind::String).named(ANY).optional()
}

fn union(allows_null: bool, mut branches: Vec<Schema>) -> Schema {
    let is_optional = allows_null || branches.iter().any(|branch| branch.is_optional);
    let schema = if branches.len() > 1 {
        let fields = branches.into_iter().enumerate().map(|(index, branch)| {
            Field::new(format!("{ONE_OF}.field.{index}"), branch.optional())
        });
        Schema::new(Kind::Struct(fields.collect())).named(ONE_OF)
    } else {
        branches.pop().unwrap_or_else(any)
    };
    Schema {
        is_optional,
        ..schema
    }
}

/// The type of a value that matches both schemas. Objects get the properties of both.
fn intersect(mut first: Schema, second: Schema) -> Schema {
    if is_named(&first, ANY) {
        return second;
    }
    let has_union = is_named(&first, ONE_OF) || is_named(&second, ONE_OF);
    if let (Kind::Struct(fields), Kind::Struct(more)) = (&mut first.kind, second.kind) {
        if has_union {
            return any();
        }
        let mut names: BTreeSet<_> = fields.iter().map(|field| field.name.clone()).collect();
        fields.extend(
            more.into_iter()
                .filter(|field| names.insert(field.name.clone())),
        );
    }
    first
}
