//! What a job computes.

pub(crate) mod calls;
pub(crate) mod output;
pub mod step;
pub(crate) mod write_buffer;

use std::collections::BTreeMap;

use mainstem_client::RecordList;
use mainstem_protocol::Str;

use crate::job::JobError;
use crate::{Clock, JobState, LogTopic, Output, PendingCalls, Relay, Timing};

/// A body writes the results of each partition of `input` to the same partition of `output`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SamePartitions {
    pub input: Str,
    pub output: Str,
}

/// The computation of a job.
///
/// A step is pure: no I/O, no randomness, and the clock is an argument. The same steps over the same records always give the same state and output,
/// because after a crash the runtime repeats a step that wasn't committed.
pub trait Body: Send {
    /// Why a job can't go on. One bad record is no reason: reject it with [`Output::reject`].
    type Error: std::error::Error + Send + Sync + 'static;

    /// The topic of its result, for the views that read it and for commit points.
    fn output(&self) -> Option<Str> {
        None
    }

    /// A body with timed topics passes their events to the [`Clock`], and advances it in every step. It also gets steps without records.
    fn timing(&self) -> Timing {
        Timing::default()
    }

    /// The jobs that compute its tables, those first that write what others read. A new job reads no stream before they have caught up.
    fn fillers(&self) -> Vec<Relay> {
        Vec::new()
    }

    /// True if an event without a row in a table is joined for good. Before a step with such events counts, the sources of the tables catch up.
    fn awaits_tables(&self) -> bool {
        false
    }

    /// True if the last step has left work that must be done before the next record.
    fn is_unfinished(&self, _: &JobState) -> bool {
        false
    }

    /// True if earlier steps have kept their results back. The body writes them in a step without [`JobState::has_more_input`].
    fn withholds_results(&self, _: &JobState) -> bool {
        false
    }

    /// True if the passing of time alone can give results. The body then gets a step about every second, which is committed if it changes anything.
    fn follows_wall_clock(&self) -> bool {
        false
    }

    /// True if its result depends on the order of a stream's records. Other bodies get a committed transaction before an earlier one that is open.
    fn needs_order(&self) -> bool {
        !self.timing().topics.is_empty()
    }

    /// Before each step, the runtime adds the partitions that this output lacks.
    fn same_partitions(&self) -> Option<SamePartitions> {
        None
    }

    /// True if each key must stay in its partition of the output. The runtime then ignores partitions that are added after the first step.
    fn keeps_keys_in_place(&self) -> bool {
        false
    }

    /// Fetches what [`Self::step`] needs for these records, such as their schemas. It must find the same every time.
    fn prepare(&mut self, _: &RecordList) -> impl Future<Output = Result<(), JobError>> {
        async { Ok(()) }
    }

    /// How many of these prepared records the next step may have, at least one. `inputs` are their topics.
    fn step_size(&mut self, records: &RecordList, _inputs: &BTreeMap<Str, LogTopic>) -> usize {
        records.len()
    }

    /// Processes the records of one transaction. Records of a partition are in the order of their offsets. But see [`Self::needs_order`].
    fn step(
        &mut self,
        records: &RecordList,
        clock: &mut Clock,
        state: &mut JobState,
        output: &mut Output,
    ) -> Result<(), Self::Error>;

    /// True if a step uses up the answers to its [`Self::questions`]. The runtime never drops such a step to repeat it with more memory.
    fn calls_services(&self) -> bool {
        false
    }

    /// The calls of one function that the last step had no answers for. The runtime drops that step, gets the answers, and repeats it.
    fn questions(&mut self) -> Option<PendingCalls<'_>> {
        None
    }

    /// True if a step failed because its records change too much at once. The runtime repeats it with fewer records.
    fn is_too_large(_: &Self::Error) -> bool {
        false
    }
}
