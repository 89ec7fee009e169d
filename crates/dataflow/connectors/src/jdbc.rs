//! The JDBC sink, for PostgreSQL, MySQL, MariaDB and SQLite. It turns records into changes of rows; `mainstem-sinks` stores them.
//!
//! A *position* is the next offset to read of a partition. Each commit stores the positions in the same transaction as the rows, which makes
//! delivery exactly once. A large transaction is written in several *parts* before its commit. [`Class`] selects Confluent's or Debezium's options.

mod buffer;
mod cells;
mod class;
mod config;
mod copied;
pub(crate) mod debezium;
mod limits;
mod mapper;
mod naming;
mod shape;
mod trial;
mod url;

use std::collections::BTreeSet;
use std::sync::Arc;

use mainstem_plugin::{
    BadRecord, Commit, Config, Connector, Context, Direction, Error, Extras, FarEnd, Guarantee,
    Origin, Partition, Pending, Position, Properties, Record, Sink, Trial,
};
use mainstem_sinks::{Action, CapturedDatabase, Database, SinkError};

use crate::cdc::origin;
use crate::failure::WithRemedy;
use buffer::Buffer;
use class::Class;
use config::{KeyMode, Settings};
use mapper::Mapper;
pub use naming::jdbc_table;
use url::Url;

pub(crate) static CONNECTOR: Connector = CONFLUENT;

const CONFLUENT: Connector = Connector {
    class: "io.confluent.connect.jdbc.JdbcSinkConnector",
    alias: "jdbc-sink",
    readme: include_str!("jdbc/README.md"),
    options: config::OPTIONS,
    check: |config| Settings::read(Class::Confluent, config).map(drop),
    // SQLite has one writer at a time.
    tasks_max: |config| match Url::read(config) {
        Ok(Url::Sqlite(_)) => 1,
        // Only a task that has all partitions can tell whether a truncate is in order.
        _ if config.boolean("truncate.enabled") => 1,
        _ => usize::MAX,
    },
    local_path: |config| match Url::read(config) {
        Ok(Url::Sqlite(file)) => Some(file),
        _ => None,
    },
    guarantee: |_| Guarantee::ExactlyOnce,
    trial: Some(Trial {
        scope: trial::SCOPE,
        run: |context, sample| Box::pin(trial::run(Class::Confluent, context, sample)),
    }),
    direction: Direction::Sink(|context| Box::pin(start(Class::Confluent, context))),
};

pub(crate) const EXTRAS: Extras = Extras {
    far_end: Some(FarEnd::Copied(|context| {
        Box::pin(copied::open(Class::Confluent, context))
    })),
    row_key: |config, _| row_key(Class::Confluent, config),
    applies_transactions: true,
    ..Extras::NONE
};

/// The value's fields that identify a row, or an empty list for the record key. `None` if no such key is known, as for plain inserts.
fn row_key(class: Class, config: &Config) -> Option<Vec<String>> {
    let settings = Settings::read(class, config).ok()?;
    match (settings.action, settings.key_mode) {
        (Action::Insert, _) | (_, KeyMode::None | KeyMode::Kafka) => None,
        (_, KeyMode::RecordKey) => Some(Vec::new()),
        (_, KeyMode::RecordValue) => Some(settings.key_fields).filter(|it| !it.is_empty()),
    }
}

struct JdbcSink {
    name: String,
    database: Database,
    class: Class,
    mapper: Mapper,
    buffer: Buffer,
    /// The number of records that were left out since the last `take_dropped`.
    skipped: usize,
    /// The partitions that already had copied records when this task claimed them.
    resumed: Vec<Arc<Partition>>,
    /// The first table that this task has created for a resumed partition. It lacks the rows of the earlier records.
    late_table: Option<String>,
    /// True if this task or an earlier one has created such a table, until `mainstem reconcile --repair` has copied the missing rows.
    has_gap: bool,
    /// What the source of this sink captures, and the options that name the tables of this sink.
    source: Option<(CapturedDatabase, Properties)>,
}

