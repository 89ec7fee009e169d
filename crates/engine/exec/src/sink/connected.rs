//! One start of a sink that writes through a connector.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use mainstem_client::{Record, SharedConnections};
use mainstem_jobs::{
    InputPosition, JobError, LogTopic, Outlet, PartitionOffsets, Refused, StoredWithRows,
};
use mainstem_plugin::{self as plugin, Connector, Context, Direction, Error};
use mainstem_protocol::Str;
use mainstem_registry::Registry;
use mainstem_security::Files;
use mainstem_security::redact::Secrets;
use mainstem_views::decode::RowDecoder;
use mainstem_views::registry::job_error;

use super::SinkJob;
use super::earlier::Difference;
use super::plan::{Plan, System, renamed};
use super::records::Records;
use super::versions::SinkVersions;
use crate::limits::{SINK_CAUSE_CHARS, SINK_ROWS_MAX};

/// What stays the same between the starts.
pub(super) struct Connection<'a> {
    /// The name under which the target stores positions.
    pub(super) id: Str,
    pub(super) plan: &'a Plan,
    pub(super) connector: &'a Connector,
    pub(super) records: Records,
    pub(super) interval: Duration,
    pub(super) keeps_rows: bool,
    pub(super) registry: &'a Registry,
    pub(super) files: &'a Files,
    /// For its request. `None` in tests.
    pub(super) sink: Option<(&'a SinkJob, &'a SharedConnections)>,
}

pub(super) struct Connected<'a> {
    to: &'a Connection<'a>,
    decoder: RowDecoder,
    versions: Option<SinkVersions<'a>>,
    secrets: Secrets,
    /// `None` before the claim.
    outlet: Option<Outlet>,
    /// True if the target may have rows of an earlier topic.
    has_earlier: bool,
    /// True until the commit that removes them from a table.
    is_refilling: bool,
    /// See [`Difference::unchanged`].
    unchanged: HashSet<(i32, i64)>,
    /// The records of those that were left out since the last commit.
    skipped: usize,
}

impl<'a> Connected<'a> {
    pub(super) fn new(
        to: &'a Connection<'a>,
        decoder: RowDecoder,
        versions: Option<SinkVersions<'a>>,
    ) -> Self {
        Self {
            to,
            decoder,
            versions,
            secrets: Secrets::default(),
            outlet: None,
            has_earlier: false,
            is_refilling: false,
            unchanged: HashSet::new(),
            skipped: 0,
        }
    }

    async fn open(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
    ) -> Result<Vec<InputPosition>, Error> {
        let (plan, files) = (self.to.plan, self.to.files);
        let Direction::Sink(start) = self.to.connector.direction else {
            unreachable!("the alias of a source doesn't end with -sink");
        };
        let context = Context {
            files: files.clone(),
            ..Context::single(&self.to.id, plan.resolve(files, &mut self.secrets)?)
        };
        self.has_earlier = (self.to.sink)
            .is_some_and(|(job, _)| topics.values().any(|it| job.has_earlier(&it.id)));
        let outlet = Outlet::new(start(context).await?, true);
        self.outlet.insert(outlet).claim(topics).await
    }

    /// Does what the sink's definition asks for.
    async fn follow_request(&mut self, positions: &mut Vec<InputPosition>) -> Result<(), Error> {
        let (Some((job, connections)), Some(outlet)) = (self.to.sink, &mut self.outlet) else {
            return Ok(());
        };
        let has_begun = positions.iter().any(|it| it.next > 0);
        if job.is_repair_due() && has_begun && !self.has_earlier {
            let is_emptied =
                job.has_table() && outlet.existing_rows(&self.to.plan.table).await?.is_none();
            positions.retain(|_| !is_emptied && !job.is_idempotent());
        }
        if !self.has_earlier {
            return Ok(());
        }
        let mut difference =
            Difference::read((connections, self.to.registry, self.to.files), job).await?;
        self.unchanged = std::mem::take(&mut difference.unchanged);
        if job.replaces_all() {
            let end = |partition: std::sync::Arc<plugin::Partition>| {
                let next = *difference.ends.get(&partition.index)?;
                Some(plugin::Position { partition, next })
            };
            let replacement = plugin::RowReplacement {
                shape: self.to.records.shape(),
                own_rows: job.own_rows(&difference),
                topic_id: job
                    .request
                    .refills_from
                    .as_deref()
                    .unwrap_or_default()
                    .into(),
                ends: outlet.partitions().into_iter().filter_map(end).collect(),
                has_begun,
            };
            outlet.replace_rows(replacement).await?;
        } else if !has_begun {
            remove_stale(outlet, (job, self.to.plan), &difference).await?;
        }
        // A table gets the removal with its first rows, if there are any.
        self.is_refilling = !has_begun && job.has_table() && !difference.ends.is_empty();
        match has_begun || self.is_refilling {
            true => Ok(()),
            false => outlet.commit_start().await,
        }
    }

