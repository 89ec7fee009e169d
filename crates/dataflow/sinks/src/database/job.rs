//! What a SQL sink adds to the writer. It copies one topic to one table, so it notices if either has been replaced.

use std::sync::Arc;

use mainstem_plugin::{Partition, Position};

use super::claims::{POSITIONS, Past, writer_name};
use super::plan::Statement;
use super::table::Table;
use super::tables::Database;
use super::{capture, end, old_positions, writers};
use crate::{RowLayout, SinkError, TableCopyJob};

impl Database {
    /// Like [`Self::claim`]. `None` if the table has the rows of an earlier topic, and the job may replace them.
    pub(crate) async fn claim_job(
        &mut self,
        (job, table): (&TableCopyJob, &Table),
        partitions: &[Arc<Partition>],
    ) -> Result<Option<Vec<Position>>, SinkError> {
        self.awaits_references = true;
        self.comment = capture::check_job(&mut *self.driver, job, &table.name).await?;
        self.driver.begin().await?;
        let claimed = self.take_job((job, table), partitions).await;
        end(&mut *self.driver, claimed).await
    }

    /// If it fails, the rollback leaves the job to its old worker.
    async fn take_job(
        &mut self,
        (job, table): (&TableCopyJob, &Table),
        partitions: &[Arc<Partition>],
    ) -> Result<Option<Vec<Position>>, SinkError> {
        let (others, connector) = (self.other_topics(), self.claims.connector.clone());
        let (driver, parameters) = (&mut *self.driver, [&*connector, &job.topic_id]);
        old_positions::migrate(driver, &connector, &table.name).await?;
        let positions = self.claims.take(driver, partitions).await?;
        if driver.columns(table).await?.is_empty() {
            // The epochs of the topic stay, or an old worker could have the same one.
            for forget in [
                format!("DELETE FROM {POSITIONS} WHERE connector = $1 AND topic_id <> $2"),
                format!(
                    "UPDATE {POSITIONS} SET next_offset = NULL WHERE connector = $1 AND topic_id = $2"
                ),
            ] {
                driver.query(&forget, &parameters).await?;
            }
            return Ok(Some(Vec::new()));
        }
        let find = format!("SELECT epoch FROM {POSITIONS} WHERE {others}");
        if driver.query(&find, &parameters).await?.is_empty() {
            return Ok(Some(positions));
        }
        if !job.refills {
            return Err(SinkError::topic_replaced(job));
        }
        let fence = format!("UPDATE {POSITIONS} SET epoch = epoch + 1 WHERE {others}");
        driver.query(&fence, &parameters).await.map(|_| None)
    }

    /// Deletes the positions of earlier topics, in the open transaction.
    pub(crate) async fn forget_other_topics(
        &mut self,
        job: &TableCopyJob,
    ) -> Result<(), SinkError> {
        let forget = format!("DELETE FROM {POSITIONS} WHERE {}", self.other_topics());
        let parameters = [&*self.claims.connector, &job.topic_id];
        self.driver.query(&forget, &parameters).await.map(drop)
    }

    /// Its parameters are the owner of the positions, and the id of its topic.
    fn other_topics(&self) -> String {
        let partition = self.driver.dialect().quote("partition");
        format!("connector = $1 AND topic_id <> $2 AND {partition} >= 0")
    }

    /// Makes the next commit store that all rows of the table are this sink's.
    pub(crate) fn note_empty(&mut self, table: &Table) {
        self.unnamed.insert(table.name.clone(), Past::Empty);
    }

    /// Fails if emptying the table would delete the rows of another sink.
    pub(crate) async fn check_unshared(&mut self, table: &Table) -> Result<(), SinkError> {
        self.claims
            .check_unshared(&mut *self.driver, &table.name)
            .await
    }

    /// True if another sink has copied the topic to the table, so that a new copy would double rows or leave stale ones.
    pub(crate) async fn has_other_copy(
        &mut self,
        (job, table): (&TableCopyJob, &Table),
    ) -> Result<bool, SinkError> {
        let own = writer_name(&self.claims.connector);
        let mut sinks = writers::sinks(&mut *self.driver, &table.name).await?;
        sinks.retain(|it| it.is_certain && it.name != own);
        let mut topics = sinks.iter().flat_map(|it| &it.topics);
        // A row with a key replaces its copy from the same topic.
        Ok(topics.any(|(topic, id)| {
            *topic == job.topic && (table.key.is_empty() || *id != job.topic_id)
        }))
    }

    /// Checks that a table, if it exists, can keep every possible row of a layout. It changes nothing but the columns that have become wider.
    pub(crate) async fn check(
        &mut self,
        table: &mut Table,
        layout: &RowLayout,
    ) -> Result<(), SinkError> {
        let driver = &mut *self.driver;
        table.found = driver.columns(table).await?.into();
        if table.found.is_empty() {
            return Ok(());
        }
        if !table.narrow_columns().is_empty() {
            driver.begin_definition().await?;
            let widened = table.widen_types(driver).await;
            end(driver, widened).await?;
            table.found = driver.columns(table).await?.into();
        }
        table.check_layout(layout)?;
        // This fails if the table has no unique index for the primary key.
        let write = Statement::new(table, table.write_action());
        driver.begin().await?;
        let tried = driver.run(&write, &[]).await;
        end(driver, tried).await?;
        self.known.insert(table.name.clone(), table.found.clone());
        Ok(())
    }
}
