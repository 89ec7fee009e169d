//! The kinds of problems, each with its end and its remedy.
//!
//! Reports store the names of all variants here, so none may be renamed. They store the end and the remedy too, for readers that lack the kind.

use serde::{Deserialize, Serialize};

/// The class of a problem's cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProblemKind {
    /// A request to the cluster has failed.
    ClusterUnavailable,
    /// Something else that the job needs is down, or refuses the job. The subject is a system that can't be reached.
    Unavailable,
    /// The target hasn't responded yet.
    SinkSlow,
    /// The job's state fits neither in memory nor on the disk.
    StateDisk,
    /// The worker doesn't run the job, for example because it lacks its files.
    NoWorker,
    /// Flink starts the job again after a failure.
    FlinkRestarts,
    /// The subject, a topic, lacks its first snapshot.
    WaitsForSnapshot,
    /// A migration in the database has interrupted the snapshot of a source.
    WaitsForMigration,
    /// The declaration of the subject, a topic, is getting wider columns.
    WaitsForWidening,
    /// The switch to the next version of a view can't go on.
    SwitchBlocked,
    /// The view that writes the subject, a topic, stands still.
    WaitsForView,
    /// The writer of an input is filling a table, or is in the middle of a transaction.
    WaitsForWriter,
    /// A function has used up its calls for today.
    QuotaSpent,
    /// The job may have only a part of a transaction of the subject, a topic.
    PartialTransaction,
    /// The decoder, the query or the target has found a reason why results may be wrong.
    SuspectResults,
    /// The subject, a topic, may differ from its table.
    Drifted,
    /// Records were left out, and are dead letters.
    DeadLetters,
    /// The offsets of the job's group can't be committed, so its lag is stale.
    OffsetsUnpublished,
    /// A connector works, but needs attention.
    ConnectorWarning,
    /// Records were deleted before the job read them.
    RecordsLost,
    /// The subject, a topic, was deleted and created again.
    InputReplaced,
    /// The columns of the subject, a topic, are too narrow for its records, and can't be widened.
    ColumnsTooNarrow,
    /// The view keeps the rules of the release that created it.
    OldRules,
    /// A step has met something that needs attention, such as a key with very many rows.
    StepWarning,
    /// A newer release has reported it, or no other kind fits.
    #[serde(other)]
    Other,
}

/// The condition that ends a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EndCondition {
    /// The job works again.
    Recovery,
    /// The job looks again, and the cause is gone.
    CauseGone,
    /// A person restarts the job. Conditions of newer releases count as this one.
    #[serde(other)]
    Restart,
}

/// The operation that removes the cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Remedy {
    /// None: the job waits for something else.
    Wait,
    /// The job tries again by itself.
    Retry,
    /// Fix the cause, then redrive the dead letters.
    Redrive,
    /// Compare the copy with its source, and apply the difference.
    Repair,
    /// Compute or copy everything again.
    Rebuild,
    /// A person must read the cause, and decide.
    #[serde(other)]
    Manual,
}

impl ProblemKind {
    pub(crate) fn course(self) -> (EndCondition, Remedy) {
        use EndCondition::{CauseGone, Recovery, Restart};
        match self {
            Self::ClusterUnavailable | Self::Unavailable => (Recovery, Remedy::Retry),
            Self::SinkSlow
            | Self::NoWorker
            | Self::FlinkRestarts
            | Self::WaitsForSnapshot
            | Self::WaitsForMigration
            | Self::WaitsForWidening
            | Self::SwitchBlocked => (Recovery, Remedy::Wait),
            Self::StateDisk => (Recovery, Remedy::Manual),
            Self::WaitsForView
            | Self::WaitsForWriter
            | Self::QuotaSpent
            | Self::PartialTransaction => (CauseGone, Remedy::Wait),
            Self::SuspectResults | Self::ConnectorWarning => (CauseGone, Remedy::Manual),
            Self::Drifted => (CauseGone, Remedy::Repair),
            Self::DeadLetters => (CauseGone, Remedy::Redrive),
            Self::OffsetsUnpublished => (CauseGone, Remedy::Retry),
            Self::RecordsLost | Self::OldRules => (Restart, Remedy::Rebuild),
            Self::InputReplaced | Self::ColumnsTooNarrow | Self::StepWarning | Self::Other => {
                (Restart, Remedy::Manual)
            }
        }
    }

    /// True if the job works, but its results may be wrong or stale for now. A query that reads them warns.
    pub fn is_doubt(self) -> bool {
        matches!(
            self,
            Self::WaitsForView
                | Self::WaitsForWriter
                | Self::QuotaSpent
                | Self::PartialTransaction
                | Self::SuspectResults
        )
    }
}
