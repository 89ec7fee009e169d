//! The stored course of a view on Flink, and the decision what to do next. Pure.
//!
//! Invariants: a job's id is stored before the job is submitted. A new id is chosen only after Flink has reported the end of the last job, and the
//! new job starts from that job's last checkpoint.
//!
//! A job is strict: it fails at input that was deleted. Nothing can move the offsets in a checkpoint, so a job that must pass such a gap, after a
//! user's confirmation or because only markers are missing, runs without that rule. A strict job replaces it once a checkpoint is past the gap.

use mainstem_client::LogTable;
use mainstem_client::stored::{FormatVersion, StoredValueError};
use serde::{Deserialize, Serialize};

pub(super) const VERSION: FormatVersion = FormatVersion(1);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Course {
    pub(super) phase: Phase,
    /// How many jobs have ended. The next job's id is derived from it.
    pub(super) ended: u64,
    /// The id of the last job.
    pub(super) job: String,
    /// Where that job started. While resting, where the next one starts. `None`: with the first records.
    pub(super) from: Option<Checkpoint>,
    /// The sum of the result's end offsets before the job was submitted.
    pub(super) written: i64,
    /// The directory for its savepoint.
    pub(super) savepoints: String,
    /// True if a transaction may have expired between its checkpoint and its commit.
    pub(super) is_doubtful: bool,
    /// True if the last job fails at deleted input.
    #[serde(default)]
    pub(super) is_strict: bool,
    /// The deleted offsets at which the view has stopped, and those that it has passed after a confirmation.
    #[serde(default)]
    pub(super) unread: u64,
    #[serde(default)]
    pub(super) skipped: u64,
}

/// Whether the inputs still have what follows the last checkpoint. The later variants are worse.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum InputGap {
    #[default]
    None,
    /// Offsets are deleted, but they had no records, or a user has confirmed their loss.
    Accepted,
    Unconfirmed {
        offsets: u64,
        /// Names those of one partition.
        description: String,
    },
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Phase {
    /// No job runs.
    #[default]
    Resting,
    /// The job may or may not have reached Flink.
    Submitting,
    Accepted,
    /// The job has a checkpoint, so [`Course::from`] is stale.
    Committed,
    Lost,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    pub(super) path: String,
    /// When it began, in milliseconds since 1970. `None` if its job has finished with it, and so has committed its transactions.
    pub(super) open_since: Option<i64>,
}

/// A job, as the job manager reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Seen {
    Unknown,
    /// It starts, restarts or ends.
    Changing {
        failure: Option<String>,
    },
    Running {
        last: Option<Checkpoint>,
    },
    /// `failure` is `None` if it has stopped with a savepoint.
    Ended {
        last: Option<Checkpoint>,
        failure: Option<String>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Wait,
    /// Flink refuses a second job with the same id, so this can be repeated.
    Submit,
    Enter(Phase),
    Stop,
    Cancel,
    Rest {
        from: Option<Checkpoint>,
        failure: Option<String>,
    },
}

impl Course {
    pub(super) const KEY: &[u8] = b"flink.course";

    pub(crate) fn read(state: &LogTable) -> Result<Self, StoredValueError> {
        state
            .get(Self::KEY)
            .map_or(Ok(Self::default()), |stored| VERSION.decode(&stored))
    }

    /// The job that may still write.
    pub(crate) fn active_job(&self) -> Option<&str> {
        (!matches!(self.phase, Phase::Resting | Phase::Lost)).then_some(&self.job)
    }

    /// True if the last job has stopped with a savepoint. Then it has committed all its rows, so the next job may write to other topics.
    pub(crate) fn is_saved(&self) -> bool {
        self.phase == Phase::Resting
            && (self.from.as_ref()).is_some_and(|it| it.open_since.is_none())
    }

    /// `written` is the sum of the result's end offsets now.
    pub(super) fn decide(
        &self,
        seen: &Seen,
        (written, gap): (i64, &InputGap),
        should_run: bool,
    ) -> Action {
        use Phase::{Accepted, Committed, Lost, Resting, Submitting};
        match (self.phase, seen) {
            (Resting, _) if should_run => Action::Submit,
            (Resting, _) => Action::Wait,
            // Even during a pause: the first request may be in flight, and only a known job can be stopped.
            (Submitting, Seen::Unknown) if written == self.written => Action::Submit,
            (_, Seen::Unknown) | (Committed | Lost, Seen::Ended { last: None, .. }) => {
                Action::Enter(Lost)
            }
            (_, Seen::Ended { last, failure }) => Action::Rest {
                from: last.clone().or(self.from.clone()),
                failure: failure.clone().filter(|_| should_run),
            },
            (Submitting, _) => Action::Enter(Accepted),
            (Lost, _) | (Accepted, Seen::Running { last: Some(_) }) => Action::Enter(Committed),
            // A savepoint could lie after skipped records.
            _ if !self.is_strict && matches!(gap, InputGap::Unconfirmed { .. }) => Action::Cancel,
            // A strict job that runs has read the records before their deletion.
            (_, Seen::Changing { failure: Some(_) })
                if self.is_strict && *gap != InputGap::None =>
            {
                Action::Cancel
            }
            (Committed, Seen::Running { .. }) if !self.is_strict && *gap == InputGap::None => {
                Action::Stop
            }
            _ if should_run => Action::Wait,
            (_, Seen::Running { .. }) => Action::Stop,
            (_, Seen::Changing { .. }) => Action::Cancel,
        }
    }
}
