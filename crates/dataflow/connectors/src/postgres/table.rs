//! A captured table: its topic, its schemas, and the conversion of its rows.
//!
//! The stream has the names and types of columns as they were at a change. NOT NULL and defaults come from the catalog, which may be newer.

use mainstem_plugin::{Datum, Field, Value};
use mainstem_rows::description::DescribedColumn;

use super::catalog::{ColumnEntry, TypeEntry};
use super::error::{CaptureError, Result};
use super::pgoutput::{Cell, Relation, RelationColumn};
use super::provenance::SOURCE;
use super::settings::Settings;
use super::values::{Mapping, described};
use crate::cdc::nulls;
use crate::cdc::shape::Shape;

pub struct Table {
    pub relation: Relation,
    /// The catalog's entry for each column of the relation.
    pub entries: Vec<ColumnEntry>,
    pub is_in_snapshot: bool,
    /// The columns of its rows, for SQL.
    pub described: Vec<DescribedColumn>,
    pub shape: Shape,
    /// What the conversion can't preserve. The caller takes these.
    pub warnings: Vec<String>,
    key: Projection,
    value: Projection,
}

/// Some columns of a row.
struct Projection {
    columns: Vec<Column>,
}

struct Column {
    index: usize,
    mapping: Mapping,
    field: Field,
    /// What stands for [`Cell::Unchanged`]. Null if the type has no room for a placeholder.
    unchanged: Value,
    /// What stands for [`Cell::NotSent`].
    not_sent: Value,
    /// True if nothing restores an unchanged value that has no placeholder.
    loses_unchanged: bool,
    sends_unfit: bool,
    /// The warning for the first NULL.
    null_warning: Option<String>,
}

impl Table {
    pub fn new(
        settings: &Settings,
        relation: Relation,
        catalog: &[ColumnEntry],
        types: &[TypeEntry],
    ) -> Result<Self> {
        let config = &settings.config;
        let table = relation.full_name();
        let entries = match_entries(&relation, catalog);
        let mapping = |index: usize| Mapping::new(config, types, &relation.columns[index]);
        let column =
            |index: usize, mapping| Column::new(settings, &table, index, &entries[index], mapping);
        // A key without one of its columns wouldn't be unique, so unknown types stay.
        let topic = settings.topic(&relation.schema, &relation.name);
        let key = match settings.hidden_keys.contains(&topic) {
            true => Vec::new(),
            false => key_columns(settings, &relation, &entries)?,
        };
        let key = key.into_iter().map(|index| {
            column(
                index,
                mapping(index).unwrap_or_else(|| Mapping::unknown(config)),
            )
        });
        let (mut value, mut warnings) = (Vec::new(), Vec::new());
        for (index, RelationColumn { name, .. }) in relation.columns.iter().enumerate() {
            match mapping(index) {
                _ if !settings.captures_column(&table, name) => {}
                Some(mapping) => value.push(column(index, mapping)),
                None => warnings.push(format!(
                    "{table}.{name} is left out, because its type is unknown. Set include.unknown.datatypes=true, or add it to column.exclude.list"
                )),
            }
        }
        let [key, value] = [key.collect(), value].map(|columns| Projection { columns });
        let name = (&*relation.schema, &*relation.name);
        let describe = |it: &Column| described(&entries[it.index], types, &it.field.schema);
        Ok(Self {
            described: value.columns.iter().map(describe).collect(),
            shape: Shape::new(settings, name, &SOURCE, key.fields(), value.fields())?,
            is_in_snapshot: settings.is_in_snapshot(&table),
            relation,
            entries,
            warnings,
            key,
            value,
        })
    }

    pub fn key(&mut self, row: &[Cell]) -> Result<Datum> {
        let values = self
            .key
            .convert((&self.relation, &self.shape), row, &mut self.warnings)?;
        Ok(self.shape.key(values))
    }

    pub fn value(&mut self, row: &[Cell]) -> Result<Value> {
        let values = self
            .value
            .convert((&self.relation, &self.shape), row, &mut self.warnings)?;
        Ok(self.shape.row(values))
    }

