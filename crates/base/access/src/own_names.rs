//! The names that the node uses for itself: its topics, and the folders of its data directory that look like partitions.
//!
//! Invariant: this is the only list. A new topic of the node gets a row in [`TOPICS`], which decides how it is protected.
//!
//! The other entries of a data directory, such as `sql-state`, don't end with a number. So no partition can have their names.

/// The log of a standalone node's metadata.
pub const METADATA_TOPIC: &str = "__cluster_metadata";
pub const METADATA_DIR: &str = "__cluster_metadata-0";
/// The Raft log of a cluster's metadata.
pub const QUORUM_TOPIC: &str = "__mainstem_quorum";
pub const QUORUM_DIR: &str = "__mainstem_quorum-0";

/// The audit log. Clients can only read it.
pub const AUDIT_TOPIC: &str = "__mainstem_audit";
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";
pub const SHARE_STATE_TOPIC: &str = "__share_group_state";

pub const SCHEMAS_TOPIC: &str = "_schemas";
pub const ALERTS_TOPIC: &str = "__mainstem_alerts";
pub const REDRIVES_TOPIC: &str = "__mainstem_redrives";
pub const DEFINITIONS_TOPIC: &str = "mainstem.definitions";
pub const PIPELINES_TOPIC: &str = "mainstem.pipelines";
pub const REPORTS_TOPIC: &str = "mainstem.status";
pub const POINTS_TOPIC: &str = "mainstem.points";
pub const NODES_TOPIC: &str = "mainstem.nodes";
pub const RECEIPTS_TOPIC: &str = "mainstem.http-receipts";
/// Connect's topics, unless an option renames them.
pub const CONNECT_TOPICS: [&str; 3] = ["connect-configs", "connect-offsets", "connect-status"];
/// Every topic that starts with this belongs to a product. So do the groups and transactional ids of jobs.
pub const PREFIX: &str = "mainstem.";
/// A topic with this prefix has the rows that were dropped from the topic in the rest of its name.
pub const TRASH_PREFIX: &str = "__mainstem_trash.";
/// The same for the old rows of a topic that is being replaced.
pub const REPLACED_PREFIX: &str = "__mainstem_replaced.";
/// The transactional id of a load has this prefix, the topic, a colon, and any text.
pub const LOAD_PREFIX: &str = "mainstem.load:";
/// The resource of [`PrivateResource::ClusterState`] with the keys that encrypt stored secrets. It is also the name of their file.
pub const SECRET_KEYS: &str = "secret.keys";
/// The number of this release: 6 for 0.6. Nodes and workers tell it each other.
pub const RELEASE: i16 = 6;
/// The feature whose highest level is the [`RELEASE`] of a node.
pub const RELEASE_FEATURE: &str = "mainstem.release";
/// The private type of resource that has the health of nodes and the cluster's events.
pub const CLUSTER_STATE_RESOURCE: i8 = 65;
/// The property of a topic with the columns that `produce` has found in its files.
pub const COLUMNS_PROPERTY: &str = "mainstem.columns";
/// A property that only DescribeConfigs has, on request: the topic's id, the id of the first topic that had its offsets, and its phase as a mirror.
pub const ORIGIN_PROPERTY: &str = "mainstem.origin";
/// Another such property. A node has an entry for each partition that it leads. While its value stays the same, so do the partition's records.
pub const LOG_VERSION_PROPERTY: &str = "mainstem.log.version";
/// A state in a ListGroups request, followed by a topic's name. It asks for the jobs that have read the topic. See `docs/adr/0064-replacing-a-topic.md`.
pub const READERS_FILTER: &str = "mainstem.readers:";
/// A property without a value in a CreateTopics request, followed by the id of the topic that the new one replaces. No list of settings
/// that a product passes on for its user can have that form.
pub const REPLACES_PROPERTY: &str = "mainstem.replaces:";
/// The `acks` of a Produce request that only validates its batches. Other brokers reject the value, so they append nothing either.
pub const DRY_RUN_ACKS: i16 = i16::from_be_bytes(*b"dr");
/// The `acks` of a Produce request whose batches keep their offsets. Only a mirrored topic accepts it, from a caller who may alter the cluster.
pub const COPIED_ACKS: i16 = i16::from_be_bytes(*b"cp");
/// The group of a sink connector, unless an option renames it.
pub const CONNECTOR_GROUP_PREFIX: &str = "connect-";

