//! Background tasks that need the whole node: those of queues, and those that replicate.

pub(crate) mod backup;
pub(crate) mod queue_task;
pub(crate) mod replicas;
