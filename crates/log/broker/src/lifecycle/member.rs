//! How a member of a cluster starts.
//!
//! Join the cluster → catch up with its metadata → open the logs → register → accept connections → be unfenced.
//!
//! Invariants:
//! - No log is opened or removed before the image has everything that was committed when the node joined.
//! - The logs are checked before the node registers, because that tells the controller whether they are whole.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Instant;

use arc_swap::ArcSwap;
use mainstem_storage::Repair;
use mainstem_storage::disk::Disk;
use mainstem_storage::log_dir;

use super::assembly::{Assembly, Found};
use super::listening::{Bound, bind_all, bind_one};
use super::steps::{bind_http, open_partitions};
use super::{ControlPlane, RunningNode, StartError, checkpoint, keeping_mark, parts, thread_error};
use crate::audit::Audit;
use crate::cluster::{ClusterError, Joined, Member, Sockets};
use crate::config::{ClusterConfig, Listener, NodeConfig};
use crate::controller::mark_as_replicated;
use crate::listeners::OpenListener;
use crate::log_dirs::{DataDirError, LogDirs, keep_names, missing_above};
use crate::net::Entrance;
use crate::peers::Peers;
use crate::threads::Core;

pub(super) fn start(
    mut config: NodeConfig,
    cluster: &ClusterConfig,
    disk: &Arc<dyn Disk>,
    descriptors: u64,
    began: Instant,
) -> Result<RunningNode, StartError> {
    cluster.check(&config).map_err(ClusterError::from)?;
    config.note_cluster_defaults();
    let dir = config.data_dir.clone();
    let missing = missing_above(&**disk, &dir);
    let lock = log_dir::lock(&dir).map_err(DataDirError::from)?;
    keep_names(&**disk, &dir, &missing)?;
    // A port that is taken is reported now. But a socket that listened during the wait would make clients hang.
    let probed = bind_all(&config)?;
    let mut listener = Listener::of_cluster(cluster.listen.clone());
    let (socket, address) = bind_one(&listener, false, 0)?;
    let http = bind_http(&config)?;
    drop(probed);
    let early_http = http
        .as_ref()
        .map(TcpListener::try_clone)
        .transpose()
        .map_err(thread_error)?;
    let mut joined = Joined::join(
        &config,
        cluster,
        disk,
        Sockets {
            cluster: socket,
            http: early_http,
        },
    )?;
    listener.advertised = Some(joined.address.clone());
    let listener = OpenListener::new(listener, address, &config.properties, None);
    let listener = Arc::new(listener.expect("only TLS can fail"));
    config
        .properties
        .note("node.id", joined.node_id.to_string());
    let node_id = i32::try_from(config.properties.number("node.id")).unwrap_or(joined.node_id);
    let mut bound = bind_all(&config)?;
    bound.advertise(&joined.address.0, cluster.advertise.is_some());
    config.cluster = Some(ClusterConfig {
        advertise: Some(joined.address.0.clone()),
        ..cluster.clone()
    });
    // A process loses its lock when it closes any descriptor of the file, so the two locks can't overlap.
    drop(lock);
    let log_dirs = LogDirs::open(disk.clone(), &dir, node_id)?;
    let replicas = Core::plain("replicas".to_owned()).map_err(thread_error)?;
    let (assembly, member, repairs) = keeping_mark(log_dirs, |log_dirs| {
        log_dirs.replay_journal(|_| joined.note_lost_data().map_err(StartError::from))?;
        let found = found(config, log_dirs, &joined, &bound, &replicas)?;
        register(
            Assembly::new(found, descriptors).map_err(thread_error)?,
            joined,
            &listener,
        )
    })?;
    let plane = ControlPlane::Member(Box::new(member), replicas);
    let mut running = RunningNode::new(assembly, plane, &bound, repairs)?;
    if let Err(error) = running.enter_cluster(bound, listener) {
        running.abort();
        return Err(error.into());
    }
    running.finish_start(http, began);
    Ok(running)
}

fn found(
    mut config: NodeConfig,
    log_dirs: LogDirs,
    joined: &Joined,
    bound: &Bound,
    replicas: &Core,
) -> Result<Found, StartError> {
    mark_as_replicated(&*log_dirs.disk, &log_dirs.dir)?;
    let image = joined.image();
    let listeners = bound.open(&mut config, &image, &log_dirs)?;
    let metadata = Arc::new(ArcSwap::from_pointee(image));
    let peers = Peers::new(
        joined.node_id,
        joined.dialer(),
        metadata.clone(),
        replicas.handle.clone(),
    );
    Ok(Found {
        config,
        log_dirs,
        metadata,
        listeners,
        audit: Arc::new(Audit::new(false)),
        controller: joined.controller(),
        peers: Some(Arc::new(peers)),
        broker_epoch: -1,
    })
}

/// Opens the logs, and registers the node.
fn register(
    assembly: Assembly,
    mut joined: Joined,
    listener: &OpenListener,
) -> Result<(Assembly, Member, Vec<Repair>), StartError> {
    let node = &assembly.node;
    let repairs = open_partitions(node, &BTreeSet::new())?;
    if node.log_dirs.has_lost_data() {
        // The checkpoint would erase the evidence.
        joined.note_lost_data()?;
    }
    checkpoint(node)?;
    let endpoints = node
        .listeners
        .iter()
        .chain([listener])
        .map(|open| open.endpoint.clone());
    let peers = node.peers.as_ref().expect("a member has peers");
    let member = joined.register(parts::applier(node), node, peers, endpoints.collect())?;
    Ok((assembly, member, repairs))
}

impl RunningNode {
    fn enter_cluster(
        &mut self,
        bound: Bound,
        listener: Arc<OpenListener>,
    ) -> Result<(), ClusterError> {
        let ControlPlane::Member(member, _) = &mut self.plane else {
            unreachable!("only a member enters a cluster");
        };
        member.await_founders()?;
        let closing = self.closing.subscribe();
        bound.serve(&self.node, &self.cores, &self.control, &closing);
        member.serve(Entrance {
            node: self.node.clone(),
            listener,
            cores: self.cores.iter().map(|core| core.handle.clone()).collect(),
            closing,
            turn: 0.into(),
        })
    }
}
