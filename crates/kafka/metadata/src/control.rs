//! The controller's decisions: functions from an image and a request to records and a response.
//!
//! Nothing here changes the image, and only [`BrokerSessions`] and [`Balancer`] have state of their own.
//! The driver appends the records, applies them, and sends the response when they are committed.

mod acls;
mod alter_partition;
mod audit_topic;
mod balance;
mod bootstrap;
mod brokers;
mod client_configs;
mod config_errors;
mod configs;
mod create_partitions;
mod create_topics;
mod delete_topics;
mod diagnosis;
mod election_scan;
mod elections;
mod errors;
mod events;
mod evidence;
mod features;
mod heartbeat;
pub mod http_sessions;
mod min_isr;
mod partition_change;
mod placement;
mod producer_ids;
mod quotas;
mod reassign;
mod refounding;
mod removal;
mod replace_topic;
mod sessions;
mod tiering;
mod update_features;
mod users;

use mainstem_protocol::messages::MetadataRecord;

pub use acls::{AclError, create_acls, delete_acls, read_acl_filter};
pub use alter_partition::alter_partition;
pub use audit_topic::{AuditTopic, prepare_audit_topic};
pub use balance::Balancer;
pub use bootstrap::{
    Registration, bootstrap, cluster_records, fence_and_resign, lead_partitions, register_broker,
    unfence_broker,
};
pub use brokers::registration_request;
pub use config_errors::{BrokerConfigError, GroupConfigError, SubscriptionError, ThreadLimit};
pub use configs::{CheckBroker, alter_configs, incremental_alter_configs};
pub use create_partitions::{create_partitions, grow_mirror};
pub use create_topics::{TopicDefaults, check_topic_name, create_topics};
pub use delete_topics::delete_topics;
pub use elections::elect_leaders;
pub use errors::TopicNameError;
pub use events::{DecisionCause, DecisionLog, Predecessor, narrate};
pub use features::{
    ELR_FEATURE, Feature, FirstLevelError, GROUP_FEATURE, KRAFT_FEATURE, METADATA_FEATURE,
    METADATA_VERSION, MIRROR_FEATURE, RELEASE_FEATURE, SHARE_FEATURE, STREAMS_FEATURE,
    SUPPORTED_FEATURES, StoredLevelError, TIER_FEATURE, TRANSACTION_FEATURE, check_first_levels,
    check_stored_level, first_levels, is_recent_release, supported_features,
};
pub use heartbeat::{Heartbeat, HeartbeatResponse, LogEnd, LossRisk, NodeReport, ReplicaReport};
pub use min_isr::min_isr;
pub use producer_ids::{allocate_producer_ids, grant_producer_ids};
pub use quotas::alter_client_quotas;
pub use reassign::{alter_partition_reassignments, list_partition_reassignments};
pub use refounding::{growth_records, recovery_records};
pub use removal::{emptied_nodes, unregister};
pub use replace_topic::{create_or_replace, replaced_id};
pub use sessions::{BrokerSessions, SessionTicks};
pub use tiering::{TIERED, is_tiered};
pub use update_features::update_features;
pub use users::{UserError, UserOutcomes, alter_users};

pub use crate::image::written_version;

/// Asks the client's quota whether it may create or delete this many partitions, and charges them if so (KIP-599).
pub type MutationQuota<'a> = &'a dyn Fn(usize) -> bool;

/// Records to append as one batch, and the response to send once they are committed.
#[derive(Debug, Clone, PartialEq)]
pub struct Decision<R> {
    /// The records. Empty if nothing changes.
    pub records: Vec<MetadataRecord>,
    pub response: R,
}

#[cfg(test)]
mod tests;
