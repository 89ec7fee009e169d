//! Copies one topic with a fixed layout to one table. The job has one epoch for all partitions.

use super::cell::Cell;
use super::commit::{Commit, Seal};
use super::dialect::Dialect;
use super::plan::{Action, Change, Statement, Step};
use super::stored::Stored;
use super::table::Table;
use super::{Driver, create_own, end};
use crate::{Changes, Job, Layout, Positions, SinkError};

/// The tables of all jobs, next to the user's.
const JOB_TABLES: &str = "
CREATE TABLE IF NOT EXISTS mainstem_jobs (
    job TEXT PRIMARY KEY, topic TEXT NOT NULL, topic_id TEXT NOT NULL, epoch BIGINT NOT NULL
);
CREATE TABLE IF NOT EXISTS mainstem_positions (
    job TEXT NOT NULL, partition INTEGER NOT NULL, next_offset BIGINT NOT NULL, PRIMARY KEY (job, partition)
);";

/// Parameters: job, topic, topic id. The epoch never falls, or an old worker could have the same one. The second result is null for another topic.
const RAISE_EPOCH: &str = "INSERT INTO mainstem_jobs (job, topic, topic_id, epoch) VALUES ($1, $2, $3, 1)
    ON CONFLICT (job) DO UPDATE SET epoch = mainstem_jobs.epoch + 1 RETURNING epoch, CASE WHEN topic_id = $3 THEN epoch END";
/// Parameters: topic, topic id, job.
const SET_TOPIC: &str = "UPDATE mainstem_jobs SET topic = $1, topic_id = $2 WHERE job = $3";
const FORGET_POSITIONS: &str = "DELETE FROM mainstem_positions WHERE job = $1";

pub(super) struct TopicCopy {
    job: Job,
    /// The job and its table. So a job with a new table starts from the beginning.
    id: String,
    pub(super) layout: Layout,
    table: Table,
    jobs: Table,
    positions: Table,
    /// Raised by every claim. A worker with an older epoch can't commit.
    epoch: i64,
}

impl TopicCopy {
    pub(super) fn new(
        dialect: Dialect,
        table: &str,
        job: Job,
        layout: Layout,
    ) -> Result<Self, SinkError> {
        let (id, next) = (("job", "text"), ("next_offset", "bigint"));
        Ok(Self {
            id: format!("{table}/{}", job.name),
            table: Table::of_layout(dialect, table, &layout)?,
            jobs: Table::own(dialect, "mainstem_jobs", &[id, ("epoch", "bigint")], &[]),
            positions: Table::own(
                dialect,
                "mainstem_positions",
                &[id, ("partition", "int")],
                &[next],
            ),
            job,
            layout,
            epoch: 0,
        })
    }

    pub(super) async fn claim(&mut self, driver: &mut dyn Driver) -> Result<Positions, SinkError> {
        self.check_version(driver).await?;
        create_own(driver, &self.positions, JOB_TABLES).await?;
        driver.begin().await?;
        let raised = self.raise_epoch(driver).await;
        let epoch = end(driver, raised).await?;
        // From here on, an old worker can't commit. So the positions are final.
        driver.begin_definition().await?;
        let prepare = async {
            self.prepare_table(driver).await?;
            self.read_positions(driver).await
        };
        let prepared = prepare.await;
        let positions = end(driver, prepared).await?;
        self.epoch = epoch;
        Ok(positions)
    }

    async fn check_version(&self, driver: &mut dyn Driver) -> Result<(), SinkError> {
        for table in [&self.jobs, &self.positions] {
            let owner = &self.id;
            Stored { table, owner }.check_version(driver).await?;
        }
        Ok(())
    }

    async fn read_positions(&self, driver: &mut dyn Driver) -> Result<Positions, SinkError> {
        let stored = Stored {
            table: &self.positions,
            owner: &self.id,
        };
        let rows = stored.positions(driver).await?.into_iter();
        let positions: Option<_> = rows
            .map(|(partition, next)| Some((partition, next?)))
            .collect();
        positions.ok_or_else(|| stored.unreadable("an offset is null"))
    }

