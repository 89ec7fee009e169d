//! The steps of a member's start that wait for other nodes.

use std::net::{IpAddr, TcpListener};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use mainstem_metadata::control::is_recent_release;
use mainstem_metadata::{Broker, MetadataImage};
use mainstem_quorum::limits::session_ticks;
use mainstem_quorum::{Quorum, QuorumMember, QuorumOptions, QuorumStore};
use mainstem_security::tls::ClusterPeer;
use mainstem_storage::disk::Disk;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::error::ClusterError;
use super::founding::{Answer, Verdict, decide, missing};
use super::limits::{PROBE, SESSION, WAITING_LOOK};
use super::listener::{Front, accept};
use super::observer::Observer;
use super::voter::VoterThreads;
use super::waiting_disk::WaitForSpace;
use super::{key, waiting};
use crate::config::{BrokerProperties, ClusterConfig, Halt, Halted, address_text};
use crate::deployment::peers::hello::{Card, Purpose, Refusal};
use crate::deployment::peers::{Dialer, LinkError};
use crate::runtime::clock::random_bytes;
use crate::runtime::tasks::erased;
use crate::runtime::threads::Core;
use crate::runtime::warnings::Warnings;

pub(super) enum Place {
    Founder(Vec<QuorumMember>),
    Member { cluster_id: String, generation: i64 },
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
    pub(crate) http: Option<(TcpListener, mainstem_web::HttpAuthenticator)>,
}

/// Kafka's defaults for these times are several times longer, so only given values count.
pub(super) fn given_time(properties: &BrokerProperties, name: &str) -> Option<Duration> {
    Some(Duration::from_millis(
        properties.given(name)?.trim().parse().ok()?,
    ))
}

