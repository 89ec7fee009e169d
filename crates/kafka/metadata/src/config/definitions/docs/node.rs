//! The node: identity, topic creation, threads and metrics.
//!
//! Each row: the property, why it has no effect (if so), and its description.

use super::super::super::BrokerDoc;
use super::reasons::{JAVA, METRICS, ONE_DIRECTORY, OWN_CLUSTER, THREADS};
use super::{honoured, not_yet, partly};

#[rustfmt::skip]
pub(super) const DOCS: &[BrokerDoc] = &[
    not_yet("alter.config.policy.class.name", JAVA, "Class that validates configuration changes."),
    honoured("auto.create.topics.enable", "Whether to create a missing topic when a client requests its metadata."),
    not_yet("background.threads", THREADS, "Number of threads for background tasks, such as deleting files."),
    partly("broker.heartbeat.interval.ms", "a node of a cluster uses 250 unless this is given", "Time between the heartbeats that a broker sends to the controller, in milliseconds."),
    not_yet("broker.id", "`node.id` replaces it", "Former name of `node.id`."),
    honoured("broker.rack", "Rack or availability zone of this broker. Replicas of a partition are spread across racks."),
    partly("broker.session.timeout.ms", "a cluster uses 1500 unless this is given", "How long the controller waits for a heartbeat before it fences a broker, in milliseconds."),
    not_yet("client.quota.callback.class", JAVA, "Class that determines client quotas."),
    partly("config.providers", "only Apache Kafka's providers for files, directories and variables work, and only at startup", "Names of the providers that resolve `${provider:path:key}` references in values."),
    not_yet("controlled.shutdown.enable", OWN_CLUSTER, "Whether a broker hands over its partitions before it stops."),
    not_yet("cordoned.log.dirs", ONE_DIRECTORY, "Data directories that receive no new partitions. `*` means all directories."),
    not_yet("create.topic.policy.class.name", JAVA, "Class that validates new topics."),
    honoured("default.replication.factor", "Replication factor of topics that are created automatically or without one."),
    honoured("delete.topic.enable", "Whether topics can be deleted."),
    not_yet("initial.broker.registration.timeout.ms", OWN_CLUSTER, "How long a starting broker tries to register with the controller before it exits, in milliseconds."),
    not_yet("kafka.metrics.polling.interval.secs", METRICS, "Polling interval of the reporters in `kafka.metrics.reporters`, in seconds."),
    not_yet("kafka.metrics.reporters", JAVA, "Reporter classes for Yammer metrics."),
    honoured("max.request.partition.size.limit", "Maximum number of partitions in a DescribeTopicPartitions response."),
    not_yet("metric.reporters", JAVA, "Reporter classes for metrics."),
    not_yet("metrics.num.samples", METRICS, "Number of samples used to compute a metric."),
    not_yet("metrics.recording.level", METRICS, "Most detailed level of metrics to record: `INFO`, `DEBUG` or `TRACE`."),
    not_yet("metrics.sample.window.ms", METRICS, "Length of a metric sample, in milliseconds."),
    honoured("node.id", "Unique id of this node in the cluster, 0 or higher. It can't change once the data directory has been used."),
    honoured("num.partitions", "Number of partitions of topics that are created automatically or without a count."),
    not_yet("process.roles", "a node always has both roles", "Roles of this process: `broker`, `controller` or both."),
    honoured("telemetry.max.bytes", "Maximum size of the metrics that a client pushes at once, in bytes, before and after decompression."),
];
