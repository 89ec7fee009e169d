//! The topic and the schemas of a captured table, and the records that its converted rows become.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_plugin::{
    CopyNumber, Datum, Field, Header, Kind, Record, Schema, UnsentValues, Value,
};

use super::envelope::{self, Envelope};
use super::hidden_key::{self, CopyCounter, RowHash};
use super::lost_values::LostValues;
use super::rules::Rules;

pub struct Shape {
    pub topic: Arc<str>,
    pub(super) key: Arc<Schema>,
    pub(super) row: Arc<Schema>,
    source: Arc<Schema>,
    envelope: Arc<Schema>,
    has_tombstones: bool,
    needs_key: bool,
    lost_values: LostValues,
    /// Set if its key is [hidden](hidden_key). That is the last field of its rows.
    copies: Option<CopyCounter>,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "field.name.adjustment.mode gives the columns {} and {} of {table} the same name. Add one to column.exclude.list", .columns[0], .columns[1]
)]
pub struct SharedField {
    table: String,
    columns: [String; 2],
}

impl Shape {
    /// The fields have the names of their columns, which this adjusts.
    pub fn new(
        rules: &Rules,
        (schema, table): (&str, &str),
        source: &Arc<Schema>,
        mut key: Vec<Field>,
        mut row: Vec<Field>,
    ) -> Result<Self, SharedField> {
        let topic = rules.topic(schema, table);
        let namespace = rules.namespace(&topic);
        let copies = (rules.hidden_keys.contains(&topic)).then(CopyCounter::default);
        if copies.is_some() {
            key = vec![envelope::required(
                &hidden_key::name_beside(&row),
                Kind::String,
            )];
            row.extend(key.clone());
        }
        let named = |name: &str, mut fields: Vec<Field>| {
            let mut seen = BTreeMap::new();
            for field in &mut fields {
                let column = std::mem::take(&mut field.name);
                field.name = rules.field_name(&column);
                if let Some(first) = seen.insert(field.name.clone(), column.clone()) {
                    return Err(SharedField {
                        table: format!("{schema}.{table}"),
                        columns: [first, column],
                    });
                }
            }
            Ok(Schema::new(Kind::Struct(fields)).named(format!("{namespace}.{name}")))
        };
        let key = Arc::new(named("Key", key)?);
        let row = Arc::new(named("Value", row)?.optional());
        Ok(Self {
            topic: topic.into(),
            envelope: envelope::schema(&format!("{namespace}.Envelope"), &row, source),
            key,
            row,
            source: source.clone(),
            has_tombstones: rules.has_tombstones,
            needs_key: rules.tables_topic.is_some(),
            lost_values: rules.lost_values.clone(),
            copies,
        })
    }

    pub fn has_hidden_key(&self) -> bool {
        self.copies.is_some()
    }

    /// Call it between two scans of the table, because each numbers equal rows from 1.
    pub fn forget_copies(&mut self) {
        self.copies.as_mut().map(std::mem::take);
    }

    /// The schema of a field of its rows.
    pub fn field(&self, name: &str) -> Option<&Schema> {
        let found = self.row.fields().iter().find(|it| it.name == name);
        found.map(|it| &*it.schema)
    }

    /// Tells the table's readers that the field of a column can't hold one of its values.
    pub fn note_loss(&self, column: &str, loss: &str) {
        self.lost_values.note(&self.topic, column, loss);
    }

    /// Null if the table has no key.
    pub fn key(&mut self, values: Vec<Value>) -> Datum {
        if values.is_empty() {
            return Datum::default();
        }
        allow_nulls(&mut self.key, &values);
        Datum::new(self.key.clone(), Value::Struct(values))
    }

    /// The `before` or `after` of an envelope.
    pub fn row(&mut self, mut values: Vec<Value>) -> Value {
        values.extend(self.has_hidden_key().then(|| "".into()));
        if allow_nulls(&mut self.row, &values) {
            let name = self.envelope.name.as_deref().unwrap_or_default();
            self.envelope = envelope::schema(name, &self.row, &self.source);
        }
        Value::Struct(values)
    }

    /// Appends the record of an event and, after a delete, its tombstone.
    pub fn emit(
        &mut self,
        key: Datum,
        event: Envelope,
        header: Option<Header>,
        records: &mut Vec<Record>,
    ) {
        if self.has_hidden_key() && event.operation != 't' {
            self.emit_copies(event, records);
        } else if !(self.needs_key && self.key.fields().is_empty()) {
            self.append(key, event, header, records);
        }
    }

    /// The key depends on all values, so an update is a delete and a create.
    fn emit_copies(&mut self, event: Envelope, records: &mut Vec<Record>) {
        let hashed = |row: Value| match row {
            Value::Struct(values) => {
                let own = &values[..values.len() - 1];
                Some((RowHash::of(self.row.fields(), own), values))
            }
            _ => None,
        };
        let (old, new) = (hashed(event.before), hashed(event.after));
        if old.as_ref().map(|it| it.0) == new.as_ref().map(|it| it.0) {
            return;
        }
        let added = if event.operation == 'r' { 'r' } else { 'c' };
        for (operation, row) in [('d', old), (added, new)] {
            let Some((hash, mut values)) = row else {
                continue;
            };
            let key = Value::String(match (operation, &mut self.copies) {
                ('r', Some(copies)) => copies.next_key(hash),
                _ => hash.prefix(),
            });
            values.pop();
            values.push(key.clone());
            let (before, after, numbers): (_, _, &[_]) = match operation {
                // After the delete, the next number is the one that its tombstone needs.
                'd' => (
                    Value::Struct(values),
                    Value::Null,
                    &[CopyNumber::Last, CopyNumber::Next],
                ),
                'c' => (Value::Null, Value::Struct(values), &[CopyNumber::Next]),
                _ => (Value::Null, Value::Struct(values), &[]),
            };
            let part = Envelope {
                before,
                after,
                source: event.source.clone(),
                operation,
                unix_micros: event.unix_micros,
            };
            let (first, key) = (records.len(), self.key(vec![key]));
            self.append(key, part, None, records);
            for (record, number) in records[first..].iter_mut().zip(numbers) {
                record.unsent = Some(Box::new(UnsentValues {
                    copy_number: Some(*number),
                    ..UnsentValues::default()
                }));
            }
        }
    }

    fn append(
        &self,
        key: Datum,
        event: Envelope,
        header: Option<Header>,
        records: &mut Vec<Record>,
    ) {
        let mut record = Record {
            topic: self.topic.clone(),
            key,
            headers: Vec::from_iter(header),
            ..Record::default()
        };
        let tombstone = (event.operation == 'd' && self.has_tombstones).then(|| record.clone());
        record.value = Datum::new(self.envelope.clone(), event.into_value());
        records.push(record);
        records.extend(tombstone);
    }
}

/// Makes the fields optional that are null here, as in a change from before `SET NOT NULL`. Returns true if the schema changed.
fn allow_nulls(schema: &mut Arc<Schema>, values: &[Value]) -> bool {
    let is_refused = |field: &Field, value: &Value| value.is_null() && !field.schema.is_optional;
    let is_changed =
        (schema.fields().iter().zip(values)).any(|(field, value)| is_refused(field, value));
    if is_changed && let Kind::Struct(fields) = &mut Arc::make_mut(schema).kind {
        for (field, value) in fields.iter_mut().zip(values) {
            if is_refused(field, value) {
                Arc::make_mut(&mut field.schema).is_optional = true;
            }
        }
    }
    is_changed
}