async fn start(class: Class, context: Context) -> Result<Box<dyn Sink>, Error> {
    let Context {
        connector,
        config,
        files,
        source_offsets,
        ..
    } = context;
    let source = origin::read(&source_offsets).map_err(Error::fatal)?;
    let mapper = Mapper::new(Settings::read(class, &config)?);
    let database = match Url::read(&class.translate(&config)?)? {
        Url::Sqlite(file) => Database::sqlite(&files.permit(url::OPTION, &file)?, &connector).await,
        Url::Mysql(url) => Database::mysql(&url.permit(&files)?, &connector).await,
        Url::Postgres(url) => Database::postgres(&url.permit(&files)?, &connector).await,
    };
    Ok(Box::new(JdbcSink {
        name: connector.to_string(),
        database: database.map_err(|error| class.failure(error))?,
        class,
        mapper,
        buffer: Buffer::default(),
        skipped: 0,
        resumed: Vec::new(),
        late_table: None,
        has_gap: false,
        source: source.map(|it| (it, config.with_prefix(""))),
    }))
}

impl JdbcSink {
    fn add(&mut self, origin: Origin, record: Record) -> Result<(), BadRecord> {
        if self.mapper.skips(&record)? {
            self.skipped += 1;
            return Ok(());
        }
        let change = self.mapper.change(&origin, &record)?;
        if let Some(moved) = self.mapper.moved(&origin, &record, &change)? {
            self.buffer.push_move(&origin, moved);
        }
        let table = &self.mapper.tables[change.table];
        self.buffer.push(origin, record, change, table);
        Ok(())
    }

    /// Writes the buffer, and commits it with `positions`. Without them, the transaction stays open for more parts.
    async fn flush(&mut self, positions: Option<&[Position]>) -> Result<Commit, Error> {
        let refused = crate::refused::rows(self.store(positions).await);
        let mut refused = refused.map_err(|error| self.class.failure(error))?;
        for (_, cause) in &mut refused {
            *cause = self.class.refusal(cause);
        }
        if !refused.is_empty() {
            return Ok(Commit::Refused(self.buffer.remove(refused)));
        }
        self.buffer = Buffer::default();
        self.mapper.settle();
        if self.has_gap && positions.is_some() {
            let has_gap = self.database.has_gap().await;
            self.has_gap = has_gap.map_err(|error| self.class.failure(error))?;
        }
        Ok(Commit::Stored)
    }

    async fn store(&mut self, positions: Option<&[Position]>) -> Result<(), SinkError> {
        let (tables, changes) = (&mut self.mapper.tables, &self.buffer.changes);
        self.database
            .prepare(tables, changes, self.mapper.settings.permits)
            .await?;
        // If the table's name comes from each event, as with `${source.table}`, a new table doesn't mean that rows are missing.
        if self.late_table.is_none() && !self.mapper.settings.table.contains(debezium::SOURCE) {
            self.late_table =
                changes
                    .iter()
                    .zip(&self.buffer.origins)
                    .find_map(|(change, origin)| {
                        let created = tables[change.table].created()?;
                        self.resumed
                            .contains(&origin.partition)
                            .then(|| created.to_owned())
                    });
            if let Some(table) = &self.late_table {
                self.database.note_gap(table.clone());
                self.has_gap = true;
            }
        }
        match positions {
            Some(positions) => self.database.commit(tables, changes, positions).await,
            None => self.database.write_part(tables, changes).await,
        }
    }
}

