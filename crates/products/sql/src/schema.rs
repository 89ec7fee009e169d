//! The columns of a topic's rows: the declared ones, then the system columns that every source has.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit};
use mainstem_schema::SchemaType;
use serde::{Deserialize, Serialize};

use crate::limits::{FIELD_NAME_BYTES_MAX, NESTING_MAX, TYPE_PARTS_MAX};
use crate::shape::{KEY, VALUE, map_parts};

/// The type of a declared column.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ColumnType {
    /// `BOOLEAN`
    Boolean,
    /// `INT`
    Int,
    /// `BIGINT`
    BigInt,
    /// `DOUBLE`
    Double,
    /// `DECIMAL(precision, scale)`
    Decimal(u8, i8),
    /// `TEXT`
    Text,
    /// `TIMESTAMP`: microseconds in UTC
    Timestamp,
    /// `DATE`
    Date,
    /// `ARRAY<element>`
    Array(Box<Self>),
    /// `ROW<name type, ...>`
    Row(Vec<(String, Self)>),
    /// `MAP<key, value>`. The key is TEXT, INT or BIGINT.
    Map(Box<Self>, Box<Self>),
}

impl ColumnType {
    /// The column type for an Arrow type.
    pub fn of(data_type: &DataType) -> Option<Self> {
        Some(match data_type {
            DataType::Boolean => Self::Boolean,
            DataType::Int32 => Self::Int,
            DataType::Int64 => Self::BigInt,
            DataType::Float64 => Self::Double,
            DataType::Decimal128(precision, scale) if *scale >= 0 => {
                Self::Decimal(*precision, *scale)
            }
            DataType::Utf8 => Self::Text,
            DataType::Timestamp(TimeUnit::Microsecond, None) => Self::Timestamp,
            DataType::Date32 => Self::Date,
            DataType::List(element) => match map_parts(data_type) {
                Some((key, value)) => Self::Map(Self::of(key)?.into(), Self::of(value)?.into()),
                None => Self::Array(Self::of(element.data_type())?.into()),
            },
            DataType::Struct(fields) => {
                let fields = fields
                    .iter()
                    .map(|it| Some((it.name().clone(), Self::of(it.data_type())?)));
                Self::Row(fields.collect::<Option<_>>()?)
            }
            _ => return None,
        })
    }

    /// True for ARRAY, ROW and MAP.
    pub fn is_nested(&self) -> bool {
        matches!(self, Self::Array(_) | Self::Row(_) | Self::Map(..))
    }

    /// TEXT in place of a nested type. It holds the value as JSON.
    pub(crate) fn flat(&self) -> Self {
        if self.is_nested() {
            Self::Text
        } else {
            self.clone()
        }
    }

    /// The types in all its levels. Example: 4 for `ARRAY<ROW<a INT, b INT>>`.
    pub(crate) fn parts(&self) -> usize {
        1 + match self {
            Self::Array(inner) | Self::Map(_, inner) => inner.parts(),
            Self::Row(fields) => fields.iter().map(|(_, it)| it.parts()).sum(),
            _ => 0,
        }
    }

    /// Fails if no column may have this type.
    pub(crate) fn check(&self) -> Result<(), TypeError> {
        match self.parts() > TYPE_PARTS_MAX {
            true => Err(TypeError::Parts),
            false => self.check_at(0),
        }
    }

    fn check_at(&self, depth: usize) -> Result<(), TypeError> {
        match self {
            _ if depth > NESTING_MAX => Err(TypeError::Depth),
            Self::Map(key, _) if !matches!(**key, Self::Text | Self::Int | Self::BigInt) => {
                Err(TypeError::Key)
            }
            Self::Array(inner) | Self::Map(_, inner) => inner.check_at(depth + 1),
            Self::Row(fields) if fields.is_empty() => Err(TypeError::Empty),
            Self::Row(fields) => fields
                .iter()
                .enumerate()
                .try_for_each(|(at, (name, inner))| {
                    if !(1..=FIELD_NAME_BYTES_MAX).contains(&name.len()) || name == KEY {
                        return Err(TypeError::Name);
                    }
                    match fields[..at].iter().any(|(other, _)| other == name) {
                        true => Err(TypeError::Twice(name.clone())),
                        false => inner.check_at(depth + 1),
                    }
                }),
            _ => Ok(()),
        }
    }

    /// `None` unless `0 <= scale <= precision <= 38`.
    pub(crate) fn decimal(precision: u64, scale: i64) -> Option<Self> {
        let (precision, scale) = (u8::try_from(precision).ok()?, i8::try_from(scale).ok()?);
        let fits = (1..=38).contains(&precision) && scale >= 0 && scale.unsigned_abs() <= precision;
        fits.then_some(Self::Decimal(precision, scale))
    }