/// The resource types that Mainstem adds to Kafka's.
///
/// State that Kafka has no record for is stored as text in `ConfigRecord`s of these types, because an older release keeps such records
/// without reading them. The numbers are stored, so they never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PrivateResource {
    /// A session of the HTTP servers.
    HttpSession = 64,
    /// The nodes' health, the controller's events, and the status of backups and mirrors. DescribeConfigs returns it, and no client changes it.
    ClusterState = 65,
    /// The backup heads of a topic's partitions, by topic id.
    BackupHeads = 66,
    /// A mirror's link, by name. IncrementalAlterConfigs carries its commands.
    MirrorLink = 67,
    /// The state of a mirrored topic, by topic id.
    MirroredTopic = 68,
}

impl PrivateResource {
    /// The resource type in records and requests.
    pub const fn id(self) -> i8 {
        self as i8
    }
}

/// The resource of [`PrivateResource::ClusterState`] with the cluster's part in disaster recovery, and its properties. Every client may read it.
pub mod recovery {
    pub const RESOURCE: &str = "recovery";
    /// Present while the cluster is a standby, and so runs no job.
    pub const STANDBY: &str = "standby";
    /// How often the cluster, or a copy of it, was restored from its backup.
    pub const RESTORES: &str = "restores";
    /// When it was last restored, or took over from the source of a mirror.
    pub const RECOVERED: &str = "recovered.ms";
    /// The age of its older recovery point: that of the backup, or that of its standby.
    pub const POINT_AGE: &str = "point.age.ms";
}

/// What the node uses a name for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A log that isn't a topic has the folder of its partition 0. No topic may have the name.
    Folder,
    /// The broker writes it. A wildcard in an ACL doesn't allow a change.
    Internal,
    /// A product writes it as a client. Another system may take the product's place, so ordinary ACLs decide.
    Product,
}

pub const TOPICS: [(&str, Purpose); 18] = [
    (METADATA_TOPIC, Purpose::Folder),
    (QUORUM_TOPIC, Purpose::Folder),
    (AUDIT_TOPIC, Purpose::Internal),
    (OFFSETS_TOPIC, Purpose::Internal),
    (TRANSACTIONS_TOPIC, Purpose::Internal),
    (SHARE_STATE_TOPIC, Purpose::Internal),
    (SCHEMAS_TOPIC, Purpose::Product),
    (ALERTS_TOPIC, Purpose::Product),
    (REDRIVES_TOPIC, Purpose::Product),
    (DEFINITIONS_TOPIC, Purpose::Product),
    (PIPELINES_TOPIC, Purpose::Product),
    (REPORTS_TOPIC, Purpose::Product),
    (POINTS_TOPIC, Purpose::Product),
    (NODES_TOPIC, Purpose::Product),
    (RECEIPTS_TOPIC, Purpose::Product),
    (CONNECT_TOPICS[0], Purpose::Product),
    (CONNECT_TOPICS[1], Purpose::Product),
    (CONNECT_TOPICS[2], Purpose::Product),
];

/// How one of the node's topics must look to do its job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    /// `None` if any number works.
    pub partitions: Option<i32>,
    pub properties: &'static [(&'static str, &'static str)],
    /// False if Apache Kafka or its tools use the name too. They may ask for another shape.
    pub is_fixed: bool,
}

/// Part of the stored format: a receipt's id chooses its partition.
pub const RECEIPT_PARTITIONS: u8 = 8;

