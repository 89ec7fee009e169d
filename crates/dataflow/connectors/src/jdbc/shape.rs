//! The shape of a record: its columns, and where the cell of each one comes from. It is derived once for all records that share it.

use arrow_schema::DataType;
use mainstem_plugin::{BadRecord, Origin};
use mainstem_sinks::{DatabaseValue, RowColumn, Table};

use super::cells;
use super::config::{KeyMode, Settings};
use crate::columns::Typed;

/// The parts of a record that become a row. The value of a deleted row is null.
#[derive(Clone, Copy)]
pub(super) struct Parts<'a> {
    pub(super) topic: &'a str,
    pub(super) key: Typed<'a>,
    pub(super) value: Typed<'a>,
}

pub(super) struct Shape(Vec<Column>);

struct Column {
    name: String,
    source: Source,
    reading: cells::Reading,
    is_key: bool,
}

#[derive(Clone, Copy)]
enum Source {
    Topic,
    Partition,
    Offset,
    Key,
    KeyField(usize),
    ValueField(usize),
}

type Named<'a> = (&'a str, Source);

impl Shape {
    /// Columns are in the order of the value's fields. Columns of the key that the value lacks come first.
    pub(super) fn derive(
        settings: &Settings,
        table: &str,
        parts: Parts<'_>,
    ) -> Result<(Self, Table), BadRecord> {
        let key = key_columns(settings, parts)?;
        let in_key = |name: &str| key.iter().copied().find(|(other, _)| *other == name);
        let is_listed = |name: &str| settings.is_listed(parts.topic, name);
        let mut all = key.clone();
        all.retain(|(name, _)| parts.value.field(name).is_none());
        for (at, (name, _)) in parts.value.fields().enumerate() {
            all.extend(in_key(name).or(is_listed(name).then_some((name, Source::ValueField(at)))));
        }
        let (mut columns, mut definitions) = (Vec::new(), Vec::new());
        for &(name, source) in &all {
            let typed = parts.get(source);
            columns.push(Column {
                name: name.to_owned(),
                source,
                reading: cells::Reading::new(settings.dialect, typed),
                is_key: in_key(name).is_some(),
            });
            let data_type = match source {
                Source::Topic => settings.dialect.column_type(&DataType::Utf8),
                Source::Partition => Some("INT".to_owned()),
                Source::Offset => Some("BIGINT".to_owned()),
                Source::ValueField(_) if in_key(name).is_none() => {
                    cells::value_type(settings.dialect, typed)
                }
                _ => cells::column_type(settings.dialect, typed),
            };
            definitions.push(RowColumn {
                name: spell(settings, name),
                data_type,
            });
        }
        if definitions.iter().all(|column| column.data_type.is_none()) {
            return Err(BadRecord::new(
                "the record has no value to store; check fields.whitelist",
            ));
        }
        let key = key
            .iter()
            .filter_map(|(name, _)| all.iter().position(|(other, _)| other == name));
        let name = spell(settings, table);
        let table = Table::new(settings.dialect, &name, definitions, key.collect());
        Ok((Self(columns), table.map_err(BadRecord::new)?))
    }

    /// The shape of a truncate, which has no columns.
    pub(super) fn bare(settings: &Settings, table: &str) -> Result<(Self, Table), BadRecord> {
        let table = Table::new(
            settings.dialect,
            &spell(settings, table),
            Vec::new(),
            Vec::new(),
        );
        Ok((Self(Vec::new()), table.map_err(BadRecord::new)?))
    }

    /// The indexes of the columns whose values could be times with digits below a microsecond.
    pub(super) fn finer(&self, parts: Parts<'_>) -> impl Iterator<Item = usize> {
        let columns = self.0.iter().enumerate();
        columns.filter_map(move |(at, column)| {
            column
                .reading
                .is_finer(parts.get(column.source))
                .then_some(at)
        })
    }

    pub(super) fn name(&self, column: usize) -> &str {
        &self.0[column].name
    }

