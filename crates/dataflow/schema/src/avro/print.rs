//! Prints a schema byte for byte as Java's `Schema.toString` does. A named type is defined where it
//! first appears, unless it comes from a reference.

use serde_json::Value;

use super::{AvroKind, AvroType, Field, Logical, Named, Properties, Schema, TypeId, split_name};
use crate::SchemaError;
use crate::json_text::{fits_depth, print_array, print_object, print_string};
use crate::limits::AVRO_SCHEMA_DEPTH_MAX;

/// The order of properties and aliases.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Order {
    Original,
    Sorted,
}

struct Printer<'a> {
    schema: &'a Schema,
    order: Order,
    is_defined: Vec<bool>,
}

/// Fails if forward references make the result too deep to parse again.
pub(super) fn print(schema: &Schema, order: Order) -> Result<String, SchemaError> {
    let is_defined = (0..schema.types.len())
        .map(|index| index < schema.first_own.0)
        .collect();
    let json = Printer {
        schema,
        order,
        is_defined,
    }
    .any(schema.root, "", 0);
    let json = json.filter(|json| fits_depth(json, AVRO_SCHEMA_DEPTH_MAX));
    let mut text = String::new();
    print_json(
        &json.ok_or(SchemaError::TooDeep {
            limit: AVRO_SCHEMA_DEPTH_MAX,
        })?,
        &mut text,
    );
    Ok(text)
}

impl Printer<'_> {
    fn any(&mut self, id: TypeId, enclosing: &str, depth: usize) -> Option<Value> {
        if depth > AVRO_SCHEMA_DEPTH_MAX {
            return None;
        }
        let this = &self.schema[id];
        let mut object = Properties::new();
        put(&mut object, "type", this.kind.keyword());
        if let Some(named) = this.kind.named() {
            if std::mem::replace(&mut self.is_defined[id.0], true) {
                return Some(relative(&named.full_name, enclosing).into());
            }
            self.put_name(&mut object, named, enclosing);
        }
        let (namespace, _) = split_name(this.kind.name());
        match &this.kind {
            AvroKind::Union(branches) => {
                return branches
                    .iter()
                    .map(|&branch| self.any(branch, enclosing, depth + 1))
                    .collect();
            }
            AvroKind::Array(items) => put(
                &mut object,
                "items",
                self.any(*items, enclosing, depth + 1)?,
            ),
            AvroKind::Map(values) => put(
                &mut object,
                "values",
                self.any(*values, enclosing, depth + 1)?,
            ),
            AvroKind::Record(record) => {
                let mut fields = Vec::new();
                for field in &record.fields {
                    let field_type = self.any(field.type_id, namespace, depth + 3)?;
                    fields.push(self.field(field, field_type));
                }
                put(&mut object, "fields", fields);
            }
            AvroKind::Enum(enumeration) => {
                put(&mut object, "symbols", &enumeration.symbols[..]);
                put_some(&mut object, "default", enumeration.default.as_deref());
            }
            AvroKind::Fixed(fixed) => put(&mut object, "size", fixed.size),
            primitive if this.properties.is_empty() => return Some(primitive.keyword().into()),
            _ => {}
        }
        self.put_logical_type(&mut object, this);
        self.put_properties(&mut object, &this.properties);
        if let Some(named) = this.kind.named() {
            self.put_aliases(&mut object, &named.aliases, namespace);
        }
        Some(object.into())
    }

    fn field(&self, field: &Field, field_type: Value) -> Value {
        let mut object = Properties::new();
        put(&mut object, "name", field.name.as_str());
        put(&mut object, "type", field_type);
        put_some(&mut object, "doc", field.doc.as_deref());
        put_some(&mut object, "default", field.default.clone());
        put_some(&mut object, "order", field.order);
        self.put_aliases(&mut object, &field.aliases, "");
        self.put_properties(&mut object, &field.properties);
        object.into()
    }

    fn put_name(&self, object: &mut Properties, named: &Named, enclosing: &str) {
        let (namespace, simple) = split_name(&named.full_name);
        put(object, "name", simple);
        if namespace != enclosing {
            put(object, "namespace", namespace);
        }
        let doc = named.doc.as_deref();
        put_some(
            object,
            "doc",
            doc.filter(|doc| self.order == Order::Original || !doc.is_empty()),
        );
    }

    /// Confluent sorts the attributes of a logical type before all other properties.
    fn put_logical_type(&self, object: &mut Properties, this: &AvroType) {
        let keys: &[&str] = match (self.order, this.logical) {
            (Order::Original, _) | (_, None) => &[],
            (_, Some(Logical::Decimal { scale: 0, .. })) => &["logicalType", "precision"],
            (_, Some(Logical::Decimal { .. })) => &["logicalType", "precision", "scale"],
            _ => &["logicalType"],
        };
        for &key in keys {
            put_some(object, key, this.properties.get(key).cloned());
        }
    }

    fn put_properties(&self, object: &mut Properties, properties: &Properties) {
        let mut properties = properties.clone();
        if self.order == Order::Sorted {
            properties.sort_keys();
            properties.values_mut().for_each(Value::sort_all_objects);
        }
        object.extend(properties);
    }

    fn put_aliases(&self, object: &mut Properties, aliases: &[String], namespace: &str) {
        let mut aliases: Vec<_> = aliases.iter().collect();
        if self.order == Order::Sorted {
            aliases.sort();
        }
        if !aliases.is_empty() {
            put(
                object,
                "aliases",
                Value::from_iter(aliases.iter().map(|alias| relative(alias, namespace))),
            );
        }
    }
}

fn put(object: &mut Properties, key: &str, value: impl Into<Value>) {
    object.insert(key.to_owned(), value.into());
}

fn put_some(object: &mut Properties, key: &str, value: Option<impl Into<Value>>) {
    if let Some(value) = value {
        put(object, key, value);
    }
}

/// Drops the enclosing namespace from a name, unless the rest is a keyword.
fn relative<'a>(full_name: &'a str, enclosing: &str) -> &'a str {
    let (namespace, simple) = split_name(full_name);
    let is_keyword = AvroKind::primitive(simple).is_some()
        || matches!(
            simple,
            "record" | "enum" | "fixed" | "array" | "map" | "union"
        );
    if namespace == enclosing && !is_keyword {
        simple
    } else {
        full_name
    }
}

fn print_json(json: &Value, out: &mut String) {
    match json {
        Value::String(text) => print_string(text, out),
        Value::Array(items) => print_array(items, out, print_json),
        Value::Object(members) => print_object(members, out, print_json),
        _ => match json.as_f64().filter(|_| json.is_f64()) {
            Some(number) => out.push_str(&java_double(number)),
            None => out.push_str(&json.to_string()),
        },
    }
}

/// Java's `Double.toString`: `0.001`, `100.0`, `1.0E7`.
fn java_double(number: f64) -> String {
    if number == 0.0 || (1e-3..1e7).contains(&number.abs()) {
        return format!("{number:?}");
    }
    let text = format!("{number:E}");
    if text.contains('.') {
        text
    } else {
        text.replace('E', ".0E")
    }
}
