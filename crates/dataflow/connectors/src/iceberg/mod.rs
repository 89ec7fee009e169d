//! Apache Iceberg's sink. It routes and converts records; `mainstem-sinks` stores them.

mod catalog;
mod config;
mod limits;
mod objects;
mod rest;
mod routes;
mod staging;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use arrow_schema::{DataType, Field, Schema, SchemaRef, TimeUnit};
use mainstem_plugin::{
    BadRecord, Commit, Connector, Context, Datum, Direction, Error, Files, Guarantee, Origin,
    Partition, Pending, Position, Problem, Record, Sink, Trial, Tried,
};
use mainstem_sinks::{Lake, NewTable, PartitionField, SinkError, Target};

use crate::columns;
use crate::failure::{WithRemedy, failure};
use catalog::Catalog;
use config::Settings;
use limits::{COLUMNS_MAX, ROWS_MAX, TABLES_MAX};
use staging::Staging;

pub(crate) static CONNECTOR: Connector = Connector {
    class: "org.apache.iceberg.connect.IcebergSinkConnector",
    alias: "iceberg-sink",
    readme: include_str!("README.md"),
    options: config::OPTIONS,
    check: |config| Settings::read(config).map(drop),
    tasks_max: |_| usize::MAX,
    local_path: |config| Catalog::read(config).ok()?.warehouse(),
    guarantee: |_| Guarantee::ExactlyOnce,
    trial: Some(Trial {
        scope: "The trial checks that the records are rows. It doesn't open the catalog.",
        run: |_, sample| {
            Box::pin(async move {
                Ok(Tried::putting(sample, |_, record| {
                    match record.value.value.is_null() {
                        true => Ok(()),
                        false => columns::check_row(&record.value),
                    }
                }))
            })
        },
    }),
    direction: Direction::Sink(|context| Box::pin(start(context))),
};

struct IcebergSink {
    lake: Lake,
    settings: Settings,
    files: Files,
    rows: Vec<Datum>,
    /// One for each row.
    origins: Vec<Origin>,
    /// The tables that this task has used. If one is dropped, it isn't silently created again.
    seen: BTreeSet<String>,
    /// The latest table that has lost a value for lack of a column, and the field.
    left_out: Option<(String, String)>,
    doubts: columns::Doubts,
}

async fn start(context: Context) -> Result<Box<dyn Sink>, Error> {
    let settings = Settings::read(&context.config)?;
    Ok(Box::new(IcebergSink {
        lake: settings.catalog.open(&context).await?,
        settings,
        files: context.files,
        rows: Vec::new(),
        origins: Vec::new(),
        seen: BTreeSet::new(),
        left_out: None,
        doubts: columns::Doubts::default(),
    }))
}

impl IcebergSink {
    /// Stores all rows, or returns the indexes of those that are refused.
    async fn store(
        &mut self,
        all: &[Datum],
        positions: &[Position],
    ) -> Result<Vec<(usize, BadRecord)>, Error> {
        let mut staging = Staging::default();
        for (name, indexes) in self.settings.routes.split(all, &mut staging.refused) {
            let rows: Vec<&Datum> = indexes.iter().map(|at| &all[*at]).collect();
            match self.target(&name, &rows).await? {
                Ok(target) => staging
                    .add(&name, &target, &rows, &indexes)
                    .await
                    .map_err(failure)?,
                Err(cause) => staging
                    .refused
                    .extend(indexes.iter().map(|at| (*at, cause.clone()))),
            }
        }
        if staging.refused.is_empty() {
            staging.write().await.map_err(failure)?;
            self.lake
                .commit(staging.appends, positions)
                .await
                .map_err(failure)?;
            self.left_out = staging.left_out.or(self.left_out.take());
            self.doubts.extend(staging.doubts);
        }
        Ok(staging.refused)
    }

