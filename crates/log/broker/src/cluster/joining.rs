//! The first half of a member's start: find the other nodes, found or join the cluster, and catch up with its metadata.

use std::net::{IpAddr, TcpListener};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use mainstem_metadata::MetadataImage;
use mainstem_metadata::control::{SessionTicks, cluster_records};
use mainstem_quorum::{Founding, Options, Quorum, Seat, Store, Stored, TICK};
use mainstem_storage::disk::Disk;
use mainstem_storage::log_dir::{MetaProperties, read_meta, write_meta};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::error::ClusterError;
use super::file::{self, MemberFile};
use super::founding::{Answer, Verdict, decide, missing};
use super::limits::{BEFORE_PREFERRED, PROBE, SESSION, SESSION_AFTER_CLOSE, WAITING_LOOK};
use super::listener::{Front, accept};
use super::observer::Observer;
use super::voter::VoterThreads;
use super::waiting;
use crate::clock::{now_ms, random_bytes, random_uuid};
use crate::config::{ClusterConfig, Halt, Halted, NodeConfig, Properties, address_text};
use crate::peers::hello::{Card, Purpose, Refusal};
use crate::peers::{Dialer, LinkError};
use crate::threads::Core;
use crate::warnings::Warnings;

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

/// What runs from the first step of a member's start on.
#[derive(Debug)]
pub(super) struct Base {
    pub(super) front: Arc<Front>,
    /// Runs the cluster listener, Raft's transport and the heartbeats. Records never pass through it.
    pub(super) network: Core,
    pub(super) halt: Halt,
    /// What the start waits for. `None` once the node serves.
    pub(super) waiting: Option<watch::Sender<String>>,
}

/// The sockets that a member binds before anything else.
#[derive(Debug)]
pub(crate) struct Sockets {
    pub(crate) cluster: TcpListener,
    pub(crate) http: Option<TcpListener>,
}