impl Sink for JdbcSink {
    fn claim<'a>(&'a mut self, partitions: &'a [Arc<Partition>]) -> Pending<'a, Vec<Position>> {
        Box::pin(async {
            self.mapper.inputs.extend(
                partitions
                    .iter()
                    .map(|partition| (partition.topic.to_string(), partition.index)),
            );
            // A new topic starts the task again, so this covers every table.
            if let Some((source, options)) = &self.source {
                let topics: BTreeSet<_> = partitions.iter().map(|it| &*it.topic).collect();
                let tables = Vec::from_iter(topics.iter().filter_map(|it| jdbc_table(options, it)));
                let checked = self.database.avoid(source, &tables).await;
                checked.map_err(|error| self.class.failure(error))?;
            }
            let claimed = self.database.claim(partitions).await;
            let positions = claimed.map_err(|error| self.class.failure(error))?;
            let has_gap = self.database.has_gap().await;
            self.has_gap = has_gap.map_err(|error| self.class.failure(error))?;
            let resumed = positions.iter().filter(|it| it.next > 0);
            self.resumed.extend(resumed.map(|it| it.partition.clone()));
            Ok(positions)
        })
    }

    fn keeps_positions(&self) -> bool {
        true
    }

    fn put(&mut self, origin: Origin, record: Record) -> Result<(), BadRecord> {
        self.add(origin, record)
            .map_err(|cause| self.class.refusal(&cause))
    }

    fn commit<'a>(&'a mut self, positions: &'a [Position]) -> Pending<'a, Commit> {
        Box::pin(self.flush(Some(positions)))
    }

    fn takes_parts(&self) -> bool {
        true
    }

    fn upserts(&self) -> bool {
        self.mapper.settings.action != Action::Insert
    }

    fn write_part(&mut self) -> Pending<'_, Commit> {
        Box::pin(self.flush(None))
    }

    fn take_dropped(&mut self) -> usize {
        std::mem::take(&mut self.skipped)
    }

    fn warning(&self) -> Option<String> {
        let table = self
            .late_table
            .as_ref()
            .map_or("a table".to_owned(), |it| format!("table {it}"));
        let late = self.has_gap.then(|| format!(
            "{table} was created after earlier records were copied, so it lacks their rows; copy them with: mainstem reconcile {} --repair", self.name
        ));
        let others = self.mapper.warning().map(|text| self.class.reword(&text));
        late.into_iter()
            .chain(others)
            .reduce(|first, next| format!("{first}. Also, {next}"))
    }
}

/// Adds a remedy to the database errors that a user can fix, and decides whether the task retries or fails.
fn failure(error: SinkError) -> Error {
    const NO_INDEX: &str =
        "an upsert needs a primary key or unique index on the columns in pk.fields";
    let remedy = match &error {
        SinkError::NoTable { .. } => "create it, or set auto.create=true",
        // Foreign text: SQLite has no code for this.
        SinkError::Sqlite(cause) if cause.to_string().contains("ON CONFLICT") => NO_INDEX,
        SinkError::Mysql(_) => match error.mysql_code() {
            Some(1045 | 1698) => "check connection.user and connection.password",
            Some(1049) => {
                "create it, or correct connection.url; a dot in the name of a table also chooses a database"
            }
            Some(1044 | 1142 | 1143) => "grant this right to connection.user",
            Some(1906 | 3105) => "leave the generated column out with fields.whitelist",
            _ => return crate::failure::failure(error),
        },
        SinkError::Postgres(cause) => match cause.code().map_or("", |code| code.code()) {
            "28000" | "28P01" => "check connection.user and connection.password",
            "3D000" => "create it, or correct connection.url",
            "0A000" | "3F000" | "42601" => {
                "dots in a name mean database.schema.table; set table.name.format, or rename the topic with the transform RegexRouter"
            }
            "42501" => "grant this right to connection.user",
            "428C9" => {
                "leave the column out with fields.whitelist, or make it GENERATED BY DEFAULT"
            }
            "42P10" => NO_INDEX,
            _ => return crate::failure::failure(error),
        },
        _ => return crate::failure::failure(error),
    };
    Error::fatal(WithRemedy(error, remedy))
}

#[cfg(test)]
mod tests;
