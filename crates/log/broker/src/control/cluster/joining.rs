//! The first half of a member's start: find the other nodes, found or join the cluster, and catch up with its metadata.

use std::path::Path;
use std::sync::Arc;

use mainstem_metadata::MetadataImage;
use mainstem_metadata::control::{cluster_records, growth_records};
use mainstem_quorum::{ClusterBootstrap, QuorumMember, QuorumStore};
use mainstem_storage::disk::Disk;
use mainstem_storage::log_dir::{MetaProperties, read_meta, write_meta};

use super::error::ClusterError;
use super::file::{self, MemberFile};
use super::growth::Lone;
use super::meeting::{Base, Place, Sockets};
use super::observer::Observer;
use super::voter::VoterThreads;
use crate::config::{ClusterConfig, NodeConfig, address_text};
use crate::control::controller::mark_as_replicated;
use crate::deployment::peers::Dialer;
use crate::deployment::peers::hello::{Card, PROTOCOL};
use crate::runtime::clock::{now_ms, random_uuid};

/// A node that has a place in its cluster, and the newest metadata.
#[derive(Debug)]
pub(crate) struct Joined {
    pub(crate) node_id: i32,
    /// The host and port at which others reach the cluster listener.
    pub(crate) address: (String, u16),
    pub(super) observer: Observer,
    pub(super) file: MemberFile,
    pub(super) voter: VoterThreads,
    pub(super) base: Base,
}

impl Joined {
    /// Blocks until a majority of the voters has taken the node in. The caller holds the directory's lock.
    pub(crate) fn join(
        config: &NodeConfig,
        cluster: &ClusterConfig,
        (disk, mut lone): (&Arc<dyn Disk>, Option<Lone>),
        sockets: Sockets,
    ) -> Result<Self, ClusterError> {
        let dir = &config.data_dir;
        let meta = read_meta(&**disk, dir)?;
        let mut file = match &mut lone {
            Some(lone) => lone.prepare(disk, dir)?,
            None => open_file(disk, dir, meta.as_ref())?,
        };
        let founded = QuorumStore::open(disk.clone(), dir)?
            .1
            .cluster_id()
            .map(str::to_owned);
        let card = Card {
            cluster_id: file.content.cluster_id.clone().or(founded),
            listed: cluster.listed(),
            is_lone: lone.is_some(),
            ..first_card(config, &file, meta.as_ref())
        };
        let base = Base::start(card, sockets, cluster).map_err(ClusterError::Thread)?;
        let (dialer, port) = (base.front.dialer.clone(), cluster.listen.1);
        let advertised = cluster
            .advertise
            .as_ref()
            .map(|host| address_text(host, port));
        let stored = file.content.address.clone();
        let (place, found_at) = base.wait(base.meet(stored.clone(), &cluster.listen))?;
        if advertised.is_none() && stored.as_ref() == Some(&found_at) {
            base.wait(base.find_itself(&found_at))?;
        }
        let address = advertised.unwrap_or(found_at);
        let (cluster_id, generation) = match place {
            Place::Founder(quorum_members) => {
                (found(config, disk, &file, quorum_members, lone)?, 0)
            }
            Place::Member {
                cluster_id,
                generation,
            } => (cluster_id, generation),
        };
        if generation > file.content.generation {
            QuorumStore::forget(&**disk, dir)?;
        }
        file.change(|content| {
            content.cluster_id = Some(cluster_id.clone());
            content.address = Some(address.clone());
            content.is_recovered |= generation > content.generation;
            content.generation = generation;
        })?;
        dialer.change_card(|card| card.generation = generation);
        let voter = base.start_voter((disk, dir), &cluster_id, &address, &config.properties)?;
        let (node_id, epoch) = base.wait(base.take_quorum_member())?;
        dialer.change_card(|card| card.node_id = Some(node_id));
        if meta.is_none() {
            let meta = MetaProperties {
                cluster_id,
                node_id,
                directory_id: file.content.directory,
            };
            write_meta(&**disk, dir, &meta)?;
        }
        let observer = base.catch_up(node_id, epoch)?;
        base.wait(base.check_releases(&observer.fold.image))?;
        Ok(Self {
            node_id,
            address: host_and_port(&address),
            observer,
            file,
            voter,
            base,
        })
    }

    pub(crate) fn image(&self) -> MetadataImage {
        self.observer.fold.image.clone()
    }

    /// Whether the image may lack changes that this node has acted on.
    pub(crate) fn is_recovered(&self) -> bool {
        self.file.content.is_recovered
    }

    pub(crate) fn dialer(&self) -> Arc<Dialer> {
        self.base.front.dialer.clone()
    }
}

/// `meta.properties` is written after the node has joined, so it never comes without the member's file.
fn open_file(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    meta: Option<&MetaProperties>,
) -> Result<MemberFile, ClusterError> {
    match (MemberFile::read(disk, dir)?, meta) {
        (Some(file), Some(meta)) if file.content.directory == meta.directory_id => Ok(file),
        (_, Some(_)) => Err(file::error(
            dir,
            "mainstem-cluster.json is missing, or is another directory's",
        )),
        (Some(file), None) => Ok(file),
        (None, None) => MemberFile::create(disk, dir, random_uuid()),
    }
}

fn first_card(config: &NodeConfig, file: &MemberFile, meta: Option<&MetaProperties>) -> Card {
    let given = || config.properties.given("node.id")?.trim().parse().ok();
    Card {
        incarnation: random_uuid(),
        directory: file.content.directory,
        node_id: meta.map(|meta| meta.node_id).or_else(given),
        voters: file.content.voters.clone(),
        generation: file.content.generation,
        protocol: PROTOCOL,
        has_acls: config.properties.has_authorizer(),
        ..Card::default()
    }
}

fn host_and_port(address: &str) -> (String, u16) {
    let (host, port) = address.rsplit_once(':').unwrap_or_default();
    (
        host.trim_matches(['[', ']']).to_owned(),
        port.parse().unwrap_or_default(),
    )
}

/// Starts a quorum of one. Returns the cluster's id.
fn found(
    config: &NodeConfig,
    disk: &Arc<dyn Disk>,
    file: &MemberFile,
    quorum_members: Vec<QuorumMember>,
    lone: Option<Lone>,
) -> Result<String, ClusterError> {
    let (dir, founder) = (&config.data_dir, file.content.directory);
    let min_isr = usize::try_from(config.properties.number("min.insync.replicas")).unwrap_or(1);
    let was_alone = lone.is_some();
    let (cluster_id, records) = match lone {
        Some(Lone { meta, image }) => (
            meta.cluster_id,
            growth_records(&image, (meta.node_id, founder), min_isr),
        ),
        None => (random_uuid().to_string(), cluster_records(min_isr)),
    };
    let founding = ClusterBootstrap {
        cluster_id,
        founder,
        quorum_members,
        records,
        now_ms: now_ms(),
    };
    QuorumStore::found(disk, dir, &founding)?;
    if was_alone {
        mark_as_replicated(&**disk, dir).map_err(|cause| file::error(dir, cause))?;
    }
    Ok(founding.cluster_id)
}
