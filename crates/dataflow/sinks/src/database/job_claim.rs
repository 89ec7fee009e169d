//! The positions of a SQL sink. It copies one topic to one table, and has one epoch for all partitions.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_plugin::{Partition, Position};

use super::action::Action;
use super::cell::DatabaseValue;
use super::claims::TABLE_PARTITION;
use super::commit::Seal;
use super::dialect::DatabaseDialect;
use super::plan::Step;
use super::stored::Stored;
use super::table::TABLE_OPTIONS;
use super::table::Table;
use super::writers::check_unshared;
use super::{Driver, create_own, end};
use crate::{SinkError, TableCopyJob, positions};

/// The tables of all jobs, next to the user's.
const JOB_TABLES: &str = "
CREATE TABLE IF NOT EXISTS mainstem_jobs (
    job TEXT PRIMARY KEY, topic TEXT NOT NULL, topic_id TEXT NOT NULL, epoch BIGINT NOT NULL
);
CREATE TABLE IF NOT EXISTS mainstem_positions (
    job TEXT NOT NULL, partition INTEGER NOT NULL, next_offset BIGINT NOT NULL, PRIMARY KEY (job, partition)
);";
const JOBS_IN_MYSQL: &str = "CREATE TABLE IF NOT EXISTS mainstem_jobs (
    job VARCHAR(512) PRIMARY KEY, topic TEXT NOT NULL, topic_id TEXT NOT NULL, epoch BIGINT NOT NULL
)";
const POSITIONS_IN_MYSQL: &str = "CREATE TABLE IF NOT EXISTS mainstem_positions (
    job VARCHAR(512) NOT NULL, `partition` INTEGER NOT NULL, next_offset BIGINT NOT NULL, PRIMARY KEY (job, `partition`)
)";

/// Parameters: job, topic, topic id. The epoch never falls, or an old worker could have the same one. The second result is null for another topic.
const RAISE_EPOCH: &str = "INSERT INTO mainstem_jobs (job, topic, topic_id, epoch) VALUES ($1, $2, $3, 1)
    ON CONFLICT (job) DO UPDATE SET epoch = mainstem_jobs.epoch + 1 RETURNING epoch, CASE WHEN topic_id = $3 THEN epoch END";
const RAISE_EPOCH_IN_MYSQL: &str =
    "INSERT INTO mainstem_jobs (job, topic, topic_id, epoch) VALUES ($1, $2, $3, 1)
    ON DUPLICATE KEY UPDATE epoch = epoch + 1;
    SELECT epoch, CASE WHEN topic_id = $3 THEN epoch END FROM mainstem_jobs WHERE job = $1";
/// Parameters: topic, topic id, job.
const SET_TOPIC: &str = "UPDATE mainstem_jobs SET topic = $1, topic_id = $2 WHERE job = $3";
const FORGET_POSITIONS: &str = "DELETE FROM mainstem_positions WHERE job = $1";
/// Parameters: topic id, topic and job. The result is null for an earlier one. A condition on the job's table follows.
const OTHER_JOBS: &str = "SELECT DISTINCT CASE WHEN topic_id = $1 THEN epoch END
    FROM mainstem_jobs JOIN mainstem_positions USING (job) WHERE topic = $2 AND job <> $3";
/// SQLite ignores the case of a name.
const IN_SQLITE_TABLE: &str = "lower(substr(job, 1, length($4) + 1)) = lower($4) || '/'";
/// In PostgreSQL, a name may have a schema or not.
const IN_POSTGRES_TABLE: &str = "regexp_replace(job, '/[^/]*$', '') IN (
    SELECT unnest(ARRAY[CASE WHEN pg_table_is_visible(pg_class.oid) THEN relname::text END, nspname || '.' || relname])
    FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace WHERE pg_class.oid = to_regclass($4))";
/// In MySQL, a name may have a database or not.
const IN_MYSQL_TABLE: &str =
    "(locate(concat($4, '/'), job) = 1 OR locate(concat(database(), '.', $4, '/'), job) = 1
    OR locate(concat($4, '/'), concat(database(), '.', job)) = 1)";

/// The right to commit for a job.
pub(super) struct JobClaim {
    pub(super) job: TableCopyJob,
    /// The job and its table. So a job with a new table starts from the beginning.
    id: String,
    /// Only its name is known.
    pub(super) table: Table,
    jobs: Table,
    positions: Table,
    /// Raised by every claim. A worker with an older epoch can't commit.
    epoch: i64,
    /// Why the table must not be emptied for a refill.
    pub(super) misfit: Option<SinkError>,
    /// True if the table has the rows of an earlier topic. The next commit replaces them, so no reader finds it empty.
    pub(super) is_refilling: bool,
    /// True if the table has no rows before the job's first one. The next commit stores that as the position of the partition -1. Release 0.4
    /// never stored it, so without that position, the table may have had rows.
    pub(super) starts_empty: bool,
}

impl JobClaim {
    pub(super) fn new(
        dialect: DatabaseDialect,
        table: &str,
        job: TableCopyJob,
    ) -> Result<Self, SinkError> {
        let (id, next) = (("job", "text"), ("next_offset", "bigint"));
        Ok(Self {
            id: format!("{table}/{}", job.name),
            table: Table::new(dialect, table, Vec::new(), Vec::new())?,
            jobs: Table::own(dialect, "mainstem_jobs", &[id, ("epoch", "bigint")], &[]),
            positions: Table::own(
                dialect,
                "mainstem_positions",
                &[id, ("partition", "int")],
                &[next],
            ),
            job,
            epoch: 0,
            misfit: None,
            is_refilling: false,
            starts_empty: false,
        })
    }

