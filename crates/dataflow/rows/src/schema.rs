//! The columns of a topic's rows: the declared ones, then the system columns that every source has.

mod collation;
mod column_type;
mod domain;

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{Field, Schema, SchemaRef};
use mainstem_schema::SchemaType;
use serde::{Deserialize, Serialize};

use crate::spelling::ValueFormat;
pub use collation::{Collation, Strength, Weights};
pub use column_type::ColumnType;
pub use column_type::{TypeError, storage_type, type_name};
pub use domain::Domain;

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
    pub const AVRO: Self = Self::Registry(SchemaType::Avro);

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
    pub fn scale(self) -> i32 {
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
    pub fn keys(&self) -> impl Iterator<Item = Vec<usize>> {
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
    /// By column name, for columns whose fields a plain conversion doesn't read.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub spellings: BTreeMap<String, ValueFormat>,
    /// By column name. Only columns that come from an Avro schema have one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fallbacks: BTreeMap<String, Fallback>,
    /// The SQL expression of each column that isn't a field of the records, by column name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub computed: BTreeMap<String, String>,
    /// The whole numbers of a view that are `numeric` in PostgreSQL, such as a sum of BIGINTs. Their quotients are exact.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub numerics: Vec<String>,
    /// Set for the result of a view that writes closed windows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed: Option<ClosedWindows>,
    /// True for the result of a view that writes each window about once, but corrects it for the events of a quiet partition.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_corrections: bool,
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
pub const PROCESSING_TIME: &str = "PROCTIME()";

impl TopicSchema {
    /// A source of plain JSON, without a topic and without options.
    pub fn of_json(columns: Vec<Column>) -> Self {
        Self {
            topic: String::new(),
            format: Format::Json,
            time_unit: TimestampUnit::Milliseconds,
            columns,
            primary_key: Vec::new(),
            has_hidden_key: false,
            null: None,
            spellings: BTreeMap::new(),
            fallbacks: BTreeMap::new(),
            computed: BTreeMap::new(),
            closed: None,
            has_corrections: false,
            numerics: Vec::new(),
            follows: None,
            watermark: None,
        }
    }

    /// The columns that are fields of the records.
    pub fn stored_columns(&self) -> impl Iterator<Item = &Column> {
        self.columns
            .iter()
            .filter(|it| !self.computed.contains_key(&it.name))
    }

    /// Their places.
    pub fn stored_places(&self) -> Vec<usize> {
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

    /// True if some text or number stands for NULL.
    pub fn has_null_marks(&self) -> bool {
        self.null.is_some() || self.spellings.values().any(|it| !it.nulls.is_empty())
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
    pub fn queried(&self, with_system_columns: bool) -> impl Iterator<Item = usize> {
        let system = if with_system_columns {
            SYSTEM_COLUMNS.len()
        } else {
            0
        };
        (0..self.shown().len()).chain((self.columns.len()..).take(system))
    }

    /// True for a TABLE that a join can read `FOR SYSTEM_TIME AS OF` an event time.
    pub fn has_versions(&self) -> bool {
        self.is_table() && self.watermark.is_some()
    }

    /// True for a TABLE: a later record replaces the row with the same key.
    pub fn is_table(&self) -> bool {
        !self.primary_key.is_empty()
    }

    /// Whether a sink's table for these rows can hold the `new` ones. It keeps its key, and may get more columns and wider ones.
    pub fn has_room_for(&self, new: &Self) -> bool {
        let key = |rows: &Self| -> Vec<(String, ColumnType)> {
            let key = rows.closed.as_ref().map_or(&rows.primary_key, |it| &it.key);
            let columns = key.iter().filter_map(|at| rows.columns.get(*at));
            columns
                .map(|it| (it.name.clone(), it.column_type.as_read().clone()))
                .collect()
        };
        let mut changed = self.changed_types(new);
        key(self) == key(new) && changed.all(|(old, new)| old.column_type.widens_to(new))
    }

    /// True if `new` only adds nullable columns.
    pub fn only_gains(&self, new: &Self) -> bool {
        let mut rest = new.clone();
        for (at, column) in new.columns.iter().enumerate().rev() {
            if column.nullable && self.columns.iter().all(|it| it.name != column.name) {
                rest.columns.remove(at);
                rest.spellings.remove(&column.name);
                rest.fallbacks.remove(&column.name);
                let time = rest.watermark.iter_mut().map(|it| &mut it.column);
                for later in rest
                    .primary_key
                    .iter_mut()
                    .chain(time)
                    .filter(|it| **it > at)
                {
                    *later -= 1;
                }
            }
        }
        rest == *self && new != self
    }

    /// The name, the type and the spelling of each column, as a statement has them.
    pub fn declarations(&self) -> Vec<String> {
        Vec::from_iter(self.columns.iter().map(|it| {
            let spelling = self.spellings.get(&it.name).cloned().unwrap_or_default();
            format!("{} {}{spelling}", identifier(&it.name), it.column_type)
        }))
    }

    /// The columns that have another type in `new`, each with that type.
    pub fn changed_types<'a>(
        &'a self,
        new: &'a Self,
    ) -> impl Iterator<Item = (&'a Column, &'a ColumnType)> {
        self.columns.iter().filter_map(|old| {
            let new = new.columns.iter().find(|it| it.name == old.name)?;
            (new.column_type != old.column_type).then_some((old, &new.column_type))
        })
    }

    /// The columns that follow the watermark, and by how many microseconds each may trail it.
    pub fn event_times(&self) -> impl Iterator<Item = (usize, i64)> {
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

/// Quotes a name, so that the planner doesn't change its case.
pub fn quoted(name: &str) -> String {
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