    async fn raise_epoch(&self, driver: &mut dyn Driver) -> Result<i64, SinkError> {
        let parameters = [&*self.id, &self.job.topic, &self.job.topic_id];
        let raised = driver.query(RAISE_EPOCH, &parameters).await?.concat();
        // A newer release may have changed the rows before this locked them.
        self.check_version(driver).await?;
        let is_new = driver.columns(&self.table).await?.is_empty();
        match raised[..] {
            [Some(epoch), _] if is_new => Ok(epoch),
            // If the positions are refused, the epoch is rolled back.
            [Some(epoch), Some(_)] => self.read_positions(driver).await.map(|_| epoch),
            [Some(epoch), None] if self.job.refills => {
                driver
                    .script(&format!("DELETE FROM {}", self.table.quoted))
                    .await?;
                self.start_over(driver).await.map(|()| epoch)
            }
            _ => Err(SinkError::topic_replaced(&self.job)),
        }
    }

    async fn start_over(&self, driver: &mut dyn Driver) -> Result<(), SinkError> {
        driver
            .query(SET_TOPIC, &[&self.job.topic, &self.job.topic_id, &self.id])
            .await?;
        driver.query(FORGET_POSITIONS, &[&self.id]).await.map(drop)
    }

    /// Creates or widens the table.
    async fn prepare_table(&mut self, driver: &mut dyn Driver) -> Result<(), SinkError> {
        self.table.found = driver.columns(&self.table).await?.into();
        if self.table.found.is_empty() {
            driver.script(&self.table.create()).await?;
            self.start_over(driver).await?;
        } else {
            self.table.check_layout(&self.layout)?;
            driver.script(&self.table.widen()).await?;
        }
        self.table.found = driver.columns(&self.table).await?.into();
        // Fails if the table has no unique index for the primary key.
        let write = Statement::new(&self.table, self.action(false)?);
        driver.run(&write, &[]).await.map(drop)
    }

    pub(super) async fn commit(
        &self,
        driver: &mut dyn Driver,
        batches: &[Changes],
        positions: &Positions,
    ) -> Result<(), SinkError> {
        let commit = Commit {
            tables: std::slice::from_ref(&self.table),
            changes: &self.changes(batches)?,
            seal: self.seal(positions),
            // Another sink may still write the row.
            awaits_references: true,
        };
        let mut stored = commit.store(driver).await;
        if let Err(SinkError::Refused { rows }) = &mut stored {
            for refused in rows {
                while let Some(row) = refused
                    .row
                    .checked_sub(batches[refused.changes].rows.num_rows())
                {
                    (refused.changes, refused.row) = (refused.changes + 1, row);
                }
            }
        }
        stored
    }

    fn changes<'a>(&self, batches: &'a [Changes]) -> Result<Vec<Change<'a>>, SinkError> {
        let mut changes = Vec::new();
        for batch in batches {
            let columns = batch.rows.columns();
            let found = columns.iter().map(|column| column.data_type());
            let wanted = self.layout.schema.fields().iter();
            assert!(
                found.eq(wanted.map(|field| field.data_type())),
                "rows have the columns of the layout"
            );
            for row in 0..batch.rows.num_rows() {
                changes.push(Change {
                    table: 0,
                    action: self.action(batch.deleted.value(row))?,
                    cells: columns.iter().map(|column| Cell::at(column, row)).collect(),
                });
            }
        }
        Ok(changes)
    }

    fn action(&self, is_deleted: bool) -> Result<Action, SinkError> {
        match (self.table.key.is_empty(), is_deleted) {
            (true, true) => Err(SinkError::NoKey),
            (true, false) => Ok(Action::Insert),
            (false, true) => Ok(Action::Delete),
            (false, false) => Ok(Action::Replace),
        }
    }

    fn seal(&self, positions: &Positions) -> Seal<'_> {
        let id = || Cell::from(&*self.id);
        let row =
            |(&partition, &next)| vec![id(), Cell::Int(i64::from(partition)), Cell::Int(next)];
        Seal {
            job: &self.job.name,
            steps: vec![
                Step::own(&self.positions, Action::Upsert, positions.iter().map(row)),
                Step::own(
                    &self.jobs,
                    Action::Patch,
                    [vec![id(), Cell::Int(self.epoch)]],
                ),
            ],
        }
    }
}
