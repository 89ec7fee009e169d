//! Kafka Connect's data model: values, and the schemas that describe them.
//!
//! A value holds only its physical form. Its schema adds the width of a number, the names of fields, and the logical type. Schemas are shared, so
//! `Arc::ptr_eq` is a fast way to reuse what was derived from the schema of the previous record.

use std::sync::Arc;

/// Names of the logical types that Kafka Connect defines.
pub mod logical {
    /// Bytes: the unscaled number in big-endian two's complement. The parameter `scale` has the scale.
    pub const DECIMAL: &str = "org.apache.kafka.connect.data.Decimal";
    /// Int32: days since 1970.
    pub const DATE: &str = "org.apache.kafka.connect.data.Date";
    /// Int32: milliseconds since midnight.
    pub const TIME: &str = "org.apache.kafka.connect.data.Time";
    /// Int64: milliseconds since 1970.
    pub const TIMESTAMP: &str = "org.apache.kafka.connect.data.Timestamp";
}

/// A value in its physical form.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Value {
    #[default]
    Null,
    Boolean(bool),
    Int(i64),
    Float(f64),
    String(String),
    Bytes(Vec<u8>),
    Array(Vec<Value>),
    /// Entries in their original order. A JSON object without a schema is a map.
    Map(Vec<(Value, Value)>),
    /// One value for each field of the schema, in the same order.
    Struct(Vec<Value>),
}

impl Value {
    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// The memory of the value with all that it contains. Converters bound the depth.
    pub fn memory_bytes(&self) -> usize {
        let on_heap = match self {
            Self::String(text) => text.len(),
            Self::Bytes(bytes) => bytes.len(),
            Self::Array(items) | Self::Struct(items) => items.iter().map(Self::memory_bytes).sum(),
            Self::Map(entries) => entries
                .iter()
                .map(|(key, value)| key.memory_bytes() + value.memory_bytes())
                .sum(),
            _ => 0,
        };
        size_of::<Self>() + on_heap
    }

    pub fn as_str(&self) -> Option<&str> {
        match self {
            Self::String(text) => Some(text),
            _ => None,
        }
    }

    pub fn as_int(&self) -> Option<i64> {
        match self {
            Self::Int(number) => Some(*number),
            _ => None,
        }
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::String(text.to_owned())
    }
}

/// A physical type.
#[derive(Clone, Debug, PartialEq)]
pub enum Kind {
    Boolean,
    Int8,
    Int16,
    Int32,
    Int64,
    Float32,
    Float64,
    String,
    Bytes,
    Array(Arc<Schema>),
    Map(Arc<Schema>, Arc<Schema>),
    Struct(Vec<Field>),
}

/// A field of a struct.
#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    pub name: String,
    pub schema: Arc<Schema>,
}

impl Field {
    pub fn new(name: impl Into<String>, schema: impl Into<Arc<Schema>>) -> Self {
        Self {
            name: name.into(),
            schema: schema.into(),
        }
    }
}

/// The type of a value.
#[derive(Clone, Debug, PartialEq)]
pub struct Schema {
    pub kind: Kind,
    pub is_optional: bool,
    /// The name of a struct, or of a logical type such as [`logical::DATE`].
    pub name: Option<String>,
    pub version: Option<i32>,
    pub doc: Option<String>,
    /// In their original order, because converters write them in this order.
    pub parameters: Vec<(String, String)>,
    pub default: Option<Value>,
}

impl Schema {
    /// A required value without a name.
    pub fn new(kind: Kind) -> Self {
        Self {
            kind,
            is_optional: false,
            name: None,
            version: None,
            doc: None,
            parameters: Vec::new(),
            default: None,
        }
    }

    /// Version 1 of a logical type.
    pub fn logical(kind: Kind, name: &str) -> Self {
        Self {
            version: Some(1),
            ..Self::new(kind).named(name)
        }
    }

    pub fn decimal(scale: i32) -> Self {
        Self::logical(Kind::Bytes, logical::DECIMAL).with_parameter("scale", scale.to_string())
    }

    #[must_use]
    pub fn optional(self) -> Self {
        Self {
            is_optional: true,
            ..self
        }
    }

    #[must_use]
    pub fn named(self, name: impl Into<String>) -> Self {
        Self {
            name: Some(name.into()),
            ..self
        }
    }

    #[must_use]
    pub fn with_parameter(mut self, name: &str, value: impl Into<String>) -> Self {
        self.parameters.push((name.to_owned(), value.into()));
        self
    }

    pub fn parameter(&self, name: &str) -> Option<&str> {
        let found = self.parameters.iter().find(|(key, _)| key == name);
        found.map(|(_, value)| value.as_str())
    }

    /// Empty unless this is a struct.
    pub fn fields(&self) -> &[Field] {
        match &self.kind {
            Kind::Struct(fields) => fields,
            _ => &[],
        }
    }

    pub fn index_of(&self, field: &str) -> Option<usize> {
        self.fields().iter().position(|found| found.name == field)
    }
}

/// A key or a value of a record. The default is null without a schema: a tombstone.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Datum {
    /// `None` for data without a schema, such as plain JSON.
    pub schema: Option<Arc<Schema>>,
    pub value: Value,
}

impl Datum {
    pub fn new(schema: impl Into<Arc<Schema>>, value: Value) -> Self {
        Self {
            schema: Some(schema.into()),
            value,
        }
    }

    pub fn schemaless(value: Value) -> Self {
        Self {
            schema: None,
            value,
        }
    }
}
