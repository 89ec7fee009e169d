//! Tiered storage.
//!
//! Each row: the property, why it has no effect, and its description.

use super::super::super::BrokerDoc;
use super::reasons::{JAVA, TIERED};
use super::{honoured, not_yet};

#[rustfmt::skip]
pub(super) const DOCS: &[BrokerDoc] = &[
    not_yet("remote.fetch.max.wait.ms", TIERED, "Maximum time that a fetch waits for remote storage, in milliseconds."),
    honoured("remote.list.offsets.request.timeout.ms", "Maximum time to look up an offset in remote storage, in milliseconds."),
    not_yet("remote.log.index.file.cache.total.size.bytes", TIERED, "Disk space for cached indexes of remote segments, in bytes."),
    not_yet("remote.log.manager.copier.thread.pool.size", TIERED, "Number of threads that upload segments."),
    honoured("remote.log.manager.copy.max.bytes.per.second", "Maximum rate of a node's uploads to the bucket, in bytes per second."),
    not_yet("remote.log.manager.copy.quota.window.num", TIERED, "Number of samples used to limit the upload rate."),
    not_yet("remote.log.manager.copy.quota.window.size.seconds", TIERED, "Length of a sample used to limit the upload rate, in seconds."),
    not_yet("remote.log.manager.expiration.thread.pool.size", TIERED, "Number of threads that delete expired remote segments."),
    not_yet("remote.log.manager.fetch.max.bytes.per.second", TIERED, "Maximum download rate from remote storage, in bytes per second."),
    not_yet("remote.log.manager.fetch.quota.window.num", TIERED, "Number of samples used to limit the download rate."),
    not_yet("remote.log.manager.fetch.quota.window.size.seconds", TIERED, "Length of a sample used to limit the download rate, in seconds."),
    not_yet("remote.log.manager.follower.thread.pool.size", TIERED, "Number of threads that track uploaded offsets for follower replicas."),
    honoured("remote.log.manager.task.interval.ms", "If set, the default of `backup.interval.ms`."),
    not_yet("remote.log.manager.thread.pool.size", TIERED, "Former name of `remote.log.manager.follower.thread.pool.size`."),
    not_yet("remote.log.metadata.custom.metadata.max.bytes", TIERED, "Maximum size of the metadata that a storage plug-in adds to a segment, in bytes."),
    not_yet("remote.log.metadata.manager.class.name", JAVA, "Class of the remote metadata plug-in."),
    not_yet("remote.log.metadata.manager.class.path", JAVA, "Class path of the remote metadata plug-in."),
    not_yet("remote.log.metadata.manager.impl.prefix", TIERED, "Prefix of the properties that are passed to the remote metadata plug-in."),
    not_yet("remote.log.metadata.manager.listener.name", TIERED, "Listener that the remote metadata plug-in uses to connect to brokers."),
    not_yet("remote.log.reader.max.pending.tasks", TIERED, "Maximum number of queued remote reads. Further fetches fail."),
    not_yet("remote.log.reader.threads", TIERED, "Number of threads that read from remote storage."),
    not_yet("remote.log.storage.manager.class.name", JAVA, "Class of the remote storage plug-in."),
    not_yet("remote.log.storage.manager.class.path", JAVA, "Class path of the remote storage plug-in."),
    not_yet("remote.log.storage.manager.impl.prefix", TIERED, "Prefix of the properties that are passed to the remote storage plug-in."),
    not_yet("remote.log.storage.system.enable", "`backup.bucket` turns tiered storage on", "Whether topics can use tiered storage."),
];