    pub(super) fn cells(
        &self,
        settings: &Settings,
        origin: &Origin,
        parts: Parts<'_>,
    ) -> Result<Vec<DatabaseValue<'static>>, BadRecord> {
        let placeholder = settings.placeholder.as_ref();
        let mut cells = Vec::with_capacity(self.0.len());
        for column in &self.0 {
            let typed = parts.get(column.source);
            let cell = match column.source {
                Source::Topic => Ok(DatabaseValue::from(&*origin.partition.topic)),
                Source::Partition => Ok(DatabaseValue::Int(origin.partition.index.into())),
                Source::Offset => Ok(DatabaseValue::Int(origin.offset)),
                _ if typed.value.is_null() && column.is_key => {
                    Err(BadRecord::new("a primary key can't be null"))
                }
                _ if typed.value.is_null() => Ok(DatabaseValue::Null),
                _ if !column.is_key && placeholder.is_some_and(|it| it.matches(typed.value)) => {
                    Ok(DatabaseValue::Unchanged)
                }
                _ => column.reading.cell(typed),
            };
            let named = |cause| BadRecord::new(format!("field \"{}\": {cause}", column.name));
            cells.push(cell.map_err(named)?.into_owned());
        }
        Ok(cells)
    }
}

impl<'a> Parts<'a> {
    fn get(self, source: Source) -> Typed<'a> {
        let field = match source {
            Source::Key => return self.key,
            Source::KeyField(at) => self.key.at(at),
            Source::ValueField(at) => self.value.at(at),
            Source::Topic | Source::Partition | Source::Offset => None,
        };
        field.map_or(Typed::NULL, |(_, value)| value)
    }
}

pub(super) fn spell(settings: &Settings, name: &str) -> String {
    match settings.has_lowercase_names {
        true => name.to_ascii_lowercase(),
        false => name.to_owned(),
    }
}

fn key_columns<'a>(settings: &'a Settings, parts: Parts<'a>) -> Result<Vec<Named<'a>>, BadRecord> {
    let names: Vec<&str> = settings.key_fields.iter().map(String::as_str).collect();
    let kafka = |[topic, partition, offset]: [&'a str; 3]| {
        Ok(vec![
            (topic, Source::Topic),
            (partition, Source::Partition),
            (offset, Source::Offset),
        ])
    };
    match (settings.key_mode, &names[..]) {
        (KeyMode::None, _) => Ok(Vec::new()),
        (KeyMode::Kafka, &[topic, partition, offset]) => kafka([topic, partition, offset]),
        (KeyMode::Kafka, _) => {
            kafka(["__connect_topic", "__connect_partition", "__connect_offset"])
        }
        // The old row of an update stands in for the key.
        (KeyMode::RecordValue, _) if parts.value.value.is_null() => {
            pick(parts.key, names, Source::KeyField)
        }
        (KeyMode::RecordValue, _) => pick(parts.value, names, Source::ValueField),
        (KeyMode::RecordKey, _) if parts.key.value.is_null() => Err(BadRecord::new(
            "the record has no key, but pk.mode is record_key",
        )),
        (KeyMode::RecordKey, _) if parts.key.at(0).is_some() => {
            pick(parts.key, names, Source::KeyField)
        }
        (KeyMode::RecordKey, &[name]) => Ok(vec![(name, Source::Key)]),
        (KeyMode::RecordKey, _) => Err(BadRecord::new(
            "the key has no fields; set pk.fields to the name of its column, or check key.converter",
        )),
    }
}

/// The named fields, or all.
fn pick<'a>(
    from: Typed<'a>,
    mut names: Vec<&'a str>,
    source: fn(usize) -> Source,
) -> Result<Vec<Named<'a>>, BadRecord> {
    if names.is_empty() {
        names.extend(from.fields().map(|(name, _)| name));
        if from.schema.is_none() {
            // `{"a":1,"b":2}` and `{"b":2,"a":1}` are the same key.
            names.sort();
        }
    }
    let found =
        names.into_iter().map(
            |name| match from.fields().position(|(other, _)| other == name) {
                Some(at) => Ok((name, source(at))),
                None => Err(BadRecord::new(format!(
                    "the record has no field \"{name}\"; check pk.fields and pk.mode"
                ))),
            },
        );
    found.collect()
}
