//! A captured table: converts its rows from a `SELECT` or the binlog, and turns them into records.
//!
//! A row has one value for each column of the definition. Columns that neither the key nor the value needs are null.

use std::sync::Arc;

use mainstem_plugin::{Datum, Field, Header, Record, Schema, Value};

use super::ddl::{ColumnDef, PRIMARY, TableDef, TableId};
use super::values::{Cell, Layout, Loss, Mapping, selection};
use crate::cdc::envelope::{Envelope, key_change_headers};
use crate::cdc::nulls;
use crate::cdc::rules::Rules;
use crate::cdc::shape::{Shape, SharedField};

type Result<T> = std::result::Result<T, TableError>;

pub struct Table {
    pub id: TableId,
    pub shape: Shape,
    /// What the conversion can't preserve. The caller takes these.
    pub warnings: Vec<String>,
    columns: Vec<Column>,
    key: Vec<usize>,
    fails_on_loss: bool,
    /// MariaDB may enforce a unique index with a hash. That is a hidden `BIGINT` after the other columns.
    hashes_max: usize,
    /// The last table map, and what it says.
    map: Vec<u8>,
    layouts: Vec<Layout>,
}

struct Column {
    definition: ColumnDef,
    mapping: Mapping,
    is_in_value: bool,
    is_needed: bool,
    /// Until the first null.
    null_warning: Option<String>,
    reported: Vec<Loss>,
}

#[derive(Debug, thiserror::Error)]
pub enum TableError {
    #[error(transparent)]
    SharedField(#[from] SharedField),
    #[error("message.key.columns matches no column of {0}")]
    NoKeyColumn(TableId),
    #[error(
        "{0} has system versioning, so the binlog mixes its rows with their history. Add it to table.exclude.list"
    )]
    Versioned(TableId),
    #[error("the server sent a malformed row of {0}, or one with an unknown type")]
    Malformed(TableId),
    #[error(
        "the binlog has {found} columns of {table}, but its definition has {expected}. {STALE}"
    )]
    ColumnCount {
        table: TableId,
        found: usize,
        expected: usize,
    },
    #[error("the binlog doesn't store {column} as {declared}. {STALE}")]
    ColumnType { column: String, declared: String },
    #[error(
        "{0} has the time format of MariaDB 5.3. Run ALTER TABLE ... FORCE, then reset the connector's offsets for a new snapshot"
    )]
    OldFormat(String),
    #[error(
        "a value of {column} can't be read as {declared}. Add the column to column.exclude.list"
    )]
    BadValue { column: String, declared: String },
    #[error("event.converting.failure.handling.mode is fail, and in {column}, {loss}")]
    Lossy { column: String, loss: Loss },
}

const STALE: &str = "The table has changed outside of the binlog that the connector read. Reset the connector's offsets for a new snapshot";

impl Table {
    pub fn new(
        rules: &Rules,
        id: &TableId,
        definition: &TableDef,
        source: &Arc<Schema>,
    ) -> Result<Self> {
        if definition.is_versioned {
            return Err(TableError::Versioned(id.clone()));
        }
        let (config, name) = (&rules.config, id.to_string());
        let key = match rules.custom_key(
            &name,
            definition.columns.iter().map(|column| column.name.as_str()),
        ) {
            Some(key) if key.is_empty() => return Err(TableError::NoKeyColumn(id.clone())),
            key => key.unwrap_or_else(|| definition.key()),
        };
        let topic = rules.topic(&id.database, &id.name);
        rules.hidden_keys.assign(&topic, !key.is_empty());
        let key = match rules.hidden_keys.contains(&topic) {
            true => Vec::new(),
            false => key,
        };
        let columns = Vec::from_iter(definition.columns.iter().enumerate().map(|(at, column)| {
            let mut mapping = Mapping::new(config, column);
            mapping.sends_unfit = rules.sends_unfit;
            let is_in_value = rules.captures_column(&name, &column.name);
            Column {
                definition: column.clone(),
                is_in_value,
                is_needed: is_in_value || key.contains(&at),
                null_warning: nulls::warning(config, &name, &column.name, &mapping.schema)
                    .filter(|_| is_in_value),
                reported: Vec::new(),
                mapping,
            }
        }));
        let field =
            |column: &Column| Field::new(&column.definition.name, column.mapping.schema.clone());
        let key_fields = key.iter().map(|&at| field(&columns[at])).collect();
        let row_fields = columns
            .iter()
            .filter(|column| column.is_in_value)
            .map(field)
            .collect();
        Ok(Self {
            id: id.clone(),
            shape: Shape::new(
                rules,
                (&id.database, &id.name),
                source,
                key_fields,
                row_fields,
            )?,
            warnings: columns
                .iter()
                .filter_map(|column| column.label_warning(id))
                .collect(),
            columns,
            key,
            fails_on_loss: config.text("event.converting.failure.handling.mode") == "fail",
            hashes_max: definition
                .indexes
                .iter()
                .filter(|index| index.is_unique && index.name != PRIMARY)
                .count(),
            map: Vec::new(),
            layouts: Vec::new(),
        })
    }

