//! Turns committed changes and copied rows into the records of one batch, and keeps the history in step with them.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_plugin::{Datum, Record, Value};

use super::binlog::{Operation, Rows, Statement};
use super::ddl::{self, Catalog, ChangeKind, SchemaChange, TableId};
use super::drifts::Drift;
use super::error::{CaptureError, Result};
use super::history::{ANY_TABLE, History};
use super::provenance::Provenance;
use super::server::Server;
use super::settings::{Settings, SnapshotMode};
use super::table::Table;
use super::transactions::{Label, Step, Work};
use super::values::decode_text;
use crate::cdc::envelope::Envelope;
use crate::cdc::limits::{BATCH_BYTES_MAX, BATCH_MESSAGES_MAX};

/// The count and the types of the columns of a MariaDB sequence. It is logged like a table.
const SEQUENCE: [u8; 9] = [8, 8, 8, 8, 8, 8, 8, 1, 8];

pub struct Changes<'a> {
    pub settings: &'a Settings,
    server: &'a Server,
    pub history: &'a mut History,
    tables: &'a mut Tables,
    /// When the connector read the events.
    pub unix_micros: i64,
    /// True if a snapshot will copy the captured tables that aren't followed.
    pub awaits_snapshot: bool,
    pub records: Vec<Record>,
    pub warnings: Vec<String>,
    bytes: usize,
}

/// The converters of the tables that have had rows since their last schema change.
#[derive(Default)]
pub struct Tables {
    by_id: BTreeMap<TableId, Table>,
    by_topic: BTreeMap<Arc<str>, TableId>,
}

impl Tables {
    pub fn get(
        &mut self,
        settings: &Settings,
        catalog: &Catalog,
        id: &TableId,
    ) -> Result<&mut Table> {
        if !self.by_id.contains_key(id) {
            let definition = catalog
                .tables
                .get(id)
                .ok_or_else(|| CaptureError::Undefined(id.clone()))?;
            let table = Table::new(&settings.rules, id, definition, &settings.source_schema)?;
            if let Some(other) = self.by_topic.insert(table.shape.topic.clone(), id.clone()) {
                return Err(CaptureError::SharedTopic(Box::new([other, id.clone()])));
            }
            self.by_id.insert(id.clone(), table);
        }
        Ok(self.by_id.get_mut(id).expect("it was just inserted"))
    }

    fn evict(&mut self, id: &TableId) {
        if let Some(table) = self.by_id.remove(id) {
            self.by_topic.remove(&table.shape.topic);
        }
    }
}

impl<'a> Changes<'a> {
    pub fn new(
        settings: &'a Settings,
        server: &'a Server,
        history: &'a mut History,
        tables: &'a mut Tables,
        unix_micros: i64,
    ) -> Self {
        Self {
            settings,
            server,
            history,
            tables,
            unix_micros,
            awaits_snapshot: false,
            records: Vec::new(),
            warnings: Vec::new(),
            bytes: 0,
        }
    }

    /// Counts bytes towards the limit of the batch, whether they lead to records or not.
    pub fn count(&mut self, bytes: usize) {
        self.bytes += bytes;
    }

    pub fn is_full(&self) -> bool {
        self.records.len() >= BATCH_MESSAGES_MAX || self.bytes >= BATCH_BYTES_MAX
    }

    pub fn apply(&mut self, step: &Step, label: &Label, file: &str) -> Result<()> {
        let at = Provenance {
            unix_micros: label
                .commit_micros
                .unwrap_or(i64::from(step.place.unix_seconds) * 1_000_000),
            server_id: step.place.server_id,
            gtid: label.gtid.as_deref(),
            file,
            pos: step.place.pos,
            thread: label.thread,
            ..Provenance::default()
        };
        match &step.work {
            Work::Rows(rows) => self.rows(rows, step.done, at)?,
            Work::Statement(statement) => self.statement(statement, &at)?,
            Work::Gap(cause) => self.history.drift(ANY_TABLE, Drift::rows(*cause)),
        }
        Ok(())
    }

    /// See [`History::adopt`].
    pub fn adopt(&mut self, catalog: Catalog) {
        *self.tables = Tables::default();
        self.history.adopt(catalog);
    }

