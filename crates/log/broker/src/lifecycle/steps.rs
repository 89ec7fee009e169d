//! The steps of a start, one function each. [`super::start`] runs them.

use std::collections::{BTreeSet, HashSet};
use std::convert::Infallible;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use mainstem_access::own_names::QUORUM_TOPIC;
use mainstem_backup::head_store::has_tiered_topic;
use mainstem_metadata::control::{
    Registration, TIER_FEATURE, bootstrap, lead_partitions, prepare_audit_topic, register_broker,
    unfence_broker,
};
use mainstem_metadata::{BrokerEndpoint, Changed, MetadataImage, backup};
use mainstem_protocol::Uuid;
use mainstem_protocol::messages::MetadataRecord;
use mainstem_stdx::in_parallel;
use mainstem_storage::RecoveryRepair;
use mainstem_web::HttpAuthenticator;

use super::parts::{applier, audit_writer, metrics_page};
use super::{StartError, StartReport};
use crate::config::{NodeConfig, effective};
use crate::control::controller::{MetadataLog, SnapshotLimits};
use crate::data_dir::log_dirs::{DataDirError, LogDirs, folder_of};
use crate::guard::audit::{Audit, audit_topic};
use crate::guard::connection_limits::Connections;
use crate::limits::{AUDIT_STOP, LOGS_SYNCED_SINGLY_MAX, SYNC_THREADS};
use crate::node::Node;
use crate::replica::fetch_sessions::FetchSessions;
use crate::runtime::clock::random_uuid;
use crate::runtime::tasks::erased;
use crate::runtime::threads::Core;

pub(super) fn fetch_sessions(config: &NodeConfig) -> FetchSessions {
    let name = "max.incremental.fetch.session.cache.slots";
    FetchSessions::new(usize::try_from(config.properties.number(name)).unwrap_or(1_000))
}

/// Uses the limits that were set while the node ran before. They are in the image.
pub(super) fn connections(
    config: &NodeConfig,
    image: &MetadataImage,
    descriptors: u64,
) -> Arc<Connections> {
    let node_id = i32::try_from(config.properties.number("node.id")).unwrap_or(1);
    let properties = effective(&config.properties, image, node_id);
    Arc::new(Connections::new(&properties, descriptors))
}

/// Replays the metadata log and starts a new epoch.
pub(super) fn read_metadata(
    config: &NodeConfig,
    log_dirs: &LogDirs,
) -> Result<(MetadataLog, MetadataImage, Option<RecoveryRepair>), StartError> {
    let (log, repair) = log_dirs.open_metadata(&config.properties)?;
    let limits = SnapshotLimits::of(&config.properties);
    let node_id = log_dirs.meta.node_id;
    let (log, image) = MetadataLog::begin(log, log_dirs.disk.clone(), node_id, limits)?;
    Ok((log, image, repair))
}

/// Without its bucket, a node could neither read the history of tiered topics nor free its disk of them.
pub(super) fn check_bucket(config: &NodeConfig, image: &MetadataImage) -> Result<(), StartError> {
    if config.store.is_some() || image.feature(TIER_FEATURE) == 0 || !has_tiered_topic(image) {
        return Ok(());
    }
    let bucket = backup::value(image, backup::BUCKET)
        .unwrap_or("a bucket")
        .to_owned();
    Err(StartError::NoBucket { bucket })
}

/// Writes the first records of a new cluster, and registers this broker. Returns its epoch.
pub(super) fn register(
    log: &mut MetadataLog,
    image: &mut MetadataImage,
    log_dirs: &LogDirs,
    node_id: i32,
    endpoints: Vec<BrokerEndpoint>,
) -> Result<i64, StartError> {
    let lead = lead_partitions(image, node_id);
    let first = bootstrap(image, log.take_first_records());
    append(log, image, &first)?;
    // The broker is unfenced as soon as it's registered, and leads all of its partitions.
    let broker_epoch = log.next_offset();
    let registration = Registration {
        node_id,
        incarnation: random_uuid(),
        endpoints,
        directory: log_dirs.meta.directory_id,
        rack: None,
    };
    let mut records = vec![
        register_broker(&registration, broker_epoch),
        unfence_broker(node_id, broker_epoch),
    ];
    records.extend(lead);
    append(log, image, &records)?;
    Ok(broker_epoch)
}