impl Joined {
    /// Blocks until a majority of the voters has taken the node in. The caller holds the directory's lock.
    pub(crate) fn join(
        config: &NodeConfig,
        cluster: &ClusterConfig,
        disk: &Arc<dyn Disk>,
        sockets: Sockets,
    ) -> Result<Self, ClusterError> {
        let dir = &config.data_dir;
        let meta = read_meta(&**disk, dir).map_err(|cause| file::error(dir, cause))?;
        let mut file = open_file(disk, dir, meta.as_ref())?;
        let mut store = Store::open(disk.clone(), dir)?;
        let given_id = config
            .properties
            .given("node.id")
            .and_then(|id| id.trim().parse().ok());
        let card = Card {
            incarnation: random_uuid(),
            directory: file.content.directory,
            cluster_id: file
                .content
                .cluster_id
                .clone()
                .or(store.1.cluster_id().map(str::to_owned)),
            node_id: meta.as_ref().map(|meta| meta.node_id).or(given_id),
            address: None,
            listed: cluster.listed(),
        };
        let base =
            Base::start(card, sockets, cluster.halt.clone()).map_err(ClusterError::Thread)?;
        let (dialer, port) = (base.front.dialer.clone(), cluster.listen.1);
        let advertised = cluster
            .advertise
            .as_ref()
            .map(|host| address_text(host, port));
        let stored = file.content.address.clone();
        let (seats, cluster_id, found_at) = base.wait(base.meet(stored.clone(), port))?;
        if advertised.is_none() && stored.as_ref() == Some(&found_at) {
            base.wait(base.find_itself(&found_at))?;
        }
        let address = advertised.unwrap_or(found_at);
        if let Some(seats) = seats {
            drop(store);
            Store::found(
                disk,
                dir,
                &founding(&config.properties, &dialer.card(), &cluster_id, seats),
            )?;
            store = Store::open(disk.clone(), dir)?;
        }
        file.change(|content| {
            content.cluster_id = Some(cluster_id.clone());
            content.address = Some(address.clone());
        })?;
        let voter = base.start_voter(store, &cluster_id, &address, &config.properties)?;
        let (node_id, epoch) = base.wait(base.take_seat())?;
        dialer.change_card(|card| card.node_id = Some(node_id));
        if meta.is_none() {
            let meta = MetaProperties {
                cluster_id,
                node_id,
                directory_id: file.content.directory,
            };
            write_meta(&**disk, dir, &meta).map_err(|cause| file::error(dir, cause))?;
        }
        let observer = base.catch_up(node_id, epoch)?;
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

    pub(crate) fn dialer(&self) -> Arc<Dialer> {
        self.base.front.dialer.clone()
    }
}

/// `meta.properties` is written after the node has joined. So if the file names no cluster, the directory is a lone node's.
fn open_file(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    meta: Option<&MetaProperties>,
) -> Result<MemberFile, ClusterError> {
    match (MemberFile::read(disk, dir)?, meta) {
        (Some(file), Some(meta)) if file.content.cluster_id.as_ref() == Some(&meta.cluster_id) => {
            Ok(file)
        }
        (_, Some(_)) => Err(ClusterError::LoneData {
            dir: dir.to_owned(),
        }),
        (Some(file), None) => Ok(file),
        (None, None) => MemberFile::create(disk, dir),
    }
}

fn host_and_port(address: &str) -> (String, u16) {
    let (host, port) = address.rsplit_once(':').unwrap_or_default();
    (
        host.trim_matches(['[', ']']).to_owned(),
        port.parse().unwrap_or_default(),
    )
}

fn founding(
    properties: &Properties,
    founder: &Card,
    cluster_id: &str,
    seats: Vec<Seat>,
) -> Founding {
    let min_isr = usize::try_from(properties.number("min.insync.replicas")).unwrap_or(1);
    Founding {
        cluster_id: cluster_id.to_owned(),
        founder: founder.directory,
        seats,
        records: cluster_records(min_isr),
        now_ms: now_ms(),
    }
}

/// Kafka's defaults for these times are several times longer, so only given values count.
pub(super) fn given_time(properties: &Properties, name: &str) -> Option<Duration> {
    Some(Duration::from_millis(
        properties.given(name)?.trim().parse().ok()?,
    ))
}

fn session_ticks(properties: &Properties) -> SessionTicks {
    let ticks = |time: Duration| {
        u32::try_from(time.as_millis().div_ceil(TICK.as_millis())).unwrap_or(u32::MAX)
    };
    SessionTicks {
        session: ticks(given_time(properties, "broker.session.timeout.ms").unwrap_or(SESSION)),
        after_close: ticks(SESSION_AFTER_CLOSE),
        before_preferred: ticks(BEFORE_PREFERRED),
    }
}

/// The answers of the listed nodes, and what they show about this machine.
#[derive(Default)]
struct Round {
    answers: Vec<Answer>,
    /// The address from which another node was reached.
    local: Option<IpAddr>,
    /// A host name has no address. It may be this node's own.
    has_unknown_host: bool,
}

impl Base {
    fn start(card: Card, sockets: Sockets, halt: Halt) -> std::io::Result<Self> {
        let network = Core::plain("cluster".to_owned())?;
        let front = Arc::new(Front {
            dialer: Dialer::new(card),
            voter: OnceLock::new(),
            broker: OnceLock::new(),
            warnings: Warnings::default(),
        });
        let waiting = watch::Sender::new("the listed nodes".to_owned());
        let entered = network.handle.enter();
        tokio::spawn(accept(
            front.clone(),
            tokio::net::TcpListener::from_std(sockets.cluster)?,
        ));
        tokio::spawn(waiting::tell(waiting.subscribe(), sockets.http));
        drop(entered);
        Ok(Self {
            front,
            network,
            halt,
            waiting: Some(waiting),
        })
    }

    /// Blocks on a step of the start, unless the node is halted first.
    pub(super) fn wait<T>(
        &self,
        step: impl Future<Output = Result<T, ClusterError>>,
    ) -> Result<T, ClusterError> {
        self.network.handle.block_on(async {
            tokio::select! {
                biased;
                halted = self.halt.wait() => Err(halted.into()),
                done = step => done,
            }
        })
    }

    pub(super) fn say(&self, what: String) {
        if let Some(waiting) = &self.waiting {
            waiting.send_replace(what);
        }
    }

    fn start_voter(
        &self,
        (store, stored): (Store, Stored),
        cluster_id: &str,
        address: &str,
        properties: &Properties,
    ) -> Result<VoterThreads, ClusterError> {
        let dialer = &self.front.dialer;
        let options = Options {
            directory: dialer.card().directory,
            cluster_id: cluster_id.to_owned(),
            seed: u128::from_be_bytes(random_bytes()) as u64,
            sessions: session_ticks(properties),
        };
        dialer.change_card(|card| {
            card.cluster_id = Some(cluster_id.to_owned());
            card.address = Some(address.to_owned());
        });
        let quorum =
            Quorum::new(options, stored).map_err(|fault| Halted::Fault(fault.to_string()))?;
        let threads = VoterThreads::start(
            quorum,
            store,
            dialer.clone(),
            self.network.handle.clone(),
            &self.halt,
        );
        let threads = threads.map_err(ClusterError::Thread)?;
        let _ = self.front.voter.set(threads.voter.clone());
        Ok(threads)
    }

