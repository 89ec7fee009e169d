//! Descriptions of properties, looked up by name.

use super::definitions::{BROKER_DOCS, TOPIC_DOCS};
use super::{BROKER_CONFIGS, PropertySupport, listed_topic_configs, unlisted};

#[derive(Clone, Copy, Debug)]
pub struct BrokerDoc {
    pub name: &'static str,
    pub served: PropertySupport,
    pub text: &'static str,
}

/// Descriptions of the broker properties, by area.
pub fn broker_areas() -> impl Iterator<Item = (&'static str, &'static [BrokerDoc])> {
    BROKER_DOCS.iter().copied()
}

pub fn broker_doc(name: &str) -> Option<&'static BrokerDoc> {
    BROKER_DOCS.iter().find_map(|(_, rows)| {
        let at = rows.binary_search_by(|row| row.name.cmp(name)).ok()?;
        rows.get(at)
    })
}

pub fn topic_doc(name: &str) -> Option<&'static str> {
    if let Some((_, text)) = unlisted().find(|(row, _)| row.name == name) {
        return Some(text);
    }
    let at = TOPIC_DOCS
        .binary_search_by(|(of, _)| (*of).cmp(name))
        .ok()?;
    TOPIC_DOCS.get(at).map(|(_, text)| *text)
}

/// What a property is set on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PropertyScope {
    Topic,
    #[default]
    Broker,
    Group,
}

