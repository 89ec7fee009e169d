//! The table that a SQL sink copies its topic to. Its columns are declared, so the table is checked and prepared before the first row.

use std::path::PathBuf;
use std::sync::Arc;

use futures::future::{BoxFuture, LocalBoxFuture};
use mainstem_plugin::{Files, Partition, Position};

use crate::database::changes::by_row;
use crate::iceberg::LakeCopy;
use crate::{
    AllowedDdl, Changes, Database, DatabaseDialect, IcebergOptions, Lake, LakeForm, MysqlServer,
    PostgresServer, RowLayout, SinkError, Table, TableCopyJob, TableRefill,
};

/// Where a table is. It is created if it doesn't exist.
#[derive(Clone, Debug)]
pub enum TableAt {
    /// The file and its directory are created, too.
    Sqlite { path: PathBuf, table: String },
    /// The table may have a schema: `public.orders`.
    Postgres {
        server: Box<PostgresServer>,
        table: String,
    },
    /// MySQL or MariaDB. The table may have a database: `shop.orders`.
    Mysql {
        server: Box<MysqlServer>,
        table: String,
    },
    Lake {
        table: IcebergOptions,
        files: Files,
        form: LakeForm,
    },
}

/// One job's table.
pub struct TopicTable {
    at: TableAt,
    job: TableCopyJob,
    layout: RowLayout,
    /// `None` before the first claim, and after a commit whose outcome is unknown.
    writer: Option<Writer>,
    /// The name of the table, if the last claim found positions but no rows.
    emptied: Option<String>,
    partitions: Vec<Arc<Partition>>,
    /// Without it, a refill empties the table.
    refill: Option<TableRefill>,
    removal: Removal,
}

/// What becomes of the rows that the table has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Removal {
    None,
    /// The next write removes them: all for a truncate event, or else those of an earlier topic.
    Due {
        is_truncate: bool,
    },
    /// The open transaction has removed them. `is_bare` until it has a new row.
    Begun {
        is_bare: bool,
    },
}

enum Writer {
    Database(Box<Database>, Box<Table>),
    Lake(Box<Lake>, Box<LakeCopy>),
}

impl TopicTable {
    pub fn new(at: TableAt, job: TableCopyJob, layout: RowLayout) -> Self {
        Self {
            at,
            job,
            layout,
            writer: None,
            emptied: None,
            partitions: Vec::new(),
            refill: None,
            removal: Removal::None,
        }
    }

    /// Tells it which rows the sink has written for earlier topics. Call it before the claim.
    pub fn set_refill(&mut self, refill: TableRefill) {
        self.refill = Some(refill);
    }

