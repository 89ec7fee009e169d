//! Turns a record into a change of a row.

use mainstem_plugin::{BadRecord, Datum, Record, Value};

use super::config::Settings;
use super::record_columns::RecordColumns;
use super::unfit;
use crate::columns::{self, Typed, operation, unwrap_envelope};

/// The id column for record keys that have no fields.
const KEY_COLUMN: &str = "_key";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Put,
    /// A change event.
    Delete,
    Tombstone,
    Truncate,
}

pub(super) struct Change {
    pub(super) action: Action,
    /// The new row, or what a change event has of the deleted one.
    pub(super) row: Datum,
    /// Null unless the sink upserts.
    key: Datum,
    may_have_null_ids: bool,
    /// The row before an update, which may have had other ids.
    before: Option<Box<Datum>>,
    /// The value of the route field.
    pub(super) route: Option<Box<str>>,
}

impl Change {
    pub(super) fn of(
        mut record: Record,
        settings: &Settings,
        added: &mut RecordColumns,
    ) -> Result<Self, BadRecord> {
        let mut route = settings.routes.value(&record.value);
        let (mut action, mut before) = (Action::Put, Datum::default());
        let event = Typed::of(&record.value);
        if event.value.is_null() {
            (action, route) = (Action::Tombstone, settings.routes.of_tombstone(&record));
        } else if settings.is_upsert && operation(event).is_some() {
            action = match unwrap_envelope(event)? {
                None => Action::Truncate,
                Some(row) if row.value.is_null() => Action::Delete,
                Some(_) => Action::Put,
            };
            before = take_field(&mut record.value, "before");
            record.value = take_field(&mut record.value, "after");
        }
        settings.surveyed.respell(&mut record.value);
        if settings.has_text_columns {
            unfit::move_to_texts(&mut record.value);
        }
        if settings.has_record_columns {
            record = added.add(record)?;
        }
        let row = match action {
            Action::Put => columns::check_row(&record.value).map(|()| record.value)?,
            _ => std::mem::take(&mut before),
        };
        Ok(Self {
            action,
            row,
            key: if settings.is_upsert {
                record.key
            } else {
                Datum::default()
            },
            may_have_null_ids: settings.has_null_ids,
            before: (!before.value.is_null()).then(|| Box::new(before)),
            route,
        })
    }

    /// The value of one of the id columns: from the row, or else from the record's key.
    pub(super) fn id(&self, name: &str, id_columns: &[String]) -> Option<Typed<'_>> {
        let key = Typed::of(&self.key);
        filled(&self.row, name).or_else(|| match key.has_fields() {
            true => filled(&self.key, name),
            false => (id_columns.len() == 1 && !key.value.is_null()).then_some(key),
        })
    }

    /// Fails unless every id column has a value, or a NULL that the key states.
    pub(super) fn check_ids(&self, id_columns: &[String]) -> Result<(), BadRecord> {
        if self.action == Action::Truncate {
            return Ok(());
        }
        if id_columns.is_empty() {
            return Err(BadRecord::new(
                "the record has no key; name the columns that identify a row in iceberg.tables.default-id-columns",
            ));
        }
        let is_null =
            |name: &str| self.may_have_null_ids && Typed::of(&self.key).field(name).is_some();
        match id_columns
            .iter()
            .find(|name| self.id(name, id_columns).is_none() && !is_null(name))
        {
            Some(name) => Err(BadRecord::new(format!(
                "the id column \"{name}\" has a value neither in the row nor in the record's key"
            ))),
            None => Ok(()),
        }
    }

    /// The row before an update that changes its ids.
    pub(super) fn moved_from(&self, id_columns: &[String]) -> Option<&Datum> {
        let (before, mut is_moved) = (self.before.as_deref()?, false);
        for name in id_columns {
            is_moved |= filled(before, name)?.value != self.id(name, id_columns)?.value;
        }
        is_moved.then_some(before)
    }

    /// The id columns that the record's key implies, sorted. `None` without a key.
    pub(super) fn key_columns(&self) -> Option<Vec<String>> {
        let key = Typed::of(&self.key);
        if !key.has_fields() {
            return (!key.value.is_null()).then(|| vec![KEY_COLUMN.to_owned()]);
        }
        let mut names = Vec::from_iter(key.fields().map(|(name, _)| name.to_owned()));
        names.sort();
        (!names.is_empty()).then_some(names)
    }

    /// A field of the record's key that isn't an id column. Records that differ only there would share a row.
    pub(super) fn unused_key_field(&self, id_columns: &[String]) -> Option<&str> {
        let mut names = Typed::of(&self.key).fields().map(|(name, _)| name);
        names.find(|name| id_columns.iter().all(|id| id != name))
    }
}

fn filled<'a>(parent: &'a Datum, name: &str) -> Option<Typed<'a>> {
    Typed::of(parent)
        .field(name)
        .filter(|field| !field.value.is_null())
}

/// Moves a field out of a value. Null if there is none.
fn take_field(parent: &mut Datum, name: &str) -> Datum {
    let at = Typed::of(parent)
        .fields()
        .position(|(other, _)| other == name);
    match (at, &mut parent.value, &parent.schema) {
        (Some(at), Value::Struct(values), Some(schema)) => Datum::new(
            schema.fields()[at].schema.clone(),
            std::mem::take(&mut values[at]),
        ),
        (Some(at), Value::Map(entries), _) => Datum::schemaless(std::mem::take(&mut entries[at].1)),
        _ => Datum::default(),
    }
}