    /// The Arrow type that stores it.
    pub fn arrow(&self) -> DataType {
        let field = |name: &str, of: &Self| Field::new(name, of.arrow(), true);
        match self {
            Self::Boolean => DataType::Boolean,
            Self::Int => DataType::Int32,
            Self::BigInt => DataType::Int64,
            Self::Double => DataType::Float64,
            Self::Decimal(precision, scale) => DataType::Decimal128(*precision, *scale),
            Self::Text => DataType::Utf8,
            Self::Timestamp => DataType::Timestamp(TimeUnit::Microsecond, None),
            Self::Date => DataType::Date32,
            Self::Array(element) => DataType::new_list(element.arrow(), true),
            Self::Row(fields) => {
                DataType::Struct(fields.iter().map(|(name, of)| field(name, of)).collect())
            }
            Self::Map(key, value) => {
                let entry = vec![field(KEY, key), field(VALUE, value)];
                DataType::new_list(DataType::Struct(entry.into()), true)
            }
        }
    }
}

impl std::fmt::Display for ColumnType {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Boolean => out.write_str("BOOLEAN"),
            Self::Int => out.write_str("INT"),
            Self::BigInt => out.write_str("BIGINT"),
            Self::Double => out.write_str("DOUBLE"),
            Self::Decimal(precision, scale) => write!(out, "DECIMAL({precision},{scale})"),
            Self::Text => out.write_str("TEXT"),
            Self::Timestamp => out.write_str("TIMESTAMP"),
            Self::Date => out.write_str("DATE"),
            Self::Array(element) => write!(out, "ARRAY<{element}>"),
            Self::Map(key, value) => write!(out, "MAP<{key}, {value}>"),
            Self::Row(fields) => {
                let fields = fields
                    .iter()
                    .map(|(name, of)| format!("{} {of}", identifier(name)));
                write!(out, "ROW<{}>", Vec::from_iter(fields).join(", "))
            }
        }
    }
}

/// Why no column may have a nested type.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TypeError {
    #[error("a type has at most {NESTING_MAX} levels of ARRAY, ROW and MAP")]
    Depth,
    #[error("a type has at most {TYPE_PARTS_MAX} parts")]
    Parts,
    #[error("the key of a MAP must be TEXT, INT or BIGINT")]
    Key,
    #[error("a ROW needs a field")]
    Empty,
    #[error("the name of a field has 1 to {FIELD_NAME_BYTES_MAX} bytes, and isn't {KEY}")]
    Name,
    #[error("field \"{0}\" appears twice")]
    Twice(String),
}

/// SQL's name for a type, in a message.
pub(crate) fn type_name(data_type: &DataType) -> String {
    match data_type {
        DataType::Null => "NULL".to_owned(),
        DataType::Int8 => "TINYINT".to_owned(),
        DataType::Int16 => "SMALLINT".to_owned(),
        DataType::Float32 => "REAL".to_owned(),
        _ => {
            let stored = storage_type(data_type);
            let found = ColumnType::of(stored.as_ref().unwrap_or(data_type));
            found.map_or_else(|| data_type.to_string(), |it| it.to_string())
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Column {
    /// Lower case unless it was quoted.
    pub name: String,
    pub column_type: ColumnType,
    /// False after `NOT NULL` and for a primary key.
    pub nullable: bool,
}

/// How a record's value is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Format {
    /// A JSON object. Fields match columns by name.
    Json,
    /// A change event of Debezium, as JSON. Only for a TABLE.
    Debezium,
    /// One line of CSV. Fields match columns by position.
    Csv { delimiter: u8 },
    /// The whole value is the only column.
    Text,
    /// A schema id and a payload, in Confluent's wire format. Fields match columns by name.
    Registry(SchemaType),
    /// A change event of Debezium, as Avro in that format. Only for a TABLE.
    DebeziumAvro,
}

impl Format {
    pub(crate) const AVRO: Self = Self::Registry(SchemaType::Avro);

    pub fn is_debezium(self) -> bool {
        matches!(self, Self::Debezium | Self::DebeziumAvro)
    }

    /// `None` if the format doesn't use the schema registry.
    pub fn schema_type(self) -> Option<SchemaType> {
        match self {
            Self::Registry(schema_type) => Some(schema_type),
            Self::DebeziumAvro => Some(SchemaType::Avro),
            Self::Json | Self::Debezium | Self::Csv { .. } | Self::Text => None,
        }
    }
}

/// How to fill a column if a record's Avro schema has no field of its name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fallback {
    /// Earlier names of the field.
    pub aliases: Vec<String>,
    /// As JSON.
    pub default: Option<String>,
}

/// The unit of numbers in `TIMESTAMP` columns. They count from 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TimestampUnit {
    Seconds,
    /// The default.
    Milliseconds,
    Microseconds,
}