/// Prepares the audit topic before any client connects, if the node has an audit log.
pub(super) fn start_audit(
    config: &NodeConfig,
    log: &mut MetadataLog,
    image: &mut MetadataImage,
    node_id: i32,
) -> Result<Arc<Audit>, StartError> {
    let is_enabled = config.properties.has_audit_log(config.has_logins());
    if is_enabled {
        let records = prepare_audit_topic(image, &audit_topic(&config.properties, node_id));
        append(log, image, &records)?;
    }
    Ok(Arc::new(Audit::new(is_enabled)))
}

/// Writes the last events. It has a thread of its own, because the caller's may be inside a runtime.
pub(super) fn flush_audit(node: &Node) {
    let flush = || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .ok()?;
        runtime.block_on(async {
            tokio::time::timeout(AUDIT_STOP, audit_writer(node).flush())
                .await
                .ok()
        })
    };
    if node.audit.is_enabled
        && !std::thread::scope(|it| matches!(it.spawn(flush).join(), Ok(Some(()))))
    {
        tracing::error!(
            "the last audit events may be lost, because their partitions didn't commit them in time"
        );
    }
}

pub(super) fn append(
    log: &mut MetadataLog,
    image: &mut MetadataImage,
    records: &[MetadataRecord],
) -> Result<(), StartError> {
    if let Some(at) = log.append_many(records)? {
        image.at = at;
        for record in records {
            image.apply(record, &mut Changed::default())?;
        }
    }
    Ok(())
}

/// Opens every replica that the image puts on this node, several at a time.
pub(super) fn open_partitions(
    node: &Node,
    removed_topics: &BTreeSet<Uuid>,
    was_away: bool,
) -> Result<Vec<RecoveryRepair>, StartError> {
    let image = node.metadata.load_full();
    let applier = applier(node);
    let mut names = HashSet::new();
    for topic in image.topics() {
        let here = applier.placed_here(topic);
        names.extend(here.map(|index| folder_of(&topic.name, index)));
    }
    // While a member was away, a topic may have been deleted or replaced, or its replica may have left. A directory from elsewhere is kept.
    let was_ours = |directory: &str| {
        let (name, _) = directory.rsplit_once('-').unwrap_or_default();
        image.topic(name).is_some() || node.log_dirs.was_checkpointed(directory)
    };
    let is_removed = |name: &str, id| removed_topics.contains(&id) || (was_away && was_ours(name));
    node.log_dirs
        .clear_strays(|name| names.contains(name), is_removed)?;
    let topics: Vec<_> = image.topics().cloned().collect();
    let repairs = in_parallel(SYNC_THREADS, topics.iter(), |topic| {
        applier.start_partitions(&image, topic)
    })?;
    if !applier.deployment.is_member() {
        let ids = topics.iter().map(|it| it.id).collect::<BTreeSet<_>>();
        applier.truncate_mirrors(&image, &ids);
        applier.lead_alone(&image, &ids);
        applier.skip_used_offsets(&image, &ids);
    }
    node.log_dirs.note_started();
    Ok(repairs.concat())
}

