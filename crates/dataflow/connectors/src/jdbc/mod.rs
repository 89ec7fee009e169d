//! Confluent's JDBC sink, for PostgreSQL and SQLite. It turns records into changes of rows; `mainstem-sinks` stores them.

mod buffer;
mod cells;
mod config;
mod limits;
mod mapper;
mod shape;
mod trial;
mod url;

use std::sync::Arc;

use mainstem_plugin::{
    BadRecord, Commit, Config, Connector, Context, Direction, Error, Guarantee, Origin, Partition,
    Pending, Position, Record, Sink,
};
use mainstem_sinks::{Database, Permits, SinkError};

use crate::failure::WithRemedy;
use buffer::Buffer;
use config::Settings;
use mapper::Mapper;
use url::Url;

pub(crate) static CONNECTOR: Connector = Connector {
    class: "io.confluent.connect.jdbc.JdbcSinkConnector",
    alias: "jdbc-sink",
    readme: include_str!("README.md"),
    options: config::OPTIONS,
    check: |config| Settings::read(config).map(drop),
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
    trial: Some(trial::TRIAL),
    direction: Direction::Sink(|context| Box::pin(start(context))),
};

struct JdbcSink {
    database: Database,
    permits: Permits,
    mapper: Mapper,
    buffer: Buffer,
}

async fn start(context: Context) -> Result<Box<dyn Sink>, Error> {
    let Context {
        connector,
        config,
        files,
        ..
    } = context;
    let mapper = Mapper::new(Settings::read(&config)?);
    let database = match Url::read(&config)? {
        Url::Sqlite(file) => Database::sqlite(&files.permit(url::OPTION, &file)?, &connector).await,
        Url::Postgres(url) => Database::postgres(&url.permit(&files)?, &connector).await,
    };
    Ok(Box::new(JdbcSink {
        database: database.map_err(failure)?,
        permits: permits(&config),
        mapper,
        buffer: Buffer::default(),
    }))
}

fn permits(config: &Config) -> Permits {
    Permits {
        may_create: config.boolean("auto.create"),
        may_add_columns: config.boolean("auto.evolve"),
    }
}

impl JdbcSink {
    async fn store(&mut self, positions: &[Position]) -> Result<(), SinkError> {
        let (tables, changes) = (&mut self.mapper.tables, &self.buffer.changes);
        self.database.prepare(tables, changes, self.permits).await?;
        self.database.commit(tables, changes, positions).await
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
            self.database.claim(partitions).await.map_err(failure)
        })
    }

    fn put(&mut self, origin: Origin, record: Record) -> Result<(), BadRecord> {
        let change = self.mapper.change(&origin, &record)?;
        if let Some(moved) = self.mapper.moved(&origin, &record, &change)? {
            self.buffer.push_move(&origin, moved);
        }
        let table = &self.mapper.tables[change.table];
        self.buffer.push(origin, record, change, table);
        Ok(())
    }

    fn commit<'a>(&'a mut self, positions: &'a [Position]) -> Pending<'a, Commit> {
        Box::pin(async {
            let refused = crate::refused::rows(self.store(positions).await).map_err(failure)?;
            if !refused.is_empty() {
                return Ok(Commit::Refused(self.buffer.remove(refused)));
            }
            self.buffer = Buffer::default();
            self.mapper.settle();
            Ok(Commit::Stored)
        })
    }

    fn warning(&self) -> Option<String> {
        self.mapper.warning()
    }
}

fn failure(error: SinkError) -> Error {
    const NO_INDEX: &str =
        "an upsert needs a primary key or unique index on the columns in pk.fields";
    let remedy = match &error {
        SinkError::Tls(cause) if !cause.is_io() => {
            return Error::retry(WithRemedy(error, "check sslmode and sslrootcert"));
        }
        SinkError::NoTable { .. } => "create it, or set auto.create=true",
        SinkError::Sqlite(cause) if cause.to_string().contains("ON CONFLICT") => NO_INDEX,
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