impl TimestampUnit {
    /// The power of ten between the unit and a microsecond. Example: 3 for milliseconds.
    pub(crate) fn scale(self) -> i32 {
        match self {
            Self::Seconds => 6,
            Self::Milliseconds => 3,
            Self::Microseconds => 0,
        }
    }
}

/// The event time of a source, and how far its records may be out of order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watermark {
    /// An index into [`TopicSchema::arrow`], so it can be `_time`.
    pub column: usize,
    /// In microseconds.
    pub delay: i64,
}

/// Rows that are written once, in the order of their windows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClosedWindows {
    /// The columns that identify a row. Empty if the query leaves them out.
    pub key: Vec<usize>,
    /// The columns that have a bound of the window, and how many microseconds each is before the watermark's column.
    pub bounds: Vec<(usize, i64)>,
}

impl ClosedWindows {
    /// All sets of columns that identify a row: any bound can stand for its window.
    pub(crate) fn keys(&self) -> impl Iterator<Item = Vec<usize>> {
        let bounds = || self.bounds.iter().map(|(at, _)| *at);
        let with = move |bound| {
            self.key
                .iter()
                .map(|at| {
                    if bounds().any(|other| other == *at) {
                        bound
                    } else {
                        *at
                    }
                })
                .collect()
        };
        std::iter::once(self.key.clone())
            .chain(bounds().map(with))
            .filter(|key| !key.is_empty())
    }
}

/// A topic with the columns of its records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicSchema {
    pub topic: String,
    pub format: Format,
    pub time_unit: TimestampUnit,
    pub columns: Vec<Column>,
    /// Indexes of the primary key's columns. Empty for a SOURCE.
    pub primary_key: Vec<usize>,
    /// True if the last column is a key that a view has added to its result. Sinks copy it, but queries don't see it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_hidden_key: bool,
    /// The text that means NULL, such as `NA`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub null: Option<String>,
    /// By column name. Only columns that come from an Avro schema have one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fallbacks: BTreeMap<String, Fallback>,
    /// The SQL expression of each column that isn't a field of the records, by column name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub computed: BTreeMap<String, String>,
    /// Set for the result of a view that writes closed windows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed: Option<ClosedWindows>,
    /// Set for the result of a view that keeps the partitions of this topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follows: Option<String>,
    /// That of a TABLE names the time from which a version holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watermark: Option<Watermark>,
}

/// System columns. `SELECT *` leaves them out.
pub const SYSTEM_COLUMNS: [(&str, ColumnType); 4] = [
    ("_key", ColumnType::Text),
    ("_partition", ColumnType::Int),
    ("_offset", ColumnType::BigInt),
    ("_time", ColumnType::Timestamp),
];

/// The expression of a column with the processing time.
pub(crate) const PROCESSING_TIME: &str = "PROCTIME()";

impl TopicSchema {
    /// The columns that are fields of the records.
    pub fn stored_columns(&self) -> impl Iterator<Item = &Column> {
        self.columns
            .iter()
            .filter(|it| !self.computed.contains_key(&it.name))
    }

    /// Their places.
    pub(crate) fn stored_places(&self) -> Vec<usize> {
        let is_stored = |at: &usize| !self.computed.contains_key(&self.columns[*at].name);
        (0..self.columns.len()).filter(is_stored).collect()
    }

    /// The same topic without its computed columns: what its records hold.
    pub fn stored(&self) -> Self {
        let places = self.stored_places();
        let moved = |at: usize| match at.checked_sub(self.columns.len()) {
            Some(system) => Some(places.len() + system),
            None => places.binary_search(&at).ok(),
        };
        Self {
            columns: self.stored_columns().cloned().collect(),
            primary_key: self.primary_key.iter().copied().filter_map(moved).collect(),
            watermark: self.watermark.and_then(|it| {
                Some(Watermark {
                    column: moved(it.column)?,
                    ..it
                })
            }),
            computed: BTreeMap::new(),
            ..self.clone()
        }
    }

    /// True for a column that is declared `AS PROCTIME()`.
    pub fn is_processing_time(&self, column: usize) -> bool {
        let text = self
            .columns
            .get(column)
            .and_then(|it| self.computed.get(&it.name));
        text.is_some_and(|text| text == PROCESSING_TIME)
    }

