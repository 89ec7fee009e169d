//! Listeners, connections, request queues and quotas.
//!
//! Each row: the property, why it has no effect (if so), and its description.

use super::super::super::BrokerDoc;
use super::reasons::{ONE_DIRECTORY, OWN_CLUSTER, PARKED, THREADS, THROTTLES};
use super::{honoured, not_yet, partly};

#[rustfmt::skip]
pub(super) const DOCS: &[BrokerDoc] = &[
    honoured("advertised.listeners", "Addresses that clients use to connect, if they differ from `listeners`."),
    not_yet("alter.log.dirs.replication.quota.window.num", ONE_DIRECTORY, "Number of samples used to throttle moves between data directories."),
    not_yet("alter.log.dirs.replication.quota.window.size.seconds", ONE_DIRECTORY, "Length of a sample used to throttle moves between data directories, in seconds."),
    honoured("connection.failed.authentication.delay.ms", "How long to wait before closing a connection that failed to authenticate, in milliseconds."),
    honoured("connections.max.idle.ms", "Close a connection that has been idle for this long, in milliseconds."),
    honoured("controller.quota.window.num", "Number of samples used to throttle topic changes."),
    honoured("controller.quota.window.size.seconds", "Length of a sample used to throttle topic changes, in seconds."),
    not_yet("delete.records.purgatory.purge.interval.requests", PARKED, "Number of completed DeleteRecords requests that can stay in memory before they are purged."),
    not_yet("early.start.listeners", "listeners open only after the ACLs are loaded", "Listeners that accept connections before the authorizer is ready."),
    honoured("fetch.max.bytes", "Maximum size of a Fetch response, in bytes. At least 1024."),
    not_yet("fetch.purgatory.purge.interval.requests", PARKED, "Number of completed Fetch requests that can stay in memory before they are purged."),
    honoured("listener.security.protocol.map", "Security protocol of each listener, as a list of `NAME:PROTOCOL`."),
    partly("listeners", "a controller's listener isn't opened, and a change needs a restart", "Addresses to listen on, as a list of `NAME://host:port`."),
    not_yet("max.connection.creation.rate", "only the number of connections is limited, not their rate", "Maximum number of new connections per second."),
    honoured("max.connections", "Maximum number of open connections."),
    honoured("max.connections.per.ip", "Maximum number of open connections per IP address. 0 allows only the addresses in `max.connections.per.ip.overrides`."),
    honoured("max.connections.per.ip.overrides", "Connection limits for single addresses, as a list of `address:limit`."),
    honoured("max.incremental.fetch.session.cache.slots", "Maximum number of incremental fetch sessions. 0 disables them."),
    not_yet("num.io.threads", THREADS, "Number of threads that process requests."),
    not_yet("num.network.threads", THREADS, "Number of threads per listener that receive requests and send responses."),
    not_yet("producer.purgatory.purge.interval.requests", PARKED, "Number of completed Produce requests that can stay in memory before they are purged."),
    honoured("queued.max.request.bytes", "Maximum memory for requests and responses, in bytes. -1 uses Mainstem's limit of 512 MiB."),
    not_yet("queued.max.requests", "`queued.max.request.bytes` limits requests by size instead", "Maximum number of queued requests before the broker stops reading from connections."),
    honoured("quota.window.num", "Number of samples used to enforce client quotas."),
    honoured("quota.window.size.seconds", "Length of a sample used to enforce client quotas, in seconds."),
    not_yet("replication.quota.window.num", THROTTLES, "Number of samples used to throttle replication."),
    not_yet("replication.quota.window.size.seconds", THROTTLES, "Length of a sample used to throttle replication, in seconds."),
    honoured("request.timeout.ms", "How long to wait until the markers of a WriteTxnMarkers request are committed, in milliseconds."),
    not_yet("socket.connection.setup.timeout.max.ms", OWN_CLUSTER, "Maximum time to wait for a connection to another node after repeated failures, in milliseconds."),
    not_yet("socket.connection.setup.timeout.ms", OWN_CLUSTER, "How long to wait for a connection to another node, in milliseconds. Doubles with each failure."),
    honoured("socket.listen.backlog.size", "Maximum number of connections that wait to be accepted."),
    not_yet("socket.receive.buffer.bytes", "the operating system sizes socket buffers", "Size of a socket's receive buffer, in bytes. -1 uses the operating system's default."),
    honoured("socket.request.max.bytes", "Maximum size of a request, in bytes."),
    not_yet("socket.send.buffer.bytes", "the operating system sizes socket buffers", "Size of a socket's send buffer, in bytes. -1 uses the operating system's default."),
];
