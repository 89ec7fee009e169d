//! A record as a row of a table.

use mainstem_convert::UNSENT;
use mainstem_plugin::{BadRecord, Record};

use super::config::Settings;
use crate::columns::{self, Typed};

pub(super) struct Row<'a> {
    pub(super) fields: Vec<(&'a str, Typed<'a>)>,
    /// The names of its key. Empty unless it is an upsert.
    pub(super) key: Vec<&'a str>,
    pub(super) is_deleted: bool,
}

impl<'a> Row<'a> {
    /// `None` for a tombstone that means nothing, because rows are only added.
    pub(super) fn of(
        record: &'a Record,
        settings: &'a Settings,
    ) -> Result<Option<Self>, BadRecord> {
        let mut value = Typed::of(&record.value);
        if !value.value.is_null() {
            columns::check_row(&record.value)?;
        }
        if !settings.is_upsert {
            let row = || Self {
                fields: value.fields().collect(),
                key: Vec::new(),
                is_deleted: false,
            };
            return Ok((!value.value.is_null()).then(row));
        }
        value = columns::unwrap_envelope(value)?.ok_or_else(|| {
            BadRecord::truncate("the change event truncates its table; do that in ClickHouse")
        })?;
        let (mut fields, record_key) = (Vec::from_iter(value.fields()), Typed::of(&record.key));
        if let Some((name, _)) = fields.iter().find(|(_, it)| UNSENT.matches(it.value)) {
            return Err(BadRecord::new(format!(
                "the database didn't send {name}; give its table REPLICA IDENTITY FULL"
            )));
        }
        let key = match settings.key.is_empty() {
            true => Vec::from_iter(record_key.fields().map(|(name, _)| name)),
            false => Vec::from_iter(settings.key.iter().map(String::as_str)),
        };
        if key.is_empty() {
            return Err(BadRecord::new(
                "the record's key has no fields; set pk.fields, or check key.converter",
            ));
        }
        for name in &key {
            let whole = (key.len() == 1 && !record_key.has_fields()).then_some(record_key);
            let own = value.field(name);
            match own
                .or(record_key.field(name))
                .or(whole)
                .filter(|it| !it.value.is_null())
            {
                Some(_) if own.is_some() => {}
                Some(part) => fields.push((name, part)),
                None => {
                    return Err(BadRecord::new(format!(
                        "the field {name} of the key is missing or null"
                    )));
                }
            }
        }
        Ok(Some(Self {
            fields,
            key,
            is_deleted: value.value.is_null(),
        }))
    }
}
