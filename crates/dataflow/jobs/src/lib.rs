//! The runtime of jobs: views and sinks that read topics, keep state and write topics.
//!
//! A job computes in steps. A [`Body`] gets the next records, and changes its [`JobState`] and its [`Output`]. Everything that a step read and
//! wrote is committed in one transaction. So after a crash, a job continues as if nothing had happened.
//!
//! Views that depend on each other form a [`JobGroup`], which commits their steps together. Its [`points`] tell readers where they are consistent.
//!
//! [`run`] runs a job on any [`JobLog`]: a cluster, or a [`MemoryLog`] that fails as planned. [`RunningJob`] gives it a thread. A [`worker`] decides
//! which tasks of SQL or Connect run in this process. They share a [`JobHost`].

mod body;
mod clock;
mod dlq;
mod group;
mod job;
pub mod limits;
mod log;
mod memory;
pub mod points;
mod query;
pub mod recheck;
pub mod reconcile;
mod runtime;
mod sink;
mod state;
mod status;
mod task;
pub mod upgrade;
pub mod worker;

pub use body::calls::{CallUsage, PendingCalls};
pub use body::output::{Output, Rejected};
pub use body::step;
pub use body::{Body, SamePartitions};
pub use clock::progress::InputPosition;
pub use clock::upstream::Relay;
pub use clock::{Clock, EventStamp, EventTime, IdlePartitions, Timing};
pub use dlq::redrive;
pub use group::{ExpectedState, GroupPlan, JobGroup, Roster, RunningGroupGuard};
pub use job::{Job, JobError, NeededTopics, dead_letter_topic, late_topic};
pub use log::topic_watch::TopicWatch;
pub use log::{
    ClusterLog, JobLog, LogError, LogTopic, PartitionOffsets, ReopenableLog, TopicPartition,
    grow_topic,
};
pub use mainstem_plugin::BadRecord;
pub use memory::{Faults, MemoryClient, MemoryLog};
pub use query::{run, run_dry, run_in};
pub use runtime::background;
pub use runtime::descriptors::{DescriptorNeeds, Descriptors, NoDescriptors};
pub use runtime::service_thread::{ServicePriority, ServiceThread};
pub use runtime::share::{MemoryShare, Reserved, StepMemory};
pub use runtime::threads::Threads;
pub use sink::book::{Moment, OffsetStore};
pub use sink::copy::Copying;
pub use sink::extent::CommitRange;
pub use sink::in_state::run_sink;
pub use sink::outlet::Outlet;
pub use sink::partitions::Partitions;
pub use sink::{JobSink, Refused, StoredWithRows, report_if_slow};
pub use state::JobState;
pub use state::disk::{DiskError, LocalMap, StateSpace};
pub use state::small::SmallBytes;
pub use state::versions::RecordVersion;
pub use status::JobStatus;
pub use task::fencing::{fence_group_of, fence_job};
pub use task::inputs::{Inputs, PositionOverride};
pub use task::retry::Retry;
pub use task::running::RunningJob;
pub use task::state_store::moved::{JobCheckpoint, body_key, new_side_topic, new_state_topic};
pub use worker::host::JobHost;
pub use worker::team;