/// Closes every log, several at a time, and removes the journal. Returns false if the next start must recover.
pub(super) fn close_partitions(node: &Node) -> Result<bool, DataDirError> {
    let (all, mut is_clean) = (node.partitions.all(), true);
    let sync = || node.log_dirs.disk.sync_everything(&node.log_dirs.dir);
    // A log alone needs five syncs. The first shared one shows whether the file system has it.
    let shares_sync = all.len() > LOGS_SYNCED_SINGLY_MAX && sync().is_ok();
    // A written file needs a descriptor until it is synced.
    for some in all.chunks(LOGS_SYNCED_SINGLY_MAX) {
        let Ok(closed) = in_parallel(SYNC_THREADS, some.iter(), |partition| {
            let closed = partition.close(shares_sync).inspect_err(|error| {
                tracing::error!(topic = %partition.topic, error = error.to_string(), "can't close a log cleanly; the next start scans it");
            });
            Ok::<_, Infallible>(closed.is_ok())
        });
        is_clean &= !closed.contains(&false);
        if shares_sync && let Err(error) = sync() {
            tracing::error!(%error, "can't sync the closed logs; the next start scans them");
            is_clean = false;
        }
    }
    let removed = node
        .sync
        .journal
        .as_ref()
        .map_or(Ok(true), |it| it.remove());
    let is_removed = removed.map_err(|cause| node.log_dirs.error(cause))?;
    Ok(is_removed && is_clean)
}

/// `None` if HTTP is off, or if its port is taken and it is optional.
pub(super) fn bind_http(config: &NodeConfig) -> Result<Option<TcpListener>, StartError> {
    let Some(address) = config.http else {
        return Ok(None);
    };
    match crate::http::bind(address) {
        Ok(listener) => Ok(Some(listener)),
        Err(error) if config.http_optional && error.kind() == ErrorKind::AddrInUse => Ok(None),
        Err(cause) => Err(StartError::Listen {
            address: address.to_string(),
            cause,
        }),
    }
}

pub(super) fn serve_http(
    node: &Node,
    listener: TcpListener,
    gate: HttpAuthenticator,
    is_ready: &Arc<AtomicBool>,
    control: &Core,
) {
    let (is_ready, page) = (is_ready.clone(), Arc::new(metrics_page(node)));
    let more = node.config.pages.clone();
    control.handle.spawn(erased(async move {
        let served = match tokio::net::TcpListener::from_std(listener) {
            Ok(listener) => crate::http::serve(listener, is_ready, page, more, gate).await,
            Err(error) => Err(error),
        };
        if let Err(error) = served {
            tracing::error!(%error, "the HTTP server has stopped");
        }
    }));
}

pub(super) fn report(node: &Node, repairs: Vec<RecoveryRepair>) -> StartReport {
    let mut warnings = node.config.properties.warnings();
    if !node.deployment.is_member() {
        warnings.extend(node.config.properties.missing_replicas());
    }
    warnings.extend(node.listeners.iter().flat_map(super::listening::warnings));
    let image = node.metadata.load();
    if image.topic(QUORUM_TOPIC).is_some() {
        warnings.push(format!(
            "topic {QUORUM_TOPIC} has a reserved name, and isn't the log of the quorum; remove it with: mainstem topic delete {QUORUM_TOPIC}"
        ));
    }
    if let (Some(bucket), None, None) = (
        backup::value(&image, backup::BUCKET),
        &node.bucket,
        backup::value(&image, backup::DRILL),
    ) {
        warnings.push(format!(
            "the backup is off; to go on with it, add: --bucket {bucket}"
        ));
    }
    if image.topic("__remote_log_metadata").is_some() && has_tiered_topic(&image) {
        warnings.push("Apache Kafka has tiered topics of this directory, and Mainstem can't read its remote storage; they start at their first local offset".to_owned());
    }
    StartReport {
        node_id: node.node_id,
        cluster_id: node.cluster_id.to_string(),
        data_dir: node.config.data_dir.clone(),
        is_new: node.log_dirs.is_new,
        was_clean: node.log_dirs.was_clean,
        topics: image.topics().filter(|topic| !topic.is_internal()).count(),
        bytes: node
            .partitions
            .all()
            .iter()
            .map(|partition| partition.size_bytes())
            .sum(),
        repairs,
        took: Duration::ZERO,
        warnings,
    }
}