pub(super) fn session(properties: &BrokerProperties) -> Duration {
    given_time(properties, "broker.session.timeout.ms").unwrap_or(SESSION)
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
    pub(super) fn start(
        card: Card,
        sockets: Sockets,
        cluster: &ClusterConfig,
    ) -> std::io::Result<Self> {
        let network = Core::plain("cluster".to_owned())?;
        let front = Arc::new(Front {
            dialer: Dialer::new(
                card,
                cluster
                    .key
                    .as_ref()
                    .map(|it| it.connector(ClusterPeer::Node)),
            ),
            key: cluster.key.clone(),
            voter: OnceLock::new(),
            broker: OnceLock::new(),
            checkup: OnceLock::new(),
            warnings: Warnings::default(),
        });
        let waiting = watch::Sender::new("the listed nodes".to_owned());
        let entered = network.handle.enter();
        tokio::spawn(erased(accept(
            front.clone(),
            tokio::net::TcpListener::from_std(sockets.cluster)?,
        )));
        tokio::spawn(erased(waiting::tell(waiting.subscribe(), sockets.http)));
        if let Some(key) = cluster.key.clone() {
            tokio::spawn(erased(key::follow(key)));
        }
        drop(entered);
        Ok(Self {
            front,
            network,
            halt: cluster.halt.clone(),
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

    pub(super) fn start_voter(
        &self,
        (disk, dir): (&Arc<dyn Disk>, &Path),
        cluster_id: &str,
        address: &str,
        properties: &BrokerProperties,
    ) -> Result<VoterThreads, ClusterError> {
        let max_wait = WaitForSpace::default();
        let (store, stored) = QuorumStore::open(max_wait.disk(disk.clone()), dir)?;
        let dialer = &self.front.dialer;
        let options = QuorumOptions {
            directory: dialer.card().directory,
            cluster_id: cluster_id.to_owned(),
            seed: u128::from_be_bytes(random_bytes()) as u64,
            sessions: session_ticks(
                session(properties),
                properties.flag("auto.leader.rebalance.enable"),
            ),
        };
        dialer.change_card(|card| {
            card.cluster_id = Some(cluster_id.to_owned());
            card.address = Some(address.to_owned());
        });
        let quorum =
            Quorum::new(options, stored).map_err(|fault| Halted::Fault(fault.to_string()))?;
        let threads = VoterThreads::start(
            quorum,
            (store, max_wait),
            dialer.clone(),
            self.network.handle.clone(),
            &self.halt,
        );
        let threads = threads.map_err(ClusterError::Thread)?;
        let _ = self.front.voter.set(threads.voter.clone());
        Ok(threads)
    }

    /// The controller of `epoch` has committed this node's Join. So it, and every later one, has all that this node has ever seen.
    pub(super) fn catch_up(&self, node_id: i32, epoch: i32) -> Result<Observer, ClusterError> {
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
            round.local = round.local.or_else(|| Some(link.as_ref().ok()?.local_ip));
            let card = link.map(|link| link.welcome.card);
            round
                .answers
                .push((address, card.map_err(|error| error.to_string())));
        }
        round
    }

    /// Also returns this node's address.
    pub(super) async fn meet(
        &self,
        stored: Option<String>,
        (host, port): &(String, u16),
    ) -> Result<(Place, String), ClusterError> {
        let own = self.front.dialer.card();
        let is_any = host.is_empty() || host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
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
                .map(|ip| if is_any { ip.to_string() } else { host.clone() })
                .map(|host| address_text(&host, *port));
            match (
                decide(&own, &round.answers)?,
                listed.or(stored.clone()).or(unlisted),
            ) {
                (Verdict::Found(quorum_members), Some(address)) => {
                    return Ok((Place::Founder(quorum_members), address));
                }
                (Verdict::Join(cluster_id), Some(address)) => {
                    let generation = self.learn(&round, &cluster_id);
                    return Ok((
                        Place::Member {
                            cluster_id,
                            generation,
                        },
                        address,
                    ));
                }
                (Verdict::Wait(what), _) => self.say(what),
                (_, None) => self.say(format!(
                    "its own address; missing: {}",
                    missing(&round.answers).unwrap_or_default()
                )),
            }
            tokio::time::sleep(PROBE).await;
        }
    }

    /// Notes the nodes of a cluster, and the voters that they have named. Returns the newest generation of its quorum.
    fn learn(&self, round: &Round, cluster_id: &str) -> i64 {
        let cards = round
            .answers
            .iter()
            .filter_map(|(_, card)| card.as_ref().ok());
        let cards = cards.filter(|card| card.cluster_id.as_deref() == Some(cluster_id));
        self.front.dialer.change_card(|own| {
            own.voters
                .extend(cards.clone().flat_map(|card| card.voters.clone()));
            own.voters.sort();
            own.voters.dedup();
        });
        // If most voters have moved, the roster has no address at which they could elect a leader and store the new ones.
        for card in cards.clone() {
            self.front.introduce(card);
        }
        cards
            .map(|card| card.generation)
            .fold(self.front.dialer.card().generation, i64::max)
    }

    /// A node that has moved could serve, but nobody would reach its voter. The cluster would then not survive another death.
    pub(super) async fn find_itself(&self, address: &str) -> Result<(), ClusterError> {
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

    /// Fails if another node of the cluster runs a release that is too old for a rolling upgrade.
    pub(super) async fn check_releases(&self, image: &MetadataImage) -> Result<(), ClusterError> {
        // A dead node delays a probe, so only a cluster with an old registration gets one.
        let is_recent = |it: &Arc<Broker>| is_recent_release(it.features.iter().map(|row| &*row.0));
        if image.brokers().all(is_recent) {
            return Ok(());
        }
        let (round, own) = (self.probe().await, self.front.dialer.card());
        let cards = round
            .answers
            .iter()
            .filter_map(|(_, card)| card.as_ref().ok());
        let mut members = cards.filter(|card| card.cluster_id == own.cluster_id);
        let checked = members.try_for_each(|card| card.check_release(Some(image)));
        checked.map_err(|refusal| ClusterError::NotAdmitted(refusal.to_string()))
    }

    /// Returns this node's id, and the epoch of the controller that has confirmed it.
    pub(super) async fn take_quorum_member(&self) -> Result<(i32, i32), ClusterError> {
        let explain = async {
            loop {
                tokio::time::sleep(WAITING_LOOK / 2).await;
                let (round, card) = (self.probe().await, self.front.dialer.card());
                if self.learn(&round, card.cluster_id.as_deref().unwrap_or_default())
                    > card.generation
                {
                    let advice = "its quorum was recovered meanwhile; start this node again";
                    return Err(Refusal::NotAdmitted(advice.to_owned()));
                }
                if let Some(cause) = self.front.dialer.unreached.borrow().as_ref() {
                    self.say(format!(
                        "the controller to reach it at {cause}; check the firewall and --advertise"
                    ));
                    continue;
                }
                let (mut answers, own) = (round.answers, card.cluster_id);
                for (_, card) in &mut answers {
                    if card
                        .as_ref()
                        .is_ok_and(|card| card.cluster_id.is_some() && card.cluster_id != own)
                    {
                        *card = Err(Refusal::OtherCluster.to_string());
                    } else if card.as_ref().is_ok_and(|card| card.node_id.is_none()) {
                        *card = Err("its directory is new, so it has no vote; if most disks are lost, see `mainstem storage recover-quorum`".to_owned());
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
            refused = explain => refused,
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