    /// Loads, creates or widens the table for some rows. The inner error applies to each of them.
    async fn target(
        &mut self,
        name: &str,
        rows: &[&Datum],
    ) -> Result<Result<Target, BadRecord>, Error> {
        let (settings, table) = (&self.settings, name.to_owned());
        let mut target = match self.lake.load(name).await.map_err(failure)? {
            Some(target) => target,
            None if self.seen.contains(name) => return Err(failure(SinkError::Dropped { table })),
            None if settings.may_create => {
                let partition_by = settings.partition_by(name);
                let schema = &with_times(&*wanted(rows)?, partition_by);
                if schema.fields().is_empty() {
                    return Ok(Err(BadRecord::new(columns::NO_TYPES)));
                }
                let table = NewTable {
                    schema,
                    partition_by,
                    properties: &settings.properties,
                };
                self.lake.create(name, table).await.map_err(not_created)?
            }
            None => {
                let remedy = "create it, or set iceberg.tables.auto-create-enabled=true";
                let missing = WithRemedy(SinkError::NoTable { table }, remedy);
                return match settings.routes.is_dynamic() {
                    true => Ok(Err(BadRecord::new(missing))),
                    false => Err(Error::fatal(missing)),
                };
            }
        };
        if let Catalog::Sqlite(_) = settings.catalog {
            for location in target.locations() {
                let option = "iceberg.tables";
                self.files
                    .permit(option, catalog::local_path(option, location)?)?;
            }
        }
        if settings.may_evolve {
            target = self
                .lake
                .widen(target, &*wanted(rows)?)
                .await
                .map_err(failure)?;
        }
        if self.seen.len() < TABLES_MAX {
            self.seen.insert(table);
        }
        Ok(Ok(target))
    }
}

impl Sink for IcebergSink {
    fn claim<'a>(&'a mut self, partitions: &'a [Arc<Partition>]) -> Pending<'a, Vec<Position>> {
        Box::pin(async { self.lake.claim(partitions).await.map_err(failure) })
    }

    fn put(&mut self, origin: Origin, record: Record) -> Result<(), BadRecord> {
        if !record.value.value.is_null() {
            columns::check_row(&record.value)?;
            self.rows.push(record.value);
            self.origins.push(origin);
        }
        Ok(())
    }

    fn warning(&self) -> Option<String> {
        // With evolution, only empty lists and objects wait for a column.
        let left_out = self.left_out.as_ref().filter(|_| !self.settings.may_evolve);
        self.doubts.warning(left_out.map(|(table, field)| {
            format!(
                "values of the field \"{field}\" were left out, because table {table} has no column for it; set iceberg.tables.evolve-schema-enabled=true, or drop the field with the transform ReplaceField"
            )
        }))
    }

    fn existing_rows<'a>(&'a mut self, _: &'a str) -> Pending<'a, Option<String>> {
        Box::pin(async {
            for name in self.settings.routes.of_all() {
                if let Some(target) = self.lake.load(name).await.map_err(failure)?
                    && target.has_rows().await.map_err(failure)?
                {
                    return Ok(Some(format!("the table {name}")));
                }
            }
            Ok(None)
        })
    }

    fn is_due(&self, since: Duration) -> bool {
        since >= self.settings.interval || self.rows.len() >= ROWS_MAX
    }

    fn commit<'a>(&'a mut self, positions: &'a [Position]) -> Pending<'a, Commit> {
        Box::pin(async {
            let rows = std::mem::take(&mut self.rows);
            let refused = self.store(&rows, positions).await?;
            if refused.is_empty() {
                self.origins.clear();
                return Ok(Commit::Stored);
            }
            self.rows = rows;
            Ok(Commit::Refused(crate::refused::remove(
                &mut self.origins,
                &mut self.rows,
                refused,
            )))
        })
    }
}

fn not_created(error: SinkError) -> Error {
    const REMEDY: &str = "check the names of the records' fields, and that they fit the option default-partition-by or partition-by";
    match error {
        SinkError::Definition(_) => Error::fatal(WithRemedy(error, REMEDY)),
        other => failure(other),
    }
}

/// The columns that rows need. JSON objects that use ids as keys would need ever more.
fn wanted(rows: &[&Datum]) -> Result<SchemaRef, Problem> {
    let schema = columns::schema(rows);
    if schema.flattened_fields().len() <= COLUMNS_MAX {
        return Ok(schema);
    }
    let remedy =
        "drop some with the transform ReplaceField, or create the table and turn evolution off";
    Err(Problem::new(
        routes::TABLES,
        format!("the records have more than {COLUMNS_MAX} different fields; {remedy}"),
    ))
}

/// JSON has no timestamps. But `day(at)` shows that the text or number in `at` is one.
fn with_times(schema: &Schema, partition_by: &[PartitionField]) -> Schema {
    let fields = schema.fields().iter().map(|field| {
        let mut times = partition_by.iter().filter_map(PartitionField::time_column);
        let data_type = match field.data_type() {
            DataType::Utf8 | DataType::Int64 if times.any(|name| name == field.name()) => {
                DataType::Timestamp(TimeUnit::Microsecond, Some("+00:00".into()))
            }
            other => other.clone(),
        };
        Field::new(field.name(), data_type, true)
    });
    Schema::new(fields.collect::<Vec<_>>())
}

#[cfg(test)]
mod tests;