    fn put(&mut self, record: &Record, row: plugin::Record) -> Result<(), plugin::BadRecord> {
        let row = plugin::Record {
            partition: Some(record.partition),
            offset: Some(record.offset),
            timestamp: (record.timestamp >= 0).then_some(record.timestamp),
            ..row
        };
        self.outlet.as_mut().expect(CLAIMED).put(record, row)
    }

    fn hide(&self, cause: &impl ToString) -> String {
        self.secrets.hide(&cause.to_string(), SINK_CAUSE_CHARS)
    }

    fn without_secrets(&self, error: Error) -> Error {
        let address = error.unreachable().map(|it| self.hide(&it));
        match error {
            Error::Retry(cause) => Error::retry_at(address, self.hide(&cause)),
            Error::Fatal(cause) => Error::fatal(self.hide(&cause)),
            Error::Config(problem) => Error::fatal(self.hide(&renamed(problem))),
            Error::Fenced => Error::Fenced,
        }
    }
}

/// Sends a deletion for each stale row, in the columns of its own version.
async fn remove_stale(
    outlet: &mut Outlet,
    (job, plan): (&SinkJob, &Plan),
    difference: &Difference,
) -> Result<(), Error> {
    let mut count = 0;
    for (at, stale) in difference.stale.iter().enumerate() {
        let records = job.deletions(plan, at);
        for (changes, row) in stale
            .iter()
            .flat_map(|it| (0..it.rows.num_rows()).map(move |row| (it, row)))
        {
            outlet.put_removal(count, records.record(changes, row).map_err(Error::fatal)?)?;
            count += 1;
            if !job.has_table() && (outlet.is_congested() || count % SINK_ROWS_MAX as i64 == 0) {
                outlet.commit_start().await?;
            }
        }
    }
    Ok(())
}

const CLAIMED: &str = "a job claims its sink first";