    /// Call this before the first row of a table.
    pub fn start_copy(&mut self, id: &TableId, create: &str, at: &Provenance) -> Result<()> {
        let change = SchemaChange {
            database: id.database.clone(),
            table: Some(id.clone()),
            kind: ChangeKind::Create,
            warning: None,
        };
        self.announce(&change, create, at);
        self.forget_copies(id);
        let had_rows = self.history.restart(id);
        let is_consistent = self.settings.rules.config.text("snapshot.locking.mode") == "extended"
            || ["\n) ENGINE=InnoDB", "\n) ENGINE=ROCKSDB"]
                .iter()
                .any(|engine| create.contains(engine));
        if !is_consistent && self.settings.copies(id) {
            self.history.drift(
                id,
                Drift::rows(
                    "its engine has no transactions, and snapshot.locking.mode wasn't extended",
                ),
            );
        }
        if self.history.catalog.has_cascade(create) {
            self.history.drift(id, Drift::cascades());
        }
        if !had_rows {
            return Ok(());
        }
        if !self.settings.copies(id) {
            self.history
                .drift(id, Drift::rows("it wasn't captured for a while"));
        } else if !self.settings.rules.skips('t') {
            self.truncate(id, at)?;
        } else if self.settings.snapshot != SnapshotMode::Always {
            self.history.drift(id, Drift::rows("it was copied again, and skipped.operations leaves out the truncate event before that"));
        }
        Ok(())
    }

    /// See [`crate::cdc::shape::Shape::forget_copies`].
    pub fn forget_copies(&mut self, id: &TableId) {
        if let Some(table) = self.tables.by_id.get_mut(id) {
            table.shape.forget_copies();
        }
    }

    pub fn select_list(&mut self, id: &TableId) -> Result<String> {
        Ok(self
            .tables
            .get(self.settings, &self.history.catalog, id)?
            .select_list())
    }

    /// Adds rows of a snapshot.
    pub fn read<'p>(
        &mut self,
        id: &TableId,
        rows: impl Iterator<Item = (Vec<mysql_async::Value>, Provenance<'p>)>,
    ) -> Result<()> {
        let table = self.tables.get(self.settings, &self.history.catalog, id)?;
        self.records.reserve(rows.size_hint().0);
        for (row, at) in rows {
            let event = Envelope {
                before: Value::Null,
                after: Value::Struct(table.selected_row(row)?),
                source: at.source(self.settings, &id.database, Some(&id.name)),
                operation: 'r',
                unix_micros: self.unix_micros,
            };
            table.emit(&self.settings.rules, event, &mut self.records);
        }
        self.warnings.append(&mut table.warnings);
        Ok(())
    }