    /// What stands for an unchanged large value in each field of a row.
    pub fn placeholders(&self) -> Vec<Value> {
        let columns = self.value.columns.iter();
        columns.map(|column| column.unchanged.clone()).collect()
    }

    /// The places of the fields that an update has left out.
    pub fn unchanged(&self, row: &[Cell]) -> Vec<usize> {
        let columns = self.value.columns.iter().enumerate();
        let found = columns.filter(|(_, it)| row.get(it.index) == Some(&Cell::Unchanged));
        found.map(|(at, _)| at).collect()
    }

    /// True if an old row may have only its key. A partition sends nulls for the rest if its parent has `REPLICA IDENTITY FULL`.
    pub fn may_be_partial(&self, old: &[Cell]) -> bool {
        let others = || {
            let columns = self.value.columns.iter();
            let columns = columns.filter(|it| self.key_indexes().all(|index| index != it.index));
            columns.filter_map(|it| old.get(it.index))
        };
        others().any(|it| *it == Cell::NotSent)
            || (others().next().is_some() && others().all(|it| *it == Cell::Null))
    }

    pub fn key_indexes(&self) -> impl Iterator<Item = usize> {
        self.key.columns.iter().map(|column| column.index)
    }

    pub fn key_names(&self) -> Vec<String> {
        self.key.names(&self.relation)
    }

    pub fn value_names(&self) -> Vec<String> {
        self.value.names(&self.relation)
    }

    /// The key as PostgreSQL prints it.
    pub fn key_texts(&self, row: &[Cell]) -> Vec<String> {
        self.key_indexes()
            .filter_map(|index| Some(row.get(index)?.text()?.to_owned()))
            .collect()
    }

    /// True if the key or the value has this column.
    pub fn is_needed(&self, index: usize) -> bool {
        self.key
            .columns
            .iter()
            .chain(&self.value.columns)
            .any(|column| column.index == index)
    }
}

impl Column {
    fn new(
        settings: &Settings,
        table: &str,
        index: usize,
        entry: &ColumnEntry,
        mapping: Mapping,
    ) -> Self {
        let config = &settings.config;
        let mut schema = mapping.schema.clone();
        schema.is_optional |= !entry.is_required;
        schema.default = entry
            .default
            .as_ref()
            .and_then(|sql| mapping.default_value(sql));
        let name = settings.field_name(&entry.name);
        let unchanged = mapping.placeholder(config.text("unavailable.value.placeholder"));
        Self {
            index,
            loses_unchanged: unchanged.is_null() && settings.tables_topic.is_none(),
            unchanged,
            not_sent: match entry.is_required {
                true => schema.default.as_ref().unwrap_or(&mapping.zero).clone(),
                false => Value::Null,
            },
            sends_unfit: settings.sends_unfit,
            null_warning: nulls::warning(config, table, &name, &schema),
            field: Field::new(&entry.name, schema),
            mapping,
        }
    }
}

impl Projection {
    fn fields(&self) -> Vec<Field> {
        self.columns
            .iter()
            .map(|column| column.field.clone())
            .collect()
    }

    fn names(&self, relation: &Relation) -> Vec<String> {
        let name = |column: &Column| relation.columns[column.index].name.clone();
        self.columns.iter().map(name).collect()
    }

