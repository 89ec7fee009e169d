//! Background tasks that need the whole node: the backup, the tasks of queues, replication, and the scrub.

pub(crate) mod backup;
pub(crate) mod queue_task;
pub(crate) mod replicas;
pub(crate) mod scrub;