    fn rows<'p>(&mut self, rows: &'p Rows, done: usize, mut at: Provenance<'p>) -> Result<()> {
        let id = self
            .history
            .catalog
            .id(&rows.table.database, &rows.table.name);
        if !self.history.streams(&id) {
            let is_table = !(rows.images.is_empty()
                || self.server.is_mariadb && rows.table.layout.starts_with(&SEQUENCE));
            if is_table && !self.awaits_snapshot && self.settings.captures(&id) {
                self.history.drift(&id, Drift::rows("its definition is unknown, so its changes are left out. Grant SELECT on it and restart the task"));
            }
            return Ok(());
        }
        if !rows.is_whole && self.settings.repairs_drift {
            let cause = "a session changed it without binlog_row_image=FULL, or with binlog_row_value_options";
            self.history.drift(&id, Drift::rows(cause));
            return Ok(());
        } else if !rows.is_whole {
            return Err(CaptureError::PartialRow(id));
        }
        let table = self.tables.get(self.settings, &self.history.catalog, &id)?;
        table.bind(&rows.table.layout)?;
        at.query = rows.query.as_deref().filter(|_| self.settings.has_queries);
        let mut images = &rows.images[done..];
        self.bytes += images.len();
        while !images.is_empty() {
            let mut row = || table.binlog_row(&mut images).map(Value::Struct);
            let (operation, before, after) = match rows.operation {
                Operation::Insert => ('c', Value::Null, row()?),
                Operation::Update => ('u', row()?, row()?),
                Operation::Delete => ('d', row()?, Value::Null),
            };
            let source = at.source(self.settings, &id.database, Some(&id.name));
            let event = Envelope {
                before,
                after,
                source,
                operation,
                unix_micros: self.unix_micros,
            };
            table.emit(&self.settings.rules, event, &mut self.records);
            at.row += 1;
        }
        self.warnings.append(&mut table.warnings);
        Ok(())
    }

    fn statement(&mut self, statement: &Statement, at: &Provenance) -> Result<()> {
        let charset = self.server.charsets.get(&statement.client_collation);
        let sql = charset.and_then(|charset| decode_text(charset, &statement.text));
        let sql = sql.unwrap_or_else(|| String::from_utf8_lossy(&statement.text).into_owned());
        let session = ddl::Session {
            database: &statement.database,
            sql_mode: statement.sql_mode,
            has_explicit_timestamps: statement
                .has_explicit_timestamps
                .unwrap_or(self.server.has_explicit_timestamps),
            time_zone: statement.time_zone.as_deref(),
            is_printed: false,
        };
        if let Some(charset) = self.server.charsets.get(&statement.server_collation) {
            self.history.catalog.server.charset.clone_from(charset);
        }
        let changes = self
            .history
            .catalog
            .apply(&sql, &session, &|id| self.settings.captures(id))?;
        if changes.is_empty() && statement.is_in_transaction {
            self.suspect(&sql);
        }
        for change in changes {
            self.history.note(self.settings, &change);
            match (&change.table, &change.kind) {
                (Some(id), ChangeKind::Truncate) => {
                    if self.history.streams(id) {
                        self.truncate(id, at)?;
                    }
                    continue;
                }
                (Some(id), ChangeKind::Rename(old)) => {
                    [id, old].into_iter().for_each(|id| self.tables.evict(id));
                }
                (Some(id), _) => self.tables.evict(id),
                (None, _) => *self.tables = Tables::default(),
            }
            self.announce(&change, &sql, at);
        }
        Ok(())
    }

    /// A session has logged a statement instead of its rows. Hosted servers do that for their own tables, so only the named tables count.
    fn suspect(&mut self, sql: &str) {
        let sql = sql.to_lowercase();
        let is_letter = |character: char| character.is_alphanumeric() || character == '_';
        let is_named = |id: &&TableId| {
            let name = id.name.to_lowercase();
            sql.match_indices(&name).any(|(at, _)| {
                !sql[..at].ends_with(is_letter) && !sql[at + name.len()..].starts_with(is_letter)
            })
        };
        for id in Vec::from_iter(self.history.streamed().filter(is_named).cloned()) {
            self.history.drift(
                id,
                Drift::rows("a session used it without binlog_format=ROW"),
            );
        }
    }

    fn truncate(&mut self, id: &TableId, at: &Provenance) -> Result<()> {
        let event = Envelope {
            before: Value::Null,
            after: Value::Null,
            source: at.source(self.settings, &id.database, Some(&id.name)),
            operation: 't',
            unix_micros: self.unix_micros,
        };
        let table = self.tables.get(self.settings, &self.history.catalog, id)?;
        table.emit(&self.settings.rules, event, &mut self.records);
        Ok(())
    }

    fn announce(&mut self, change: &SchemaChange, sql: &str, at: &Provenance) {
        let (settings, config) = (self.settings, &self.settings.rules.config);
        let is_wanted = match &change.table {
            Some(id)
                if config.boolean("schema.history.internal.store.only.captured.tables.ddl") =>
            {
                settings.captures(id)
            }
            _ => settings.captures_database(&change.database),
        };
        if is_wanted && config.boolean("include.schema.changes") {
            let source = at.source(
                settings,
                &change.database,
                change.table.as_ref().map(|id| id.name.as_str()),
            );
            let source = Datum::new(settings.source_schema.clone(), source);
            self.records.push(change.record(
                &self.history.catalog,
                &settings.rules.prefix,
                sql,
                source,
                self.unix_micros,
            ));
            self.bytes += sql.len();
        }
    }
}
