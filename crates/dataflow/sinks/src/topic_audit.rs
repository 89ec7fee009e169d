//! The prints of a SQL sink's table, and of the changes that the sink makes to it.

use std::sync::Arc;

use arrow_array::RecordBatch;
use futures::TryStreamExt;
use futures::future::LocalBoxFuture;
use futures::stream::BoxStream;
use mainstem_plugin::{
    Files, Keys, RowFingerprint, SavedRows, TargetWriter, Unchecked, UndoCounts,
};

use crate::database::changes::by_row;
use crate::iceberg::{DELETED, LakeCopy};
use crate::{
    Audit, Changes, DatabaseDialect, FingerprintBuilder, IcebergOptions, Lake, LakeForm, LakeMode,
    LakeRepair, LakeTable, PrintedRows, ReadOnlyConnection, RowLayout, SinkError, Table, TableAt,
    TableCopyJob, history_key, limits,
};

type Later<'a, T> = LocalBoxFuture<'a, Result<T, SinkError>>;

pub struct TopicAudit(End);

enum End {
    Database(Box<Audit>, [Table; 1]),
    Lake(Box<LakeEnd>),
}

struct LakeEnd {
    options: IcebergOptions,
    files: Files,
    /// As it was at the start.
    table: LakeTable,
    printer: FingerprintBuilder,
    key: Vec<String>,
    copy: LakeCopy,
    job: TableCopyJob,
    repair: LakeRepair,
    /// Opened for a repair.
    writer: Option<Lake>,
    batches: Option<BoxStream<'static, Result<RecordBatch, SinkError>>>,
}

impl TopicAudit {
    pub fn open<'a>(at: &'a TableAt, job: TableCopyJob, layout: &'a RowLayout) -> Later<'a, Self> {
        Box::pin(async move {
            let (dialect, survey, name) = match at {
                TableAt::Sqlite { path, table } => (
                    DatabaseDialect::Sqlite,
                    ReadOnlyConnection::sqlite(path)?,
                    table,
                ),
                TableAt::Postgres { server, table } => (
                    DatabaseDialect::Postgres,
                    ReadOnlyConnection::postgres(server).await?,
                    table,
                ),
                TableAt::Mysql { server, table } => (
                    DatabaseDialect::Mysql,
                    ReadOnlyConnection::mysql(server).await?,
                    table,
                ),
                TableAt::Lake { table, files, form } => {
                    return Self::of_lake((table, files), job, (layout, form)).await;
                }
            };
            let mut audit = Audit::of(survey).ok_or_else(|| SinkError::NoTable {
                table: name.clone(),
            })?;
            let mut table = Table::of_layout(dialect, name, layout)?;
            audit.include(&mut table).await?;
            Ok(Self(End::Database(Box::new(audit), [table])))
        })
    }

    async fn of_lake(
        (options, files): (&IcebergOptions, &Files),
        job: TableCopyJob,
        (layout, form): (&RowLayout, &LakeForm),
    ) -> Result<Self, SinkError> {
        let mut columns = Vec::from_iter(layout.schema.fields().iter().map(|it| it.name().clone()));
        let copy = LakeCopy::new(options, layout, form);
        let table = LakeTable::open(options, files).await?;
        let (key, keys_max) = match form.mode {
            LakeMode::Upsert { keys_max } => (copy.id_columns.clone(), keys_max),
            LakeMode::Append => {
                columns.push(DELETED.to_owned());
                (
                    history_key(table.schema()).unwrap_or_default(),
                    limits::UPSERT_KEYS_MAX,
                )
            }
        };
        Ok(Self(End::Lake(Box::new(LakeEnd {
            options: options.clone(),
            files: files.clone(),
            printer: FingerprintBuilder::new(&copy.table.to_string(), columns, &key),
            repair: LakeRepair::new(keys_max),
            writer: None,
            table,
            key,
            copy,
            job,
            batches: None,
        }))))
    }

