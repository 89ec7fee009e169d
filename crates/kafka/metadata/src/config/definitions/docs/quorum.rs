//! The controller quorum and the metadata log.
//!
//! Each row: the property, why it has no effect (if so), and its description.

use super::super::super::BrokerDoc;
use super::reasons::OWN_CLUSTER;
use super::{honoured, not_yet, partly};

#[rustfmt::skip]
pub(super) const DOCS: &[BrokerDoc] = &[
    partly("controller.listener.names", "these listeners aren't opened, because a cluster has a listener of its own", "Names of the listeners that controllers use. Brokers connect to the first one."),
    not_yet("controller.quorum.append.linger.ms", OWN_CLUSTER, "How long the active controller collects writes before it flushes them, in milliseconds."),
    not_yet("controller.quorum.auto.join.enable", OWN_CLUSTER, "Whether a new controller joins the quorum automatically."),
    not_yet("controller.quorum.bootstrap.servers", OWN_CLUSTER, "Addresses used to find the controller quorum, as a list of `host:port`."),
    not_yet("controller.quorum.election.backoff.max.ms", OWN_CLUSTER, "Maximum wait before a new election after a split vote, in milliseconds."),
    not_yet("controller.quorum.election.timeout.ms", OWN_CLUSTER, "How long a candidate waits for votes before it starts another election, in milliseconds."),
    not_yet("controller.quorum.fetch.max.bytes", OWN_CLUSTER, "Maximum amount of metadata log data per fetch, in bytes."),
    not_yet("controller.quorum.fetch.snapshot.max.bytes", OWN_CLUSTER, "Maximum amount of metadata snapshot data per fetch, in bytes."),
    not_yet("controller.quorum.fetch.timeout.ms", OWN_CLUSTER, "How long a voter goes without a successful fetch before it starts an election, in milliseconds."),
    not_yet("controller.quorum.request.timeout.ms", OWN_CLUSTER, "How long to wait for a response from another controller, in milliseconds."),
    not_yet("controller.quorum.retry.backoff.ms", OWN_CLUSTER, "How long to wait before a failed request to another controller is retried, in milliseconds."),
    not_yet("controller.quorum.voters", OWN_CLUSTER, "Voters of a static quorum, as a list of `id@host:port`."),
    not_yet("controller.socket.timeout.ms", OWN_CLUSTER, "Socket timeout between brokers and controllers, in milliseconds."),
    not_yet("inter.broker.listener.name", OWN_CLUSTER, "Listener that brokers use to reach each other. Can't be combined with `security.inter.broker.protocol`."),
    not_yet("metadata.log.dir", "the metadata log is always in the data directory", "Directory of the metadata log. Defaults to the first directory in `log.dirs`."),
    honoured("metadata.log.max.record.bytes.between.snapshots", "Write a metadata snapshot after this many bytes of new records."),
    honoured("metadata.log.max.snapshot.interval.ms", "Maximum time between metadata snapshots if anything has changed, in milliseconds. 0 means no limit."),
    honoured("metadata.log.segment.bytes", "Maximum size of a metadata log segment, in bytes."),
    honoured("metadata.log.segment.ms", "Maximum age of a metadata log segment before a new one is started, in milliseconds."),
    not_yet("metadata.max.idle.interval.ms", "the metadata log grows only when something changes", "How often an idle controller writes a no-op record, in milliseconds. 0 means never."),
    honoured("metadata.max.retention.bytes", "Maximum size of the metadata log and its snapshots before old ones are deleted, in bytes."),
    honoured("metadata.max.retention.ms", "How long old metadata segments and snapshots are kept, in milliseconds."),
];