    /// Takes the job over from any other worker, and returns its positions. Without its table, it has none.
    pub(super) async fn claim(
        &mut self,
        driver: &mut dyn Driver,
        partitions: &[Arc<Partition>],
    ) -> Result<Vec<Position>, SinkError> {
        self.check_version(driver).await?;
        let create = match driver.dialect() {
            DatabaseDialect::Postgres | DatabaseDialect::Sqlite => JOB_TABLES.to_owned(),
            DatabaseDialect::Mysql => {
                format!("{JOBS_IN_MYSQL} {TABLE_OPTIONS}; {POSITIONS_IN_MYSQL} {TABLE_OPTIONS}")
            }
        };
        create_own(driver, &self.positions, &create).await?;
        driver.begin().await?;
        let claim = async {
            let epoch = self.raise_epoch(driver).await?;
            // From here on, an old worker can't commit. So the positions are final. If they are refused, the epoch is rolled back.
            Ok((epoch, self.read_positions(driver).await?))
        };
        let claimed = claim.await;
        let (epoch, stored) = end(driver, claimed).await?;
        self.epoch = epoch;
        if self.is_refilling {
            self.check_unshared(driver).await?;
            return Ok(Vec::new());
        }
        Ok(positions::of(partitions, &stored))
    }

    /// Fails if emptying the table would delete the rows of another sink.
    pub(super) async fn check_unshared(&self, driver: &mut dyn Driver) -> Result<(), SinkError> {
        let name = format!("sink {}", self.job.name);
        check_unshared(driver, &self.table.name, (&name, &[&self.job.topic])).await
    }

    /// True if a job with another name has copied the topic to the table, so that a new copy would double rows or leave stale ones.
    pub(super) async fn has_other_copy(
        &self,
        driver: &mut dyn Driver,
        has_key: bool,
    ) -> Result<bool, SinkError> {
        let (is_in_table, table) = match driver.dialect() {
            DatabaseDialect::Sqlite => (IN_SQLITE_TABLE, &self.table.name),
            DatabaseDialect::Mysql => (IN_MYSQL_TABLE, &self.table.name),
            DatabaseDialect::Postgres => (IN_POSTGRES_TABLE, &self.table.quoted),
        };
        let parameters = [&*self.job.topic_id, &self.job.topic, &self.id, table];
        let others = format!("{OTHER_JOBS} AND {is_in_table}");
        let others = driver.query(&others, &parameters).await?.concat();
        // A row with a key replaces its copy from the same topic.
        Ok(others.iter().any(|epoch| !has_key || epoch.is_none()))
    }

    async fn check_version(&self, driver: &mut dyn Driver) -> Result<(), SinkError> {
        for table in [&self.jobs, &self.positions] {
            let owner = &self.id;
            Stored { table, owner }.check_version(driver).await?;
        }
        Ok(())
    }

    async fn read_positions(
        &self,
        driver: &mut dyn Driver,
    ) -> Result<BTreeMap<i32, i64>, SinkError> {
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

    async fn raise_epoch(&mut self, driver: &mut dyn Driver) -> Result<i64, SinkError> {
        let parameters = [&*self.id, &self.job.topic, &self.job.topic_id];
        let raise = match driver.dialect() {
            DatabaseDialect::Postgres | DatabaseDialect::Sqlite => RAISE_EPOCH,
            DatabaseDialect::Mysql => RAISE_EPOCH_IN_MYSQL,
        };
        let raised = driver.query(raise, &parameters).await?.concat();
        // A newer release may have changed the rows before this locked them.
        self.check_version(driver).await?;
        let is_new = driver.columns(&self.table).await?.is_empty();
        match raised[..] {
            [Some(epoch), _] if is_new => self.start_over(driver).await.map(|()| epoch),
            [Some(epoch), Some(_)] => Ok(epoch),
            [Some(epoch), None] if self.job.refills => {
                self.misfit.take().map_or(Ok(()), Err)?;
                self.is_refilling = true;
                Ok(epoch)
            }
            _ => Err(SinkError::topic_replaced(&self.job)),
        }
    }

    pub(super) async fn empty(&self, driver: &mut dyn Driver) -> Result<(), SinkError> {
        let delete = format!("DELETE FROM {}", self.table.quoted);
        driver.script(&delete).await
    }

    pub(super) async fn start_over(&self, driver: &mut dyn Driver) -> Result<(), SinkError> {
        driver
            .query(SET_TOPIC, &[&self.job.topic, &self.job.topic_id, &self.id])
            .await?;
        driver.query(FORGET_POSITIONS, &[&self.id]).await.map(drop)
    }

    pub(super) fn seal(&self, positions: &[Position]) -> Seal<'_> {
        let id = || DatabaseValue::from(&*self.id);
        let row = |it: &Position| {
            let partition = DatabaseValue::Int(it.partition.index.into());
            vec![id(), partition, DatabaseValue::Int(it.next)]
        };
        let empty_start = self.starts_empty.then(|| {
            vec![
                id(),
                DatabaseValue::Int(TABLE_PARTITION),
                DatabaseValue::Int(0),
            ]
        });
        Seal {
            job: &self.job.name,
            refill: self.is_refilling.then_some(self),
            steps: vec![
                Step::own(
                    &self.positions,
                    Action::Upsert,
                    positions.iter().map(row).chain(empty_start),
                ),
                Step::own(
                    &self.jobs,
                    Action::Patch,
                    [vec![id(), DatabaseValue::Int(self.epoch)]],
                ),
            ],
        }
    }
}