    /// One for each row.
    pub fn expect<'a>(&'a mut self, changes: &'a Changes) -> Later<'a, Vec<RowFingerprint>> {
        Box::pin(async move {
            let lake = match &mut self.0 {
                End::Database(audit, table) => {
                    let changes = by_row(&table[0], changes)?;
                    return Ok(audit
                        .expect(table, &changes)
                        .await?
                        .into_iter()
                        .flatten()
                        .collect());
                }
                End::Lake(lake) => lake,
            };
            let (schema, mut columns) = (
                changes.rows.schema(),
                vec![(DELETED, Arc::new(changes.deleted.clone()) as _)],
            );
            for (field, column) in schema.fields().iter().zip(changes.rows.columns()) {
                let stored = lake
                    .table
                    .schema()
                    .field_with_name(field.name())?
                    .data_type();
                columns.push((
                    field.name(),
                    mainstem_rows::scalar::calendar::cast_in_utc(column, stored)?,
                ));
            }
            // A history has a row for a deletion.
            let is_deleted = |row| !lake.copy.id_columns.is_empty() && changes.deleted.value(row);
            Ok(lake
                .printer
                .prints(&RecordBatch::try_from_iter(columns)?, &is_deleted)?)
        })
    }

    pub fn scan(&mut self) -> Later<'_, Option<Vec<RowFingerprint>>> {
        Box::pin(async move {
            let lake = match &mut self.0 {
                End::Database(audit, _) => return audit.scan().await,
                End::Lake(lake) => lake,
            };
            let batches = match &mut lake.batches {
                Some(batches) => batches,
                // The snapshot must be newer than the sink's positions, which were read meanwhile.
                none => none.insert(
                    LakeTable::open(&lake.options, &lake.files)
                        .await?
                        .batches()
                        .await?,
                ),
            };
            let rows = batches.try_next().await?;
            Ok(rows
                .map(|rows| lake.printer.prints(&rows, &|_| false))
                .transpose()?)
        })
    }

    /// The print of a truncate event. `None` for a lake, which doesn't apply one.
    pub fn truncate(&self) -> Option<RowFingerprint> {
        let End::Database(_, [table]) = &self.0 else {
            return None;
        };
        Some(FingerprintBuilder::new(&table.name, Vec::new(), &[]).truncate())
    }

    pub fn unchecked(&self) -> Unchecked {
        match &self.0 {
            End::Database(audit, _) => audit.unchecked(),
            End::Lake(_) => Unchecked::new(),
        }
    }

    /// See [`Audit::rewrite`] and [`LakeRepair::rewrite`].
    pub fn rewrite<'a>(&'a mut self, changes: &'a Changes, keys: &'a Keys) -> Later<'a, SavedRows> {
        Box::pin(async move {
            if let End::Database(audit, table) = &mut self.0 {
                let changes = by_row(&table[0], changes)?;
                return audit.rewrite(table, &changes, keys).await;
            }
            let prints = Vec::from_iter(self.expect(changes).await?.into_iter().enumerate());
            let End::Lake(end) = &mut self.0 else {
                unreachable!("a database has returned");
            };
            let lake = end.connect().await?;
            let lake = end.writer.insert(lake);
            let rows = end.copy.rows(&end.copy.load(lake).await?, changes)?;
            let (name, changes) = (end.copy.table.to_string(), [PrintedRows { rows, prints }]);
            Ok(vec![
                end.repair
                    .rewrite(lake, (&name, &end.key), &changes, keys)
                    .await?,
            ])
        })
    }

    /// See [`Audit::restore`] and [`LakeRepair::restore`].
    pub fn restore(&mut self, rows: SavedRows) -> Later<'_, UndoCounts> {
        match &mut self.0 {
            End::Database(audit, _) => audit.restore(rows),
            End::Lake(end) => Box::pin(async move {
                let saved = rows.first().ok_or(SinkError::UnreadableSavedRow)?;
                let mut lake = end.connect().await?;
                end.repair.restore(&mut lake, saved).await
            }),
        }
    }

    pub fn writers(&mut self) -> Later<'_, Option<Vec<TargetWriter>>> {
        match &mut self.0 {
            End::Database(audit, _) => audit.writers(),
            End::Lake(_) => Box::pin(async { Ok(None) }),
        }
    }

    pub fn conclude(&mut self, commits: bool) -> Later<'_, ()> {
        match &mut self.0 {
            End::Database(audit, _) => audit.conclude(commits),
            End::Lake(end) => Box::pin(async move {
                let lake = end.writer.as_mut().ok_or(SinkError::Unclaimed)?;
                end.repair.conclude(lake, commits).await
            }),
        }
    }
}

impl LakeEnd {
    async fn connect(&mut self) -> Result<Lake, SinkError> {
        Lake::for_job(&self.options, &self.files, self.job.clone()).await
    }
}
