//! The *book* of a sink: what the log stores for it. SQL and Connect each have their own.

use std::collections::BTreeMap;

use mainstem_client::Record;

use super::extent::CommitRange;
use crate::job::JobError;
use crate::log::{JobLog, TopicPartition};
use crate::task::inputs::Inputs;

/// When a sink has turned a record down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// In [`super::JobSink::add`], so it does that at every start.
    Add,
    Commit,
}

/// What the log stores for a sink: its positions, its dead letters, and marks that keep a letter from being written twice.
pub trait OffsetStore {
    type Error: From<JobError>;
    /// Why a record is a dead letter.
    type Cause;
    /// True if the status of the job shows its dead letters.
    const COUNTS_LETTERS: bool;

    fn inputs(&mut self) -> &mut Inputs;

    /// Looks for new log ends. False if the partitions have changed: then the sink commits, and the loop ends.
    fn look(&mut self, log: &mut impl JobLog) -> impl Future<Output = Result<bool, Self::Error>>;

    /// Gets the records of each step, and the time.
    fn note_read(&mut self, _: &[Record], _: i64) {}

    /// Prepares the dead letter of a record, unless it has one. Fails if the job tolerates none.
    fn reject(
        &mut self,
        record: &Record,
        cause: Self::Cause,
        moment: Moment,
    ) -> Result<(), Self::Error>;

    /// The extent of the last commit that the sink began in a partition.
    fn extent(&self, place: &TopicPartition) -> Option<CommitRange>;

    /// The next [`Self::write_letters`] with `must_prove` stores it.
    fn set_extent(&mut self, place: &TopicPartition, extent: CommitRange);

    /// Writes those letters and their marks in one transaction. With `must_prove`, it fails if another worker has taken over a sink that can't tell.
    fn write_letters(
        &mut self,
        log: &mut impl JobLog,
        must_prove: bool,
    ) -> impl Future<Output = Result<(), Self::Error>>;

    /// Stores [`JobLog::epochs`]. The sink is still at these positions.
    fn write_epochs(
        &mut self,
        log: &mut impl JobLog,
        stored: &BTreeMap<TopicPartition, i64>,
    ) -> impl Future<Output = Result<(), Self::Error>>;

    /// Called when the sink has committed rows or positions, before [`Self::store`].
    fn note_committed(&mut self) {}

    /// Called when the sink has stored everything before these positions.
    fn store(
        &mut self,
        log: &mut impl JobLog,
        stored: &BTreeMap<TopicPartition, i64>,
    ) -> impl Future<Output = Result<(), Self::Error>>;

    /// Called after each step, to keep the offsets of the consumer group fresh. True if they are these positions.
    fn publish(
        &mut self,
        log: &mut impl JobLog,
        stored: &BTreeMap<TopicPartition, i64>,
        is_awaited: bool,
    ) -> impl Future<Output = Result<bool, Self::Error>>;
}