    /// The controller of `epoch` has committed this node's Join. So it, and every later one, has all that this node has ever seen.
    fn catch_up(&self, node_id: i32, epoch: i32) -> Result<Observer, ClusterError> {
        let mut observer = Observer::new(self.front.dialer.clone(), node_id, epoch);
        self.say("the cluster's metadata".to_owned());
        self.wait(async {
            Ok(observer
                .catch_up()
                .await
                .map_err(|fault| Halted::Fault(fault.to_string()))?)
        })?;
        self.say("its logs to open".to_owned());
        Ok(observer)
    }

    async fn probe(&self) -> Round {
        let listed = self.front.dialer.card().listed.into_iter().enumerate();
        let dials = listed.map(|(at, address)| {
            let dialer = self.front.dialer.clone();
            async move { (at, dialer.dial(&address, Purpose::Probe).await, address) }
        });
        let mut dialed = dials.collect::<JoinSet<_>>().join_all().await;
        dialed.sort_by_key(|(at, ..)| *at);
        let mut round = Round::default();
        for (_, link, address) in dialed {
            round.has_unknown_host |= matches!(link, Err(LinkError::Lookup(_)));
            round.local = round.local.or_else(|| link.as_ref().ok()?.local_ip());
            let card = link.map(|link| link.welcome.card);
            round
                .answers
                .push((address, card.map_err(|error| error.to_string())));
        }
        round
    }

    /// Returns the seats if this node founds the cluster, the cluster's id, and this node's address.
    async fn meet(
        &self,
        stored: Option<String>,
        port: u16,
    ) -> Result<(Option<Vec<Seat>>, String, String), ClusterError> {
        let own = self.front.dialer.card();
        loop {
            let round = self.probe().await;
            let is_own = |(_, card): &&Answer| {
                card.as_ref()
                    .is_ok_and(|card| card.incarnation == own.incarnation)
            };
            let listed = round
                .answers
                .iter()
                .find(is_own)
                .map(|(address, _)| address.clone());
            let unlisted = round
                .local
                .filter(|_| !round.has_unknown_host)
                .map(|ip| address_text(&ip.to_string(), port));
            match (
                decide(&own, &round.answers)?,
                listed.or(stored.clone()).or(unlisted),
            ) {
                (Verdict::Found(seats), Some(address)) => {
                    return Ok((Some(seats), random_uuid().to_string(), address));
                }
                (Verdict::Join(id), Some(address)) => return Ok((None, id, address)),
                (Verdict::Wait(what), _) => self.say(what),
                (_, None) => self.say(format!(
                    "its own address; missing: {}",
                    missing(&round.answers).unwrap_or_default()
                )),
            }
            tokio::time::sleep(PROBE).await;
        }
    }

    /// A node that has moved could serve, but nobody would reach its voter. The cluster would then not survive another death.
    async fn find_itself(&self, address: &str) -> Result<(), ClusterError> {
        let dialer = &self.front.dialer;
        loop {
            let cause = match dialer.dial(address, Purpose::Probe).await {
                Ok(link) if link.welcome.card.incarnation == dialer.card().incarnation => {
                    return Ok(());
                }
                Ok(_) => "another node is there".to_owned(),
                Err(error) => error.to_string(),
            };
            self.say(format!(
                "itself at {address}, its last address ({cause}); if it has moved, add --advertise HOST"
            ));
            tokio::time::sleep(PROBE).await;
        }
    }

    /// Returns this node's id, and the epoch of the controller that has confirmed it.
    async fn take_seat(&self) -> Result<(i32, i32), ClusterError> {
        let explain = async {
            loop {
                tokio::time::sleep(WAITING_LOOK / 2).await;
                let (mut answers, own) = (
                    self.probe().await.answers,
                    self.front.dialer.card().cluster_id,
                );
                for (_, card) in &mut answers {
                    if card
                        .as_ref()
                        .is_ok_and(|card| card.cluster_id.is_some() && card.cluster_id != own)
                    {
                        *card = Err(Refusal::OtherCluster.to_string());
                    } else if card.as_ref().is_ok_and(|card| card.node_id.is_none()) {
                        *card = Err("its directory is new, so it has no vote".to_owned());
                    }
                }
                let missing = missing(&answers).map(|missing| format!("; missing: {missing}"));
                self.say(format!(
                    "a majority of the cluster's voters{}",
                    missing.unwrap_or_default()
                ));
            }
        };
        self.say("a majority of the cluster's voters".to_owned());
        let link = tokio::select! {
            link = self.front.dialer.find_controller(Purpose::Join) => link,
            never = explain => never,
        };
        let welcome = link
            .map_err(|refusal| ClusterError::NotAdmitted(refusal.to_string()))?
            .welcome;
        let no_id = || ClusterError::NotAdmitted("it got no id".to_owned());
        Ok((welcome.joined_as.ok_or_else(no_id)?, welcome.epoch))
    }
}

impl Drop for Base {
    fn drop(&mut self) {
        self.network.end();
    }
}