    fn convert(
        &mut self,
        (relation, shape): (&Relation, &Shape),
        row: &[Cell],
        warnings: &mut Vec<String>,
    ) -> Result<Vec<Value>> {
        let mut values = Vec::with_capacity(self.columns.len());
        for Column {
            index,
            mapping,
            field,
            unchanged,
            not_sent,
            loses_unchanged,
            sends_unfit,
            null_warning,
        } in &mut self.columns
        {
            if let Some(Cell::Text(text)) = row.get(*index)
                && *sends_unfit
                && mapping.is_unfit(text)
            {
                values.push(Value::String(text.to_string()));
                continue;
            }
            if let Some(Cell::Text(text)) = row.get(*index)
                && let Some(loss) = mapping.take_loss(text)
            {
                shape.note_loss(&field.name, loss);
                warnings.push(format!(
                    "in {}.{}, {loss}",
                    relation.full_name(),
                    field.name
                ));
            }
            values.push(match row.get(*index) {
                Some(Cell::Text(text)) => mapping.parse(text).ok_or_else(|| CaptureError::BadValue {
                    table: relation.full_name(),
                    column: relation.columns[*index].name.clone(),
                })?,
                Some(Cell::NotSent) => not_sent.clone(),
                Some(Cell::Null) => {
                    warnings.extend(null_warning.take());
                    Value::Null
                }
                Some(Cell::Unchanged) => {
                    if *loses_unchanged {
                        let (table, name) = (relation.full_name(), &field.name);
                        warnings.push(format!(
                            "an unchanged value of {table}.{name} became null, because its type has no placeholder. \
                             Run ALTER TABLE {table} REPLICA IDENTITY FULL"
                        ));
                    }
                    unchanged.clone()
                }
                None => return Err(CaptureError::Malformed("row")),
            });
        }
        Ok(values)
    }
}

/// Fails unless deletes will have the key that the catalog or the options name.
pub fn check_key(settings: &Settings, relation: &Relation, catalog: &[ColumnEntry]) -> Result<()> {
    let key = custom_key(settings, relation)?
        .unwrap_or_else(|| catalog_key(&match_entries(relation, catalog)));
    require_sent(relation, &key)
}

fn key_columns(
    settings: &Settings,
    relation: &Relation,
    entries: &[ColumnEntry],
) -> Result<Vec<usize>> {
    if let Some(key) = custom_key(settings, relation)? {
        return require_sent(relation, &key).map(|()| key);
    }
    let key = catalog_key(entries);
    if !key.is_empty() && require_sent(relation, &key).is_ok() || relation.has_full_identity {
        return Ok(key);
    }
    // The table or its key has been dropped since. The replica identity was the key then.
    Ok((0..entries.len())
        .filter(|&index| relation.columns[index].is_identity)
        .collect())
}

fn catalog_key(entries: &[ColumnEntry]) -> Vec<usize> {
    let mut key =
        Vec::from_iter((0..entries.len()).filter(|&index| entries[index].key_rank.is_some()));
    key.sort_by_key(|&index| entries[index].key_rank);
    key
}

fn custom_key(settings: &Settings, relation: &Relation) -> Result<Option<Vec<usize>>> {
    let table = relation.full_name();
    match settings.custom_key(&table, relation.columns.iter().map(|column| &*column.name)) {
        Some(key) if key.is_empty() => Err(CaptureError::NoKeyColumn(table)),
        key => Ok(key),
    }
}

fn require_sent(relation: &Relation, key: &[usize]) -> Result<()> {
    let has_deletes = relation.columns.iter().any(|column| column.is_identity);
    match key
        .iter()
        .map(|&index| &relation.columns[index])
        .find(|column| !column.is_identity)
    {
        Some(column) if has_deletes => Err(CaptureError::KeyNotSent {
            table: relation.full_name(),
            column: column.name.clone(),
        }),
        _ => Ok(()),
    }
}

/// Finds each column in the catalog by its name or, if it has been renamed since, by its place and type.
fn match_entries(relation: &Relation, catalog: &[ColumnEntry]) -> Vec<ColumnEntry> {
    let is_new = |entry: &&ColumnEntry| {
        relation
            .columns
            .iter()
            .all(|column| column.name != entry.name)
    };
    let find = |(index, column): (usize, &RelationColumn)| {
        let renamed = || {
            catalog
                .get(index)
                .filter(is_new)
                .filter(|entry| entry.type_oid == column.type_oid)
        };
        let found = catalog
            .iter()
            .find(|entry| entry.name == column.name)
            .or_else(renamed);
        let entry = found.cloned().unwrap_or_else(|| ColumnEntry {
            is_required: column.is_identity && !relation.has_full_identity,
            ..ColumnEntry::default()
        });
        ColumnEntry {
            name: column.name.clone(),
            ..entry
        }
    };
    relation.columns.iter().enumerate().map(find).collect()
}