    /// What to select for [`Self::selected_row`].
    pub fn select_list(&self) -> String {
        let expression = |column: &Column| {
            if column.is_needed {
                selection(&column.definition)
            } else {
                "NULL".to_owned()
            }
        };
        Vec::from_iter(self.columns.iter().map(expression)).join(", ")
    }

    pub fn selected_row(&mut self, selected: Vec<mysql_async::Value>) -> Result<Vec<Value>> {
        if selected.len() != self.columns.len() {
            return Err(self.malformed());
        }
        let mut row = Vec::with_capacity(selected.len());
        for (at, value) in selected.into_iter().enumerate() {
            row.push(match value {
                mysql_async::Value::NULL => self.null(at),
                _ => self.convert(at, Cell::selected(value, &self.columns[at].definition))?,
            });
        }
        Ok(row)
    }

    /// Prepares [`Self::binlog_row`] with a table map, from its number of columns on. Fails unless it agrees with the definition.
    pub fn bind(&mut self, map: &[u8]) -> Result<()> {
        if self.map == map && !map.is_empty() {
            return Ok(());
        }
        let layouts = Layout::of_table(map).ok_or_else(|| self.malformed())?;
        let are_hashes = |rest: &[Layout]| {
            rest.len() <= self.hashes_max && rest.iter().all(|&layout| layout == Layout::Integer(8))
        };
        if !layouts.get(self.columns.len()..).is_some_and(are_hashes) {
            return Err(TableError::ColumnCount {
                table: self.id.clone(),
                found: layouts.len(),
                expected: self.columns.len(),
            });
        }
        if let Some(at) =
            (0..self.columns.len()).find(|&at| !layouts[at].fits(&self.columns[at].definition))
        {
            let (column, declared) = self.describe(at);
            return Err(match layouts[at] {
                Layout::OldTime | Layout::OldDatetime | Layout::OldTimestamp => {
                    TableError::OldFormat(column)
                }
                _ => TableError::ColumnType { column, declared },
            });
        }
        (self.map, self.layouts) = (map.to_vec(), layouts);
        Ok(())
    }

    /// Takes one full row image.
    pub fn binlog_row(&mut self, images: &mut &[u8]) -> Result<Vec<Value>> {
        let nulls = images.split_off(..self.layouts.len().div_ceil(8));
        let nulls = nulls
            .filter(|nulls| !nulls.is_empty())
            .ok_or_else(|| self.malformed())?;
        let mut row = Vec::with_capacity(self.columns.len());
        for at in 0..self.layouts.len() {
            let layout = self.layouts[at];
            let stored = match nulls[at / 8] & (1 << (at % 8)) {
                0 => Some(layout.take(images).ok_or_else(|| self.malformed())?),
                _ => None,
            };
            match (self.columns.get(at), stored) {
                (Some(column), Some(bytes)) if column.is_needed => {
                    row.push(self.convert(at, layout.read(bytes))?);
                }
                (Some(_), _) => row.push(self.null(at)),
                (None, _) => {}
            }
        }
        Ok(row)
    }

