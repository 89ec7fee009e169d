//! A Kafka client for programs with hundreds of tasks.
//!
//! Everything starts with a [`Cluster`]. A [`Producer`] sends records, a [`Consumer`] reads partitions, and a [`GroupConsumer`] shares them
//! with others. A [`ShareConsumer`] reads them as a queue.
//! A [`TransactionalWriter`] commits records and positions together, and a [`LogTable`] keeps a compacted topic in memory. Tasks
//! can share all of them that can be cloned, and the caller of any function may stop waiting at any point.
//!
//! It works with Mainstem and Apache Kafka, and knows the insides of neither. Topics are created only on request.
//!
//! With several brokers, it follows leaders and coordinators as they move. A broker that stops responding costs about as long as the
//! cluster takes to fence it, not a request's timeout.

#![warn(missing_docs)]

mod admin;
mod cluster;
mod connection;
mod consumer;
pub mod cut;
mod error;
mod group;
pub mod limits;
pub mod load;
mod options;
mod producer;
mod security;
mod share;
mod state;
pub mod stored;
mod table;
mod transaction;
pub mod when;

pub use admin::acl_settings::{AclSettings, OPEN_BY_DEFAULT, SUPER_USERS};
pub use admin::cluster_admin::{
    ClusterDetail, ConfigEntry, ConfigTarget, FeatureDetail, NodeDetail, QuorumDetail,
};
pub use admin::log_dirs::{DiskUsage, LogUsage};
pub use admin::mirroring::{CommittedOffsets, FetchLine};
pub use admin::offsets::OffsetSpec;
pub use admin::origin::TopicOrigin;
pub use admin::quota_admin::{Quota, QuotaEntity};
pub use admin::recovery::Recovery;
pub use admin::renewal::Renewal;
pub use admin::stop_check::{AssignedReplicas, StopCheck, TopicCopies};
pub use admin::user_admin::UserDetail;
pub use admin::{ConfigChange, NewTopic, PartitionDetail, TopicDetail};
pub use cluster::Cluster;
pub use cluster::shared::SharedConnections;
pub use consumer::epochs::{EpochEnd, Epochs};
pub use consumer::{
    BorrowedRecord, Consumer, ConsumerOptions, FetchedBatches, Isolation, PackedRecords, ReadError,
    Record, RecordList, RecordRun, StartOffset, UnreadRecords,
};
pub use error::{ClientError, RequestSubject};
pub use group::assign::RangeAssignor;
pub use group::group_admin::{DescribedMember, GroupDetail, GroupListing};
pub use group::group_consumer::{GroupConsumer, GroupOptions, GroupReadError};
pub use group::group_kind::GroupKind;
pub use group::membership::{
    Assigning, Assignments, Assignor, GroupError, GroupEvent, GroupIdentity, GroupMember,
    GroupProtocol, MemberOptions, Membership,
};
pub use group::reset::{OffsetMove, ResetTo};
pub use mainstem_security::SecretKeys;
pub use options::ClusterOptions;
pub use producer::{
    Delivered, Deliveries, Delivery, DryRun, HeaderSlices, NewRecord, Producer, ProducerOptions,
    RejectedRecord, SendError,
};
pub use security::{Security, SecurityError, SettingsError, TOKEN_URL, token_file};
pub use share::{Acknowledgement, AcquiredRecord, ShareConsumer, ShareOffset, Unconfirmed};
pub use state::state_word;
pub use table::{LogTable, TableError, TableWriter};
pub use transaction::transaction_admin::{
    ProducerDetail, TransactionDetail, TransactionFilter, TransactionListing,
};
pub use transaction::{
    AbandonedTransactions, TransactionError, TransactionOutcome, TransactionalWriter, WriterOptions,
};