    /// Connects, takes the job over from any other worker, and creates or widens the table. Returns the stored positions.
    pub fn claim<'a>(
        &'a mut self,
        partitions: &'a [Arc<Partition>],
    ) -> BoxFuture<'a, Result<Vec<Position>, SinkError>> {
        Box::pin(async move {
            (self.writer, self.partitions) = (None, partitions.to_vec());
            let mut writer = self.connect().await?;
            let positions = match &mut writer {
                Writer::Database(database, table) => self.claim_table(database, table).await?,
                Writer::Lake(lake, copy) => {
                    let positions = lake.claim(partitions).await?;
                    let refill = self.refill.as_ref().filter(|_| positions.is_empty());
                    copy.prepare(lake, refill).await?;
                    refill.is_none().then_some(positions)
                }
            };
            self.removal = match positions {
                Some(_) => Removal::None,
                None => Removal::Due { is_truncate: false },
            };
            let positions = positions.unwrap_or_default();
            let is_emptied = positions.iter().any(|it| it.next > 0) && writer.is_empty().await?;
            self.emptied = is_emptied.then(|| writer.table());
            self.writer = Some(writer);
            Ok(positions)
        })
    }

    /// `None` if the table has the rows of an earlier topic.
    async fn claim_table(
        &mut self,
        database: &mut Database,
        table: &mut Table,
    ) -> Result<Option<Vec<Position>>, SinkError> {
        let replaces_all = self.refill.as_ref().is_some_and(|it| it.replaces_all);
        if !replaces_all {
            database.check(table, &self.layout).await?;
        }
        let positions = database
            .claim_job((&self.job, table), &self.partitions)
            .await?;
        match &positions {
            // The refill's transaction alters the table.
            None if replaces_all => return Ok(None),
            None if self.refill.is_none() => {
                table.misfit(&self.layout).map_or(Ok(()), Err)?;
                database.check_unshared(table).await?;
            }
            Some(stored) if replaces_all => {
                // A crash may have come between the refill's commit and its swap.
                if !stored.is_empty() {
                    database.swap((&self.job, table)).await?;
                }
                database.check(table, &self.layout).await?;
            }
            _ => {}
        }
        database.fit(table, true, AllowedDdl::JOB).await?;
        table.check_columns()?;
        database.name(table).await?;
        for earlier in self.refill.iter().flat_map(|it| &it.earlier) {
            table.clear_dropped(&earlier.layout);
        }
        Ok(positions)
    }

    /// True if the next commit removes rows: those of an earlier topic, or all for a truncate event.
    pub fn is_refilling(&self) -> bool {
        self.removal != Removal::None
    }

    /// True for a table in a database that no other sink writes to.
    pub fn may_truncate(&mut self) -> BoxFuture<'_, Result<bool, SinkError>> {
        Box::pin(async move {
            let Some(Writer::Database(database, table)) = &mut self.writer else {
                return Ok(false);
            };
            match database.check_unshared(table).await {
                Err(error) if error.is_shared_table() => Ok(false),
                checked => checked.map(|()| true),
            }
        })
    }

    /// Makes the next commit replace all rows, including those of its earlier parts. If that isn't allowed any more, the job must claim again.
    pub fn truncate(&mut self) -> BoxFuture<'_, Result<(), SinkError>> {
        Box::pin(async move {
            if !self.may_truncate().await? {
                return Err(SinkError::Unclaimed);
            }
            if self.removal != (Removal::Due { is_truncate: false }) {
                self.removal = Removal::Due { is_truncate: true };
            }
            Ok(())
        })
    }

    /// True if the last claim found positions but no rows.
    pub fn is_emptied(&self) -> bool {
        self.emptied.is_some()
    }

    /// True if the last claim found positions but no rows, in a table whose rows the input can delete.
    pub fn may_be_emptied_by_input(&self) -> bool {
        self.emptied.is_some() && !self.layout.primary_key.is_empty()
    }

    /// Ends the warning about the empty table.
    pub fn accept_emptiness(&mut self) {
        self.emptied = None;
    }

    /// What the user must know after the last claim.
    pub fn warning(&self) -> Option<String> {
        let job = &self.job.name;
        let emptied = self.emptied.iter().map(|table| format!(
            "table {table} was empty when the sink continued after its earlier rows; to copy the topic from its start: REBUILD {job}"
        ));
        let of_writer = match &self.writer {
            Some(Writer::Database(_, table)) => [table.key_warning(), None],
            Some(Writer::Lake(lake, copy)) => [lake.warning(), copy.warning.clone()],
            None => [None, None],
        };
        emptied
            .chain(of_writer.into_iter().flatten())
            .reduce(|first, next| format!("{first}. Also, {next}"))
    }

    /// Fails if a copy from the start would repeat the rows of a sink with another name, or leave them stale.
    pub fn check_first_copy(&mut self) -> LocalBoxFuture<'_, Result<(), SinkError>> {
        Box::pin(async move {
            let writer = self.writer.as_mut().ok_or(SinkError::Unclaimed)?;
            let has_other = match writer {
                Writer::Database(database, table) => {
                    database.has_other_copy((&self.job, table)).await?
                }
                Writer::Lake(lake, copy) => copy.load(lake).await?.has_other_copy(&self.job),
            };
            let (is_copied, table) = (has_other && !writer.is_empty().await?, writer.table());
            let topic = self.job.topic.clone();
            match is_copied {
                true => Err(SinkError::CopiedAlready { table, topic }),
                false => Ok(()),
            }
        })
    }

    /// Writes changes and positions in one atomic step.
    ///
    /// After an error, the step may be done or not. So claim again, and continue at the positions. Only after [`SinkError::Refused`] it's known that
    /// nothing was stored.
    pub fn commit<'a>(
        &'a mut self,
        changes: &'a Changes,
        positions: &'a [Position],
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        self.store(changes, Some(positions))
    }

    /// See [`Database::write_part`]. A lake takes no parts.
    pub fn write_part<'a>(
        &'a mut self,
        changes: &'a Changes,
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        self.store(changes, None)
    }

    fn store<'a>(
        &'a mut self,
        changes: &'a Changes,
        positions: Option<&'a [Position]>,
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(async move {
            let found = changes.rows.columns().iter().map(|it| it.data_type());
            let wanted = self.layout.schema.fields().iter().map(|it| it.data_type());
            assert!(found.eq(wanted), "rows have the columns of the layout");
            let mut writer = self.writer.take().ok_or(SinkError::Unclaimed)?;
            // A refill from an empty topic must leave a trace, and be fenced.
            let start = |it: &Arc<Partition>| Position {
                partition: it.clone(),
                next: 0,
            };
            let starts = Vec::from_iter(self.partitions.iter().map(start));
            let positions = positions.map(|it| if it.is_empty() { &starts[..] } else { it });
            let written = match &mut writer {
                Writer::Database(database, table) => {
                    self.write((database, table), changes, positions).await
                }
                Writer::Lake(lake, copy) => {
                    let positions = positions.expect("a lake takes no parts");
                    copy.commit(lake, changes, positions).await
                }
            };
            if written.is_ok() && positions.is_some() {
                self.removal = Removal::None;
            }
            if let Ok(()) | Err(SinkError::Refused { .. }) = written {
                self.writer = Some(writer);
            }
            written.map_err(|error| match error {
                SinkError::Dropped { table } => {
                    let job = self.job.name.clone();
                    SinkError::CopyDropped { table, job }
                }
                other => other,
            })
        })
    }

    async fn write(
        &mut self,
        (database, table): (&mut Database, &mut Table),
        changes: &Changes,
        positions: Option<&[Position]>,
    ) -> Result<(), SinkError> {
        if let Removal::Due { is_truncate } = self.removal {
            let is_bare = match self.refill.as_ref().filter(|_| !is_truncate) {
                Some(refill) => {
                    database
                        .begin_refill((&self.job, table), &self.layout, refill)
                        .await?;
                    refill.replaces_all
                }
                None => database.empty(table).await?,
            };
            self.removal = Removal::Begun { is_bare };
        }
        let rows = by_row(table, changes)?;
        let is_staging = self.is_refilling() && self.table()?.name != table.name;
        database.allow_null_keys((table, is_staging), &rows).await?;
        database
            .add_text_columns((table, is_staging), &Vec::from_iter(&rows))
            .await?;
        if self.is_refilling() && positions.is_some() {
            database.forget_other_topics(&self.job).await?;
        }
        let tables = std::slice::from_ref(&*table);
        let stored = match positions {
            Some(positions) => database.commit(tables, &rows, positions).await,
            None => database.write_part(tables, &rows).await,
        };
        match (&stored, &mut self.removal) {
            // The caller would send them to the DLQ, and commit the empty table.
            (Err(SinkError::Refused { rows: refused }), Removal::Begun { is_bare: true })
                if refused.len() >= rows.len() =>
            {
                let cause = refused
                    .first()
                    .map(|it| it.cause.clone())
                    .unwrap_or_default();
                let table = self.table()?.name;
                return Err(SinkError::RefillRefused { table, cause });
            }
            (Ok(()), Removal::Begun { is_bare }) => *is_bare &= rows.is_empty(),
            _ => {}
        }
        if stored.is_ok() && positions.is_some() && is_staging {
            let mut own = self.table()?;
            database.swap((&self.job, &mut own)).await?;
            *table = own;
        }
        stored
    }

    /// The table in a database, before its columns are read.
    fn table(&self) -> Result<Table, SinkError> {
        let (dialect, name) = match &self.at {
            TableAt::Sqlite { table, .. } => (DatabaseDialect::Sqlite, table),
            TableAt::Mysql { table, .. } => (DatabaseDialect::Mysql, table),
            TableAt::Postgres { table, .. } => (DatabaseDialect::Postgres, table),
            TableAt::Lake { .. } => unreachable!("a lake has a writer of its own"),
        };
        Ok(Table::of_layout(dialect, name, &self.layout)?.widening_only(&self.job.narrower))
    }

    async fn connect(&mut self) -> Result<Writer, SinkError> {
        if let TableAt::Lake { table, files, form } = &self.at {
            let lake = Lake::for_job(table, files, self.job.clone()).await?;
            let copy = LakeCopy::new(table, &self.layout, form);
            return Ok(Writer::Lake(Box::new(lake), Box::new(copy)));
        }
        let table = self.table()?;
        let owner = Database::sql_sink(&self.job.name, &table.name);
        let database = match &self.at {
            TableAt::Sqlite { path, .. } => Database::sqlite(path, &owner),
            TableAt::Mysql { server, .. } => Database::mysql(server, &owner),
            TableAt::Postgres { server, .. } => Database::postgres(server, &owner),
            TableAt::Lake { .. } => unreachable!("it has returned"),
        };
        Ok(Writer::Database(Box::new(database.await?), Box::new(table)))
    }
}

impl Writer {
    fn table(&self) -> String {
        match self {
            Self::Database(_, table) => table.name.clone(),
            Self::Lake(_, copy) => copy.table.to_string(),
        }
    }

    async fn is_empty(&mut self) -> Result<bool, SinkError> {
        match self {
            Self::Database(database, table) => database.is_empty(table).await,
            Self::Lake(lake, copy) => Ok(!copy.load(lake).await?.has_rows().await?),
        }
    }
}