/// A client may create one of the node's topics before the node does. The topic gets this shape, whoever is first.
pub fn shape(topic: &str) -> Option<Shape> {
    const COMPACTED: &[(&str, &str)] = &[("cleanup.policy", "compact")];
    const KEPT: &[(&str, &str)] = &[("retention.ms", "-1"), ("retention.bytes", "-1")];
    let (partitions, properties, is_fixed) = match topic {
        ALERTS_TOPIC | REDRIVES_TOPIC | DEFINITIONS_TOPIC | PIPELINES_TOPIC | REPORTS_TOPIC
        | NODES_TOPIC => (Some(1), COMPACTED, true),
        POINTS_TOPIC => (Some(1), &[][..], true),
        RECEIPTS_TOPIC => (Some(RECEIPT_PARTITIONS.into()), &[][..], true),
        OFFSETS_TOPIC | TRANSACTIONS_TOPIC => (None, COMPACTED, false),
        SHARE_STATE_TOPIC => (None, KEPT, false),
        _ if topic == SCHEMAS_TOPIC || CONNECT_TOPICS.contains(&topic) => {
            (Some(1), COMPACTED, false)
        }
        _ => return None,
    };
    Some(Shape {
        partitions,
        properties,
        is_fixed,
    })
}

/// The topic whose old rows this one has, if it is such a copy.
pub fn original_of(topic: &str) -> Option<&str> {
    (topic.strip_prefix(TRASH_PREFIX)).or(topic.strip_prefix(REPLACED_PREFIX))
}

/// The topic that a transactional id loads, if it is that of a load.
pub fn loaded_by(transactional_id: &str) -> Option<&str> {
    Some(
        transactional_id
            .strip_prefix(LOAD_PREFIX)?
            .split_once(':')?
            .0,
    )
}

/// `None` for the topics of users.
pub fn purpose(topic: &str) -> Option<Purpose> {
    let row = TOPICS.iter().find(|(name, _)| *name == topic);
    let by_prefix =
        || (topic.starts_with(PREFIX) || original_of(topic).is_some()).then_some(Purpose::Product);
    row.map(|(_, purpose)| *purpose).or_else(by_prefix)
}

/// True for the topics with the definitions, state and offsets of jobs. A standby copies them. The node's other topics describe one site.
pub fn is_pipeline_topic(topic: &str) -> bool {
    const OF_SITE: [&str; 6] = [
        SCHEMAS_TOPIC,
        ALERTS_TOPIC,
        REPORTS_TOPIC,
        POINTS_TOPIC,
        NODES_TOPIC,
        CONNECT_TOPICS[2],
    ];
    purpose(topic) == Some(Purpose::Product) && !OF_SITE.contains(&topic)
}

/// For a topic with the usual name of a job's dead letters or late records: the topic that would define that job, and its key there.
pub fn definition_of_letters(topic: &str) -> Option<(&'static str, String)> {
    match topic.split_once('.')? {
        ("dlq" | "late", job) => Some((DEFINITIONS_TOPIC, job.to_owned())),
        ("connect-dlq", name) => Some((CONNECT_TOPICS[0], format!("connector-{name}"))),
        _ => None,
    }
}

/// True for the topics that the broker writes. Kafka's protocol calls them internal.
pub fn is_internal(topic: &str) -> bool {
    // Every Produce calls this.
    topic.starts_with("__") && purpose(topic) == Some(Purpose::Internal)
}

/// True if no client may create a topic with this name.
pub fn is_reserved(topic: &str) -> bool {
    topic == AUDIT_TOPIC || purpose(topic) == Some(Purpose::Folder)
}

/// True for a folder that is named like a partition, but holds the metadata.
pub fn is_own_folder(folder: &str) -> bool {
    folder.strip_suffix("-0").and_then(purpose) == Some(Purpose::Folder)
}

/// The view, sink or connector that commits its positions in this group.
pub fn job_of_group(group: &str) -> Option<&str> {
    (group.strip_prefix(PREFIX)).or(group.strip_prefix(CONNECTOR_GROUP_PREFIX))
}
