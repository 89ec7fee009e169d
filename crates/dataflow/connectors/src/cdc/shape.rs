//! The topic and the schemas of a captured table, and the records that its converted rows become.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_plugin::{Datum, Field, Header, Kind, Record, Schema, Value};

use super::envelope::{self, Envelope};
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
        key: Vec<Field>,
        row: Vec<Field>,
    ) -> Result<Self, SharedField> {
        let topic = rules.topic(schema, table);
        let namespace = rules.namespace(&topic);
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
        })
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
    pub fn row(&mut self, values: Vec<Value>) -> Value {
        if allow_nulls(&mut self.row, &values) {
            let name = self.envelope.name.as_deref().unwrap_or_default();
            self.envelope = envelope::schema(name, &self.row, &self.source);
        }
        Value::Struct(values)
    }

    /// Appends the record of an event and, after a delete, its tombstone.
    pub fn emit(
        &self,
        key: Datum,
        event: Envelope,
        header: Option<Header>,
        records: &mut Vec<Record>,
    ) {
        if self.needs_key && self.key.fields().is_empty() {
            return;
        }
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