impl mainstem_jobs::JobSink for Connected<'_> {
    type Error = Error;

    fn keeps(&self) -> StoredWithRows {
        match self.to.plan.system {
            System::Rest => StoredWithRows::Positions,
            System::Redis
            | System::Search
            | System::ClickHouse
            | System::S3
            | System::File
            | System::Mqtt
            | System::Http => StoredWithRows::Nothing,
        }
    }

    async fn claim(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
    ) -> Result<Vec<InputPosition>, Error> {
        let kept = self.open(topics).await;
        kept.map_err(|error| self.without_secrets(error))
    }

    async fn check_empty(&mut self) -> Result<(), Error> {
        const KEEP: &str = "WITH (existing.rows = 'keep')";
        let plan = self.to.plan;
        if self.to.keeps_rows || self.has_earlier {
            return Ok(());
        }
        let harm = match plan.is_history {
            true => "so rows could be there twice",
            false => "so rows that the topic lacks would stay there",
        };
        let outlet = self.outlet.as_mut().expect(CLAIMED);
        let error = match outlet.existing_rows(&plan.table).await {
            Ok(None) => return Ok(()),
            Ok(Some(place)) => Error::fatal(format!(
                "{place} has rows already, and a new sink copies its topic from the start, {harm}; empty it, choose another target, or accept this: {KEEP}"
            )),
            Err(Error::Fatal(cause)) => Error::fatal(format!(
                "can't tell whether the target has rows already: {cause}; or skip this check: {KEEP}"
            )),
            Err(error) => error,
        };
        Err(self.without_secrets(error))
    }

    async fn begin(&mut self, positions: &mut Vec<InputPosition>) -> Result<(), Error> {
        let followed = Box::pin(self.follow_request(positions)).await;
        followed.map_err(|error| self.without_secrets(error))
    }

    async fn resume(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
        positions: &PartitionOffsets,
    ) -> Result<(), JobError> {
        match &mut self.versions {
            Some(versions) => versions.resume(topics, positions).await,
            None => Ok(()),
        }
    }

    async fn prepare(&mut self, records: &[Record]) -> Result<(), JobError> {
        let prepared = self.decoder.prepare(self.to.registry, records).await;
        prepared.map_err(job_error)
    }

    fn add(&mut self, records: &[Record]) -> Result<Vec<(usize, plugin::BadRecord)>, Error> {
        let (mut rows, mut rejected) = (Vec::new(), Vec::new());
        for (at, record) in records.iter().enumerate() {
            if self.unchanged.remove(&(record.partition, record.offset)) {
                self.skipped += 1;
                continue;
            }
            match self.decoder.push(record) {
                Ok(()) => rows.resize(self.decoder.rows(), (at, record)),
                Err(cause) => rejected.push((at, cause.into())),
            }
        }
        let mut changes = self.decoder.finish().map_err(Error::fatal)?;
        if let Some(versions) = &mut self.versions {
            let newest = versions.choose(&changes.rows, rows.iter().map(|it| it.1));
            let newest = newest.map_err(Error::fatal)?;
            newest.retain(&mut rows);
            changes = newest.of(changes).map_err(Error::fatal)?;
        }
        for (row, (at, record)) in rows.into_iter().enumerate() {
            let row = self.to.records.record(&changes, row);
            if let Err(cause) = row.and_then(|row| self.put(record, row)) {
                rejected.push((at, cause.reworded(|it| self.hide(&it))));
            }
        }
        rejected.sort_by_key(|(at, _)| *at);
        // A change of the key gives two rows.
        rejected.dedup_by_key(|(at, _)| *at);
        Ok(rejected)
    }

    fn is_due(&self, since: Duration) -> bool {
        since >= self.to.interval || self.outlet.as_ref().is_some_and(Outlet::is_full)
    }

    fn awaits_end(&self) -> bool {
        self.is_refilling && !self.outlet.as_ref().is_some_and(Outlet::is_full)
    }

    fn is_congested(&self) -> bool {
        self.outlet.as_ref().is_some_and(Outlet::is_congested)
    }

    fn repeats_commits(&self) -> bool {
        self.outlet.as_ref().is_some_and(Outlet::repeats_commits)
    }

    fn stamp_commit(&mut self, stamp: i64) {
        if let Some(outlet) = &mut self.outlet {
            outlet.stamp_commit(stamp);
        }
    }

    async fn commit(&mut self, positions: &[InputPosition]) -> Result<Vec<Refused>, Error> {
        let refused = self.outlet.as_mut().expect(CLAIMED).commit(positions).await;
        let mut refused = refused.map_err(|error| self.without_secrets(error))?;
        self.is_refilling &= !refused.is_empty();
        // The target may refuse both rows of a changed key.
        refused.sort_by_key(|(record, _)| (record.partition, record.offset));
        refused.dedup_by_key(|(record, _)| (record.partition, record.offset));
        let hide = |(record, cause): Refused| (record, cause.reworded(|it| self.hide(&it)));
        Ok(refused.into_iter().map(hide).collect())
    }

    fn held(&self) -> &[InputPosition] {
        self.outlet.as_ref().map_or(&[], Outlet::held)
    }

    fn take_dropped(&mut self) -> usize {
        std::mem::take(&mut self.skipped) + self.outlet.as_mut().map_or(0, Outlet::take_dropped)
    }

    fn warning(&self) -> Option<String> {
        let of_target = self.outlet.as_ref().and_then(Outlet::warning);
        super::warning(&self.decoder, of_target.map(|warning| self.hide(&warning)))
    }

    fn is_retriable(error: &Error) -> bool {
        matches!(error, Error::Retry(_))
    }

    fn unreachable(error: &Error) -> Option<&str> {
        error.unreachable()
    }

    fn is_fenced(error: &Error) -> bool {
        matches!(error, Error::Fenced)
    }
}

#[cfg(test)]
mod tests;
