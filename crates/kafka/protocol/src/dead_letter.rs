//! The names of the headers that tell a dead letter's origin and cause.
//!
//! Connectors, jobs and contracts use the names of Kafka Connect. Queues use those in [`queue`].

/// How the names outside of [`queue`] start.
pub const PREFIXES: [&str; 2] = ["__connect.errors.", "mainstem.errors."];

pub const TOPIC: &str = "__connect.errors.topic";
pub const PARTITION: &str = "__connect.errors.partition";
pub const OFFSET: &str = "__connect.errors.offset";
/// The connector or the job.
pub const JOB: &str = "__connect.errors.connector.name";
pub const TASK: &str = "__connect.errors.task.id";
pub const STAGE: &str = "__connect.errors.stage";
pub const CLASS: &str = "__connect.errors.class.name";
pub const EXCEPTION: &str = "__connect.errors.exception.class.name";
pub const MESSAGE: &str = "__connect.errors.exception.message";
/// Tells a topic from a deleted one with the same name.
pub const TOPIC_ID: &str = "mainstem.errors.topic.id";
/// The class of the cause, for programs: `invalid` or `truncate`.
pub const KIND: &str = "mainstem.errors.kind";
/// `ID:EPOCH:SEQUENCE`. It is the same in a letter that is written again after a crash.
pub const PRODUCER: &str = "mainstem.errors.producer";

/// The value of [`STAGE`] in the letters of a contract.
pub const CONTRACT_STAGE: &str = "CONTRACT";

/// The headers of a record that a share group has given up.
pub mod queue {
    pub const TOPIC: &str = "__dlq.errors.topic";
    pub const PARTITION: &str = "__dlq.errors.partition";
    pub const OFFSET: &str = "__dlq.errors.offset";
    pub const GROUP: &str = "__dlq.errors.group";
    pub const DELIVERY_COUNT: &str = "__dlq.errors.delivery.count";
    pub const MESSAGE: &str = "__dlq.errors.message";
    /// Why the letter lacks the key and the value of its record.
    pub const NOT_COPIED: &str = "mainstem.errors.not.copied";
}