impl PropertyScope {
    pub fn name(self) -> &'static str {
        match self {
            Self::Topic => "topic",
            Self::Broker => "broker",
            Self::Group => "group",
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct PropertyDoc {
    pub scope: PropertyScope,
    pub name: &'static str,
    /// Type of its value, as Apache Kafka names it.
    pub value_type: &'static str,
    /// Its default. `None` means unset.
    pub default: Option<&'static str>,
    /// True when it can change while the node runs.
    pub dynamic: bool,
    pub text: &'static str,
    pub served: PropertySupport,
}

const OWN: &[PropertyDoc] = &[
    PropertyDoc {
        scope: PropertyScope::Broker,
        name: "audit.enable",
        value_type: "BOOLEAN",
        default: None,
        dynamic: false,
        text: "Whether the node writes the audit log to the topic `__mainstem_audit`. If this is not set, it does so when it has logins.",
        served: PropertySupport::Yes,
    },
    PropertyDoc {
        scope: PropertyScope::Broker,
        name: "audit.retention.bytes",
        value_type: "LONG",
        default: Some("268435456"),
        dynamic: false,
        text: "Size beyond which a partition of the audit topic drops its oldest events, in bytes. -1 means no limit.",
        served: PropertySupport::Yes,
    },
    PropertyDoc {
        scope: PropertyScope::Broker,
        name: "audit.retention.ms",
        value_type: "LONG",
        default: Some("7776000000"),
        dynamic: false,
        text: "How long the audit topic keeps events, in milliseconds. The default is 90 days, and -1 means no limit.",
        served: PropertySupport::Yes,
    },
    PropertyDoc {
        scope: PropertyScope::Broker,
        name: "backup.bucket",
        value_type: "STRING",
        default: None,
        dynamic: false,
        text: "Where the cluster keeps its backup and the history of tiered topics: `s3://`, `gs://`, `az://` or `file://`. `--bucket` sets it. `backup.store.NAME` sets an option of the store, such as `s3.endpoint`.",
        served: PropertySupport::Yes,
    },
    PropertyDoc {
        scope: PropertyScope::Broker,
        name: "backup.cache.bytes",
        value_type: "LONG",
        default: Some("134217728"),
        dynamic: false,
        text: "The memory for records that a node has downloaded for the readers of tiered topics, in bytes.",
        served: PropertySupport::Yes,
    },
    PropertyDoc {
        scope: PropertyScope::Broker,
        name: "backup.interval.ms",
        value_type: "LONG",
        default: Some("300000"),
        dynamic: false,
        text: "The time between two backups, in milliseconds. A backup is late after twice that, or after a minute if that is longer.",
        served: PropertySupport::Yes,
    },
    PropertyDoc {
        scope: PropertyScope::Broker,
        name: "backup.retention.ms",
        value_type: "LONG",
        default: Some("259200000"),
        dynamic: false,
        text: "How long the bucket keeps a backup, in milliseconds. A deleted topic can be restored for so long. The newest complete backup always stays.",
        served: PropertySupport::Yes,
    },
    PropertyDoc {
        scope: PropertyScope::Broker,
        name: "durability",
        value_type: "STRING",
        default: Some("disk"),
        dynamic: false,
        text: "When a write is acknowledged and becomes visible to consumers: `disk` waits until it is on disk. `page-cache` doesn't, like Apache Kafka, so a power failure can lose acknowledged records.",
        served: PropertySupport::Yes,
    },
    PropertyDoc {
        scope: PropertyScope::Broker,
        name: "journal.bytes",
        value_type: "LONG",
        default: Some("1073741824"),
        dynamic: false,
        text: "The most disk space for the journal, with which all partitions share one sync: from 128 KiB to 1 GiB, and never over a twentieth of the disk. With 0, each partition syncs its own files.",
        served: PropertySupport::Yes,
    },
    PropertyDoc {
        scope: PropertyScope::Broker,
        name: "tail.bytes",
        value_type: "LONG",
        default: Some("134217728"),
        dynamic: false,
        text: "The most memory for the latest records of busy partitions, which are written past the page cache: from 3 MiB to 1 TiB. It serves one partition for each 3 MiB, and 256 at most. Each reserves 32 MiB of disk, and needs `acks=all`, ext4 or XFS, and 2 GiB of free space. With 0, all records go through the page cache.",
        served: PropertySupport::Yes,
    },
    PropertyDoc {
        scope: PropertyScope::Broker,
        name: "log.scrub.interval.ms",
        value_type: "LONG",
        default: Some("604800000"),
        dynamic: false,
        text: "How often a node reads all its logs to find corrupt bytes, at 4 to 64 MiB/s: after each start, and then at this interval of at least a second. A cluster repairs them from other replicas. With 0, only a start or a read finds damage.",
        served: PropertySupport::Yes,
    },
    PropertyDoc {
        scope: PropertyScope::Broker,
        name: "allow.everyone.if.no.acl.found",
        value_type: "BOOLEAN",
        default: Some("false"),
        dynamic: false,
        text: "Whether everyone may use a resource that has no ACL at all, as with Apache Kafka's authorizer. The first ACL on a resource closes it to everyone else.",
        served: PropertySupport::Yes,
    },
    PropertyDoc {
        scope: PropertyScope::Broker,
        name: "ssl.crl.location",
        value_type: "STRING",
        default: None,
        dynamic: false,
        text: "Path of a file with revocation lists for client certificates, in PEM or DER. The node reloads the file when it changes.",
        served: PropertySupport::Yes,
    },
    PropertyDoc {
        scope: PropertyScope::Broker,
        name: "super.users",
        value_type: "STRING",
        default: None,
        dynamic: false,
        text: "Principals to whom no ACL applies, as with Apache Kafka's authorizer. Semicolons separate them: `User:admin;User:CN=ops,O=Acme`.",
        served: PropertySupport::Yes,
    },
];

/// Properties that Apache Kafka's broker doesn't define.
pub fn own_properties() -> impl Iterator<Item = PropertyDoc> {
    let own = OWN.iter().copied().chain(super::oidc::docs());
    own.chain(super::cluster::docs())
}

/// All properties: those of topics, those of brokers, our own, and those of groups.
pub fn property_docs() -> impl Iterator<Item = PropertyDoc> {
    let topics = listed_topic_configs(|_| true).map(|row| PropertyDoc {
        scope: PropertyScope::Topic,
        name: row.name,
        value_type: row.value_type.kafka_name(),
        default: Some(row.default),
        dynamic: true,
        text: topic_doc(row.name).unwrap_or(""),
        served: row.served,
    });
    let brokers = BROKER_CONFIGS.iter().filter_map(|row| {
        let doc = broker_doc(row.name)?;
        Some(PropertyDoc {
            scope: PropertyScope::Broker,
            name: row.name,
            value_type: row.value_type.kafka_name(),
            default: row.default,
            dynamic: row.dynamic,
            text: doc.text,
            served: doc.served,
        })
    });
    topics
        .chain(brokers)
        .chain(own_properties())
        .chain(super::group::docs())
}
