//! Sinks: places outside the log that topics are copied to.
//!
//! [`copy`] is the loop of all sinks. A product gives it a [`JobSink`], which decodes records and stores them, and a [`book::OffsetStore`], which keeps positions
//! and dead letters in the log. [`in_state`] is the book of SQL. [`outlet`] passes decoded records to a connector.

pub(crate) mod book;
pub(crate) mod copy;
mod cuts;
pub(crate) mod extent;
pub(crate) mod in_state;
pub(crate) mod outlet;
pub(crate) mod partitions;

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use mainstem_client::Record;
use mainstem_plugin::BadRecord;
use mainstem_problem::{Problem, ProblemKind};
use mainstem_protocol::Str;

use crate::clock::progress::InputPosition;
use crate::job::JobError;
use crate::limits::{SINK_CHUNK, SINK_SLOW};
use crate::log::{JobLog, LogTopic, PartitionOffsets};
use crate::status::JobStatus;

/// A record that a sink can't store, and the cause.
pub type Refused<Cause = BadRecord> = (Record, Cause);

/// What a sink stores together with its rows. The log has the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoredWithRows {
    /// Its positions, and which topic it copies. So it notices by itself that the topic was replaced.
    Topic,
    Positions,
    /// After a crash, it gets the records of its last commit again.
    Nothing,
}

/// A place outside the log, with the decoder of its records.
pub trait JobSink<Cause = BadRecord> {
    type Error: std::error::Error + Send + Sync + 'static;

    fn keeps(&self) -> StoredWithRows {
        StoredWithRows::Topic
    }

    /// Takes over the job from any other worker, then returns its positions.
    fn claim(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
    ) -> impl Future<Output = Result<Vec<InputPosition>, Self::Error>>;

    /// Fails if the target has rows that a copy from the start would double or leave stale.
    ///
    /// Called after the claim, if the job has never started and the sink has no positions. So none of those rows is the job's own.
    fn check_empty(&mut self) -> impl Future<Output = Result<(), Self::Error>> {
        async { Ok(()) }
    }

    /// Called after the claim. It may remove rows of an earlier topic, or clear the positions to copy everything again.
    fn begin(
        &mut self,
        _positions: &mut Vec<InputPosition>,
    ) -> impl Future<Output = Result<(), Self::Error>> {
        async { Ok(()) }
    }

    /// Called before the first record, with the positions at which this start continues.
    fn resume(
        &mut self,
        _topics: &BTreeMap<Str, LogTopic>,
        _positions: &PartitionOffsets,
    ) -> impl Future<Output = Result<(), JobError>> {
        async { Ok(()) }
    }

    /// Fetches what [`Self::add`] needs for these records, such as their schemas. It must find the same every time.
    fn prepare(&mut self, _: &[Record]) -> impl Future<Output = Result<(), JobError>> {
        async { Ok(()) }
    }

    /// How many records [`Self::prepare`] gets at once.
    fn chunk_records(&self) -> usize {
        SINK_CHUNK
    }

    /// Gets the results of functions for the prepared records. It may commit a transaction.
    fn call_functions(
        &mut self,
        _: &mut impl JobLog,
        _: &[Record],
    ) -> impl Future<Output = Result<(), JobError>> {
        async { Ok(()) }
    }

    /// Takes records for the next commit. Returns the indexes of those that it can't store, each with the cause.
    ///
    /// This must be pure: after a crash, the same records are rejected.
    fn add(&mut self, records: &[Record]) -> Result<Vec<(usize, Cause)>, Self::Error>;

    /// True if it is time for a commit, because enough was added or because of the time since the last one.
    fn is_due(&self, since: Duration) -> bool;

    /// False if the last commit had no place for its positions.
    fn has_stored_positions(&self) -> bool {
        true
    }

    /// True if its next commit should have all records that the topic has, because readers would see a part of them.
    fn awaits_end(&self) -> bool {
        false
    }

    /// True if a new start must repeat an unfinished commit with exactly the same records: see [`extent`].
    fn repeats_commits(&self) -> bool {
        false
    }

    /// See [`mainstem_plugin::Sink::stamp_commit`].
    fn stamp_commit(&mut self, _stamp: i64) {}

    /// True if the commit can't wait for the rest of the step, because the sink takes long for each record.
    fn is_congested(&self) -> bool {
        false
    }

    /// Stores what was added, and the positions, in one atomic step. Fails if another worker has taken over the job.
    ///
    /// If some records can't be stored, it stores nothing and returns them. The next call leaves them out.
    fn commit(
        &mut self,
        positions: &[InputPosition],
    ) -> impl Future<Output = Result<Vec<Refused<Cause>>, Self::Error>>;

    /// True if the sink implements [`Self::write_part`]. It then commits only at the commit points of its topics.
    fn takes_parts(&self) -> bool {
        false
    }

    /// True if a record replaces the row with its key. Such a sink may get a record twice, and then gets the later ones of its partition again too.
    fn upserts(&self) -> bool {
        false
    }

    /// Writes what was added in a transaction that stays open until the next [`Self::commit`]. A refusal, here or there, keeps the earlier parts.
    fn write_part(&mut self) -> impl Future<Output = Result<Vec<Refused<Cause>>, Self::Error>> {
        async { Ok(Vec::new()) }
    }

    /// Where the records start that the last commit has held back, such as those of a file that isn't full.
    fn held(&self) -> &[InputPosition] {
        &[]
    }

    /// How many records it has left out on purpose since the last call. They don't count as written.
    fn take_dropped(&mut self) -> usize {
        0
    }

    /// Something that needs attention although the sink works. It is the doubt of the job's status, until the sink returns another or none.
    fn warning(&self) -> Option<String> {
        None
    }

    /// True if the sink may succeed when the job starts again.
    fn is_retriable(error: &Self::Error) -> bool;

    /// The address of the system that the sink can't reach, if that is the error.
    fn unreachable(_error: &Self::Error) -> Option<&str> {
        None
    }

    /// True if another worker has claimed the job.
    fn is_fenced(error: &Self::Error) -> bool;
}

/// The error of a job whose sink has failed.
fn failure<S: JobSink<Cause>, Cause>(job: &str, error: S::Error) -> JobError {
    match S::is_fenced(&error) {
        true => JobError::TakenOver {
            job: Str::from(job),
        },
        false => JobError::Sink {
            is_retriable: S::is_retriable(&error),
            unreachable: S::unreachable(&error).map(str::to_owned),
            cause: Box::new(error),
        },
    }
}

/// Waits for a sink. Its own timeouts may be long, so the status tells what the job waits for.
pub async fn report_if_slow<T>(
    log: &mut impl JobLog,
    job: &str,
    status: &JobStatus,
    work: impl Future<Output = T>,
) -> T {
    let mut work = pin!(work);
    let mut waited = Duration::ZERO;
    loop {
        tokio::select! {
            biased;
            done = &mut work => return done,
            () = log.sleep(SINK_SLOW) => {}
        }
        waited += SINK_SLOW;
        let seconds = waited.as_secs();
        let cause = format!("the sink hasn't responded for {seconds} s");
        status.report(Problem::new(ProblemKind::SinkSlow, cause).reported_by(job));
    }
}
