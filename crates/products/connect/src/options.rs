//! The options of a worker.

use mainstem_client::ClusterOptions;
use mainstem_jobs::TopicWatch;
use mainstem_plugin::{Connector, Files};
use mainstem_web::{ApiEndpoint, HttpAuthenticator};

use crate::plan::secrets::Variables;

/// How a worker runs.
pub struct ConnectOptions {
    pub cluster: ClusterOptions,
    /// The topics are `PREFIX-configs`, `PREFIX-offsets` and `PREFIX-status`. Workers with the same prefix share their connectors.
    pub topic_prefix: String,
    /// Unique among the workers.
    pub id: String,
    /// True if the id survives a restart. Then the worker gets its tasks back at once.
    pub keeps_membership: bool,
    /// The `worker_id` in statuses: the address of the REST API.
    pub address: String,
    pub connectors: &'static [&'static Connector],
    pub extras: fn(&Connector) -> mainstem_plugin::Extras,
    pub files: Files,
    /// Where sources keep the last versions of their rows. Without it, they use temporary files.
    pub states: Option<std::sync::Arc<mainstem_jobs::StateSpace>>,
    pub variables: Variables,
    pub gate: HttpAuthenticator,
    /// False for a worker beside the cluster. Its gate doesn't know the cluster's users, so it leaves connectors with an owner to the node.
    pub is_on_node: bool,
    /// True in a restored copy. What a connector holds in another system, such as a replication slot, then belongs to the original.
    pub is_drill: bool,
    /// The schema registry for converters that name none. They call it with the rights of the connector's owner.
    pub registry: Option<ApiEndpoint>,
    /// On a node, the worker sleeps until the topic of configurations exists.
    pub topics: TopicWatch,
    /// Applies levels for the log, such as `info,mainstem_connect=debug`.
    pub set_log_filter: fn(&str),
}