    /// The columns of `SELECT *`.
    pub fn shown(&self) -> &[Column] {
        &self.columns[..self
            .columns
            .len()
            .saturating_sub(self.has_hidden_key.into())]
    }

    /// The columns that a query can use, as indexes into [`Self::arrow`].
    pub(crate) fn queried(&self, with_system_columns: bool) -> impl Iterator<Item = usize> {
        let system = if with_system_columns {
            SYSTEM_COLUMNS.len()
        } else {
            0
        };
        (0..self.shown().len()).chain((self.columns.len()..).take(system))
    }

    /// True for a TABLE that a join can read `FOR SYSTEM_TIME AS OF` an event time.
    pub(crate) fn has_versions(&self) -> bool {
        self.is_table() && self.watermark.is_some()
    }

    /// True for a TABLE: a later record replaces the row with the same key.
    pub fn is_table(&self) -> bool {
        !self.primary_key.is_empty()
    }

    /// Whether a sink's table for these rows can hold the `new` ones. Sinks add columns, but don't change them.
    pub fn has_room_for(&self, new: &Self) -> bool {
        let key = |rows: &Self| -> Vec<String> {
            let key = rows.closed.as_ref().map_or(&rows.primary_key, |it| &it.key);
            let columns = key.iter().filter_map(|at| rows.columns.get(*at));
            columns.map(|column| column.name.clone()).collect()
        };
        let keeps_type = |old: &Column| {
            let mut columns = new.columns.iter();
            columns.all(|new| new.name != old.name || new.column_type == old.column_type)
        };
        key(self) == key(new) && self.columns.iter().all(keeps_type)
    }

    /// The columns that follow the watermark, and by how many microseconds each may trail it.
    pub(crate) fn event_times(&self) -> impl Iterator<Item = (usize, i64)> {
        let bounds = self
            .closed
            .iter()
            .flat_map(|closed| closed.bounds.iter().copied());
        bounds.chain(
            self.watermark
                .filter(|_| !self.is_table())
                .map(|watermark| (watermark.column, 0)),
        )
    }

    /// The declared columns, then the system columns.
    pub fn arrow(&self) -> SchemaRef {
        let declared = self
            .columns
            .iter()
            .map(|column| Field::new(&column.name, column.column_type.arrow(), column.nullable));
        let system = SYSTEM_COLUMNS
            .iter()
            .map(|(name, column_type)| Field::new(*name, column_type.arrow(), *name == "_key"));
        Arc::new(Schema::new(declared.chain(system).collect::<Vec<_>>()))
    }
}

/// The variant of a type that topics can store. `None` if it needs no cast.
pub(crate) fn storage_type(found: &DataType) -> Option<DataType> {
    let stored =
        |part: &Field| storage_type(part.data_type()).unwrap_or_else(|| part.data_type().clone());
    match found {
        DataType::List(element) => {
            Some(DataType::new_list(stored(element), true)).filter(|it| it != found)
        }
        DataType::Struct(fields) => {
            let fields = fields
                .iter()
                .map(|it| Field::new(it.name(), stored(it), true));
            Some(DataType::Struct(fields.collect())).filter(|it| it != found)
        }
        DataType::Timestamp(unit, None) if *unit != TimeUnit::Microsecond => {
            Some(DataType::Timestamp(TimeUnit::Microsecond, None))
        }
        DataType::Utf8View | DataType::LargeUtf8 => Some(DataType::Utf8),
        DataType::Int8 | DataType::Int16 | DataType::UInt8 | DataType::UInt16 => {
            Some(DataType::Int32)
        }
        // row_number() and rank()
        DataType::UInt32 | DataType::UInt64 => Some(DataType::Int64),
        DataType::Float32 => Some(DataType::Float64),
        _ => None,
    }
}

/// Quotes a name, so that the planner doesn't change its case.
pub(crate) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Quotes a name only if it needs that.
pub fn identifier(name: &str) -> String {
    let is_plain = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_');
    let starts_well = !name.starts_with(|first: char| first.is_ascii_digit());
    match name.bytes().all(is_plain) && starts_well && !matches!(name, "primary" | "if") {
        true => name.to_owned(),
        false => quoted(name),
    }
}

/// Finds a name exactly, or else in another case.
pub fn named<'a, T>(all: &'a [T], name: &str, name_of: fn(&T) -> &str) -> Option<&'a T> {
    let exact = all.iter().find(|item| name_of(item) == name);
    exact.or_else(|| {
        all.iter()
            .find(|item| name_of(item).eq_ignore_ascii_case(name))
    })
}
