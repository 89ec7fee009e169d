//! The definition of a job, and why a job fails.

use std::path::PathBuf;

use mainstem_access::own_names::PREFIX;
use mainstem_problem::{Problem, ProblemKind, Subject};
use mainstem_protocol::Str;

use crate::log::LogError;
use crate::state::disk::DiskError;

/// What a job is called, and which topics it uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// Unique in the cluster.
    pub name: Str,
    /// Topics that are read first: to the ends that they have when the job starts.
    pub tables: Vec<Str>,
    /// The other topics to read.
    pub streams: Vec<Str>,
    /// The topic for what the job can't process. It is created with the first dead letter.
    pub dead_letters: Str,
}

impl Job {
    /// A job that reads streams, and has a topic for dead letters of its own.
    pub fn new(name: &str, streams: &[&str]) -> Self {
        Self {
            name: Str::from(name),
            tables: Vec::new(),
            streams: streams.iter().copied().map(Str::from).collect(),
            dead_letters: Str::from(dead_letter_topic(name)),
        }
    }

    /// The transactional id, and the consumer group that shows the job's lag.
    pub fn id(&self) -> Str {
        Str::from(format!("{PREFIX}{}", self.name))
    }

    /// See [`late_topic`].
    pub fn late_topic(&self) -> Str {
        Str::from(late_topic(&self.name))
    }

    /// The topic with the job's state and positions.
    pub fn state_topic(&self) -> Str {
        Str::from(format!("{PREFIX}{}.state", self.name))
    }
}

/// Topics whose records the default retention must keep.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NeededTopics {
    /// The job that needs them. `None` if they are rows that must always stay.
    pub job: Option<String>,
    /// The records before the offsets of this group aren't needed.
    pub group: Option<Str>,
    pub topics: Vec<String>,
}

/// The default topic for a job's dead letters.
pub fn dead_letter_topic(job: &str) -> String {
    format!("dlq.{job}")
}

/// The topic for records that reach a job too late. It is created with the first one.
pub fn late_topic(job: &str) -> String {
    format!("late.{job}")
}

/// Why a job can't go on.
#[derive(Debug, thiserror::Error)]
pub enum JobError {
    #[error(transparent)]
    Log(#[from] LogError),
    /// The body can't process its records.
    #[error(transparent)]
    Body(Box<dyn std::error::Error + Send + Sync>),
    /// Something that the job needs can't be reached now.
    #[error(transparent)]
    Unavailable(Box<dyn std::error::Error + Send + Sync>),
    #[error("{cause}")]
    Sink {
        cause: Box<dyn std::error::Error + Send + Sync>,
        is_retriable: bool,
        /// The address of the system that can't be reached, if that is the cause.
        unreachable: Option<String>,
    },
    /// The local copy of the state is of no use. The next start rebuilds it.
    #[error("can't keep the state in {}: {cause}", path.display())]
    Disk { path: PathBuf, cause: DiskError },
    /// The job has rows of a deleted table, and nobody can tell which ones are gone.
    #[error(
        "topic {topic} was deleted and created again, and {job} still has the rows of the old one; drop {job}, delete the topic that it writes, and create it again"
    )]
    TableReplaced { job: Str, topic: Str },
    /// The sink has rows of a deleted topic, and the new one would neither replace nor delete them.
    #[error(
        "topic {topic} was deleted and created again, and the target of {job} still has the rows of the old one; drop {job}, and create it again with a new or empty target"
    )]
    CopyOutdated { job: Str, topic: Str },
    /// Retention or a user has deleted records that the job hasn't read.
    #[error(
        "{gap}. To go on without them: RESTART {job} CONFIRMED. To start over with the records that are left, rebuild it or create it again"
    )]
    Overtaken { job: Str, gap: String },
    /// The copy will reach that position, or a failover will skip it.
    #[error("{topic}-{partition} is a mirror that hasn't reached the stored position {next} yet")]
    MirrorBehind {
        topic: Str,
        partition: i32,
        next: i64,
    },
    #[error(
        "the stored position {next} is far beyond the end of {topic}-{partition}, so another site has taken over after a failover; pause this copy here. If that site is permanently gone, drop the target's table, and restart this job"
    )]
    FailedOver {
        topic: Str,
        partition: i32,
        next: i64,
    },
    /// A sink must claim new partitions, so the job starts again at once.
    #[error("the job has new partitions")]
    NewPartitions,
    /// The job has read records before, but what it computed from them is gone. From the start, it would write everything again.
    #[error(
        "the state of {job} is gone, because topic {topic} was deleted; drop {job}, delete the topic that it writes, and create it again"
    )]
    StateLost { job: Str, topic: Str },
    /// The result of one record doesn't fit into a transaction.
    #[error(
        "the record at offset {offset} of {topic}-{partition} changes too much at once: {cause}"
    )]
    TooLarge {
        topic: Str,
        partition: i32,
        offset: i64,
        cause: String,
    },
    /// The watermark moved without a record, and the result doesn't fit into a transaction.
    #[error("too much closes at once: {cause}; use shorter windows or fewer groups")]
    ClosesTooMuch { cause: String },
    /// The job was stopped in a step, which is dropped. [`crate::run`] reports this as a normal end.
    #[error("the job was stopped")]
    Stopped,
    /// Another worker runs the job now.
    #[error("another worker has taken over {job}")]
    TakenOver { job: Str },
    /// The state topic has several partitions, so its records have no common order.
    #[error("topic {topic} has {partitions} partitions, but the state of a job needs one")]
    Partitions { topic: Str, partitions: usize },
    /// The state topic has a record that the job didn't write, or that a newer version wrote.
    #[error("topic {topic} has a record at offset {offset} that this version can't read")]
    Unreadable { topic: Str, offset: i64 },
}

impl JobError {
    /// The problem of a job that starts again after this error.
    pub(crate) fn interruption(&self) -> Problem {
        let (kind, address) = match self {
            Self::Log(error) => (error.problem_kind(), None),
            Self::Sink { unreachable, .. } => (ProblemKind::Unavailable, unreachable.as_deref()),
            _ => (ProblemKind::Unavailable, None),
        };
        Problem::new(kind, self.to_string()).about(address.map(Subject::system))
    }

    /// True if the job may succeed when it starts again.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Log(error) => error.is_retriable(),
            Self::Sink { is_retriable, .. } => *is_retriable,
            Self::Unavailable(_) | Self::Disk { .. } | Self::MirrorBehind { .. } => true,
            _ => false,
        }
    }
}