    pub fn key(&mut self, row: &[Value]) -> Datum {
        self.shape
            .key(self.key.iter().map(|&at| row[at].clone()).collect())
    }

    /// Appends the records of an event with whole rows. An update of the key becomes a delete and a create.
    pub fn emit(&mut self, rules: &Rules, event: Envelope, records: &mut Vec<Record>) {
        match (&event.before, &event.after) {
            (Value::Struct(old), Value::Struct(new))
                if self.key.iter().any(|&at| old[at] != new[at]) && !rules.skips('u') =>
            {
                let [on_delete, on_create] = key_change_headers(self.key(old), self.key(new));
                let delete = Envelope {
                    after: Value::Null,
                    source: event.source.clone(),
                    operation: 'd',
                    ..event
                };
                let create = Envelope {
                    before: Value::Null,
                    operation: 'c',
                    ..event
                };
                self.push(rules, delete, Some(on_delete), records);
                self.push(rules, create, Some(on_create), records);
            }
            _ => self.push(rules, event, None, records),
        }
    }

    fn push(
        &mut self,
        rules: &Rules,
        event: Envelope,
        header: Option<Header>,
        records: &mut Vec<Record>,
    ) {
        if rules.skips(event.operation) {
            return;
        }
        let key = match (&event.after, &event.before) {
            (Value::Struct(row), _) | (_, Value::Struct(row)) => self.key(row),
            _ => Datum::default(),
        };
        let (before, after) = (self.project(event.before), self.project(event.after));
        self.shape.emit(
            key,
            Envelope {
                before,
                after,
                ..event
            },
            header,
            records,
        );
    }

    fn project(&mut self, row: Value) -> Value {
        let Value::Struct(mut row) = row else {
            return row;
        };
        let mut columns = self.columns.iter();
        row.retain(|_| columns.next().is_some_and(|column| column.is_in_value));
        self.shape.row(row)
    }

    fn null(&mut self, at: usize) -> Value {
        self.warnings.extend(self.columns[at].null_warning.take());
        Value::Null
    }

    /// `cell` is `None` if it couldn't be read.
    fn convert(&mut self, at: usize, cell: Option<Cell>) -> Result<Value> {
        let mut loss = None;
        let Some(value) = cell.and_then(|cell| self.columns[at].mapping.convert(cell, &mut loss))
        else {
            let (column, declared) = self.describe(at);
            return Err(TableError::BadValue { column, declared });
        };
        if let Some(loss) = loss.filter(|loss| !self.columns[at].reported.contains(loss)) {
            let (column, _) = self.describe(at);
            if self.fails_on_loss {
                return Err(TableError::Lossy { column, loss });
            }
            self.warnings.push(format!("in {column}, {loss}"));
            let name = &self.columns[at].definition.name;
            self.shape.note_loss(name, &loss.to_string());
            self.columns[at].reported.push(loss);
        }
        Ok(value)
    }

    /// The full name of a column, and its type.
    fn describe(&self, at: usize) -> (String, String) {
        let ColumnDef {
            name,
            type_name,
            charset,
            ..
        } = &self.columns[at].definition;
        let charset = charset
            .as_ref()
            .map(|name| format!(" CHARACTER SET {name}"))
            .unwrap_or_default();
        (
            format!("{}.{name}", self.id),
            format!("{type_name}{charset}"),
        )
    }

    fn malformed(&self) -> TableError {
        TableError::Malformed(self.id.clone())
    }
}

impl Column {
    /// `SHOW CREATE TABLE` prints labels in `utf8mb3`.
    fn label_warning(&self, table: &TableId) -> Option<String> {
        let ColumnDef { name, labels, .. } = &self.definition;
        (self.is_needed && labels.iter().any(|label| label.contains('?'))).then(|| {
            format!("a label of {table}.{name} has a question mark. If that stands for an emoji, repeat the labels in ALTER TABLE ... MODIFY")
        })
    }
}
