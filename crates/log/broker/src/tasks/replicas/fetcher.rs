//! Copies the partitions that one broker leads. A round fetches, appends the whole response, and waits once until all of it is safe.
//!
//! A partition that fails or is repaired pauses alone, and leaves the session meanwhile. A new partition doesn't wait for a parked Fetch: the fetcher drops
//! that connection and asks again.
//!
//! A fetcher lends its busy partitions to a twin, see [`super::loans`]. When one returns, both may have asked for it. The log then takes only the
//! first response.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::fetch_request::ReplicaState;
use mainstem_protocol::messages::{FetchRequest, FetchResponse};
use mainstem_replication::FetchSize;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinError;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, timeout};

use super::limits::{
    FETCH_VERSION, FETCH_WAIT, READERS_WAIT, REPAIR_POLL, REQUEST_TIMEOUT, RETRY_MAX, RETRY_MIN,
};
use super::loans::Loans;
use super::log_starts::LogStarts;
use super::responses::{CopyError, Received, add_ranges, carry_out};
use super::session::{Positions, Session, sessionless};
use crate::deployment::peers::asks::Ask;
use crate::deployment::peers::hello::Purpose;
use crate::deployment::peers::{Link, LinkError, Peers};
use crate::guard::quota::CopyThrottle;
use crate::node::Node;
use crate::replica::partition::{FollowerPosition, Partition, PartitionError, PartitionId};
use crate::runtime::clock::uptime_ms;
use crate::runtime::tasks::spawn_blocking;
use crate::runtime::warnings::Warnings;

/// The partitions of a fetcher, each with the epoch of its leader.
pub(super) type Assigned = BTreeMap<PartitionId, (Arc<Partition>, i32)>;

pub(super) struct Fetcher {
    node: Arc<Node>,
    peers: Arc<Peers>,
    leader: i32,
    members: BTreeMap<PartitionId, Member>,
    /// `None` during a round, so that a failure drops both.
    connection: Option<(Link, Session)>,
    log_starts: LogStarts,
    warnings: Warnings,
    served_first: PartitionId,
    loans: Loans,
    fetch_size: FetchSize,
    /// The partitions of the express twin. `None` in the twin itself.
    express: Option<watch::Sender<Assigned>>,
}

struct Member {
    partition: Arc<Partition>,
    leader_epoch: i32,
    leaders_log_start: i64,
    /// `i64::MAX` until the leader has responded.
    leaders_high_watermark: i64,
    /// True until it has once reached that. From then on the leader waits for it.
    is_behind: bool,
    /// The last pause. Zero after a success.
    pause: Duration,
    resumes: Instant,
    /// The result of a repair that is running. A cut needs many syncs, so it takes half a minute on a slow disk.
    repair: Option<oneshot::Receiver<Result<(), CopyError>>>,
}

/// Why a round failed for all partitions.
#[derive(Debug, thiserror::Error)]
enum RoundError {
    #[error("this node's broker epoch isn't stored yet")]
    Unregistered,
    #[error(transparent)]
    Link(#[from] LinkError),
    #[error("the leader responded with {0}")]
    Refused(ErrorCode),
    #[error(transparent)]
    Thread(#[from] JoinError),
}

fn longer(pause: Duration) -> Duration {
    (pause * 2).clamp(RETRY_MIN, RETRY_MAX)
}

impl Member {
    fn is(&self, (partition, leader_epoch): &(Arc<Partition>, i32)) -> bool {
        Arc::ptr_eq(&self.partition, partition) && self.leader_epoch == *leader_epoch
    }

    /// Returns the next position. Adds the partition to `moved` while no checkpoint has its log start.
    async fn prepare(
        &self,
        moved: &mut Vec<Arc<Partition>>,
    ) -> Result<FollowerPosition, PartitionError> {
        let (mut position, mut is_unstored) = self.partition.position(self.leader_epoch).await?;
        let start = self.leaders_log_start;
        if start > position.log_start {
            self.partition.follow_log_start(&position.fetch, start)?;
            (position, is_unstored) = self.partition.position(self.leader_epoch).await?;
        }
        if is_unstored {
            moved.push(self.partition.clone());
        }
        Ok(position)
    }

    /// Notes a position that the leader hears. A throttle is paid off before that, or a log that fits into one response would escape it.
    fn report(&mut self, position: &FollowerPosition) {
        self.is_behind &= position.fetch.offset < self.leaders_high_watermark;
    }

    fn throttle<'a>(&self, node: &'a Node) -> Option<CopyThrottle<'a>> {
        let name = self
            .is_behind
            .then_some((&self.partition.topic, self.partition.index))?;
        node.copying
            .of_follower(&node.metadata.load(), node.node_id, name)
    }

    /// The leader sends its bytes without checking them, so only a follower sees their damage.
    fn doubt_leader(&self, error: &CopyError, peers: &Arc<Peers>, leader: i32) {
        if let CopyError::Partition(
            cause @ (PartitionError::Invalid(_) | PartitionError::Append(_)),
        ) = error
            && cause.lacks().is_none()
            && self.pause == RETRY_MAX
            && let Ok(offsets) = self.partition.offsets()
        {
            let (ask, peers) = (
                Ask::Suspect(self.partition.id().into(), offsets.log_end),
                peers.clone(),
            );
            tokio::spawn(async move { peers.ask(leader, &ask).await });
        }
    }

    /// Takes the result of its repair, once that has ended.
    fn is_in_repair(&mut self, warnings: &Warnings) -> bool {
        match self.repair.as_mut().map(oneshot::Receiver::try_recv) {
            Some(Err(oneshot::error::TryRecvError::Empty)) => return true,
            Some(Ok(Err(error))) => self.fail(&error, warnings),
            Some(Ok(Ok(()))) => self.pause = Duration::ZERO,
            Some(Err(oneshot::error::TryRecvError::Closed)) | None => {}
        }
        self.repair = None;
        false
    }

    fn fail(&mut self, error: &CopyError, warnings: &Warnings) {
        let was_longest = self.pause == RETRY_MAX;
        self.pause = longer(self.pause);
        self.resumes = Instant::now() + self.pause;
        let (topic, partition) = (&self.partition.topic, self.partition.index);
        // Most failures only mean that one of the two nodes has an older image.
        if !was_longest
            && self.pause == RETRY_MAX
            && let Some(more) = warnings.permit(std::time::Instant::now())
        {
            tracing::warn!(%topic, partition, %error, more, "can't copy a partition from its leader; still trying");
        }
    }
}

impl Fetcher {
    pub(super) fn new(node: Arc<Node>, peers: Arc<Peers>, leader: i32) -> Self {
        Self {
            node,
            peers,
            leader,
            members: BTreeMap::new(),
            connection: None,
            log_starts: LogStarts::default(),
            warnings: Warnings::default(),
            served_first: PartitionId::default(),
            loans: Loans::default(),
            fetch_size: FetchSize::default(),
            express: None,
        }
    }

    /// Runs until it is aborted.
    pub(super) async fn run(mut self, assigned: watch::Receiver<Assigned>) {
        let twin = Self::new(self.node.clone(), self.peers.clone(), self.leader);
        let lent = self.express.insert(watch::Sender::default()).subscribe();
        let express = async {
            twin.newcomer(&lent).await;
            twin.repeat(lent).await;
        };
        tokio::join!(self.repeat(assigned), express);
    }

    async fn repeat(mut self, mut assigned: watch::Receiver<Assigned>) {
        let mut pause = Duration::ZERO;
        loop {
            if pause.is_zero() && self.express.is_some() {
                self.peers.reach.note_round(self.leader, uptime_ms());
            }
            match self.round(&mut assigned).await {
                Ok(()) => pause = Duration::ZERO,
                Err(error) => {
                    if pause < RETRY_MAX && longer(pause) == RETRY_MAX {
                        tracing::warn!(leader = self.leader, %error, "can't fetch from a leader; still trying");
                    }
                    pause = longer(pause);
                    let _ = timeout(pause, self.newcomer(&assigned)).await;
                }
            }
        }
    }

    async fn round(&mut self, assigned: &mut watch::Receiver<Assigned>) -> Result<(), RoundError> {
        if assigned.has_changed().unwrap_or(false) {
            self.take(&assigned.borrow_and_update());
        }
        self.lend();
        let (wanted, wait) = self.positions().await;
        if wanted.is_empty() {
            let _ = timeout(wait, self.newcomer(assigned)).await;
            return Ok(());
        }
        // The first request of a connection is neither parked nor dropped. So a stream of new partitions can't stop all copying.
        let (may_park, (mut link, mut session)) = match self.connection.take() {
            Some(connection) => (true, connection),
            None => (
                false,
                (
                    self.peers.dial(self.leader, Purpose::Broker).await?,
                    Session::default(),
                ),
            ),
        };
        let wait = if may_park { wait } else { Duration::ZERO };
        let listed = match self.express {
            Some(_) => session.request(&wanted),
            None => sessionless(&wanted, self.served_first),
        };
        let request = self.request(listed, wait)?;
        let response = tokio::select! {
            biased;
            response = link.call(&request, FETCH_VERSION, REQUEST_TIMEOUT) => response?,
            () = self.newcomer(assigned), if may_park => return Ok(()),
        };
        let (bytes, took) = link.transfer;
        (self.fetch_size).on_response(bytes, u64::try_from(took.as_millis()).unwrap_or(u64::MAX));
        if response.error_code != 0 {
            return Err(RoundError::Refused(ErrorCode::from_code(
                response.error_code,
            )));
        }
        let session_id = response.session_id;
        let mut received = self.received(response, &wanted);
        session.on_response(session_id, wanted);
        add_ranges(&mut link, &self.peers, &mut received).await?;
        self.store(received).await?;
        self.connection = Some((link, session));
        Ok(())
    }

    fn take(&mut self, assigned: &Assigned) {
        self.members
            .retain(|id, member| assigned.get(id).is_some_and(|it| member.is(it)));
        for (id, (partition, leader_epoch)) in assigned {
            self.members.entry(*id).or_insert_with(|| Member {
                partition: partition.clone(),
                leader_epoch: *leader_epoch,
                leaders_log_start: 0,
                leaders_high_watermark: i64::MAX,
                is_behind: true,
                pause: Duration::ZERO,
                resumes: Instant::now(),
                repair: None,
            });
        }
    }

    fn lend(&mut self) {
        let Some(express) = &self.express else {
            return;
        };
        // A repair holds the partition's lock.
        let offsets = |id: &_| {
            self.members
                .get(id)
                .filter(|it| it.repair.is_none())?
                .partition
                .offsets()
                .ok()
        };
        self.loans.review(offsets, Instant::now());
        let lent = self
            .loans
            .lent()
            .filter_map(|id| Some((id, self.members.get(id)?)));
        let lent = Assigned::from_iter(
            lent.map(|(id, it)| (*id, (it.partition.clone(), it.leader_epoch))),
        );
        if !(lent.is_empty() && express.borrow().is_empty()) {
            express.send_replace(lent);
        }
    }

    /// Completes when a partition or an epoch is assigned that isn't a member. The next round takes every change.
    fn newcomer(&self, assigned: &watch::Receiver<Assigned>) -> impl Future<Output = ()> {
        let mut watched = assigned.clone();
        async move {
            let is_member =
                |id: &PartitionId, it: &_| self.members.get(id).is_some_and(|member| member.is(it));
            while watched.changed().await.is_ok() {
                if !watched.borrow().iter().all(|(id, it)| is_member(id, it)) {
                    return;
                }
            }
            std::future::pending::<()>().await;
        }
    }

    /// The positions of the partitions that aren't paused, and the time until the next pause ends.
    async fn positions(&mut self) -> (Positions, Duration) {
        let (mut wanted, mut wait, now) = (Positions::new(), FETCH_WAIT, Instant::now());
        let (has_readers, mut moved) = (self.peers.has_readers(), Vec::new());
        for (id, member) in &mut self.members {
            if self.loans.has(id) {
                continue;
            }
            // The twin shares this task.
            consume_budget().await;
            if member.is_in_repair(&self.warnings) {
                wait = wait.min(REPAIR_POLL);
                continue;
            }
            if member.resumes <= now {
                match member.prepare(&mut moved).await {
                    Ok(position) => {
                        let throttle = member.throttle(&self.node);
                        match throttle.map(|it| it.take(0)).filter(|it| !it.is_zero()) {
                            Some(pause) => wait = wait.min(pause),
                            None => {
                                member.report(&position);
                                wanted.insert(*id, position);
                            }
                        }
                        if has_readers && position.fetch.offset > member.leaders_high_watermark {
                            wait = wait.min(READERS_WAIT);
                        }
                        continue;
                    }
                    Err(error) => member.fail(&error.into(), &self.warnings),
                }
            }
            wait = wait.min(member.resumes - now);
        }
        if !moved.is_empty() {
            self.log_starts.store(&self.node, moved);
            wait = wait.min(REPAIR_POLL);
        }
        (wanted, wait)
    }

    fn request(&self, listed: FetchRequest, wait: Duration) -> Result<FetchRequest, RoundError> {
        let replica_epoch = self.peers.broker_epoch();
        if replica_epoch < 0 {
            return Err(RoundError::Unregistered);
        }
        Ok(FetchRequest {
            cluster_id: Some(self.node.cluster_id.clone()),
            replica_state: ReplicaState {
                replica_id: self.peers.node_id,
                replica_epoch,
            },
            max_wait_ms: i32::try_from(wait.as_millis()).unwrap_or(0),
            min_bytes: 1,
            max_bytes: i32::try_from(self.fetch_size.bytes()).unwrap_or(i32::MAX),
            ..listed
        })
    }

    fn received(&mut self, response: FetchResponse, sent: &Positions) -> Vec<Received> {
        let (mut received, mut fed) = (Vec::new(), Vec::new());
        for topic in response.responses {
            for data in topic.partitions {
                let id = (topic.topic_id, data.partition_index);
                fed.extend(
                    data.records
                        .as_ref()
                        .filter(|it| !it.is_empty())
                        .map(|_| id),
                );
                if let (Some(member), Some(sent)) = (self.members.get_mut(&id), sent.get(&id)) {
                    member.leaders_log_start = member.leaders_log_start.max(data.log_start_offset);
                    if data.high_watermark >= 0 {
                        member.leaders_high_watermark = data.high_watermark;
                    }
                    member.report(sent);
                    if let Some((throttle, records)) =
                        member.throttle(&self.node).zip(data.records.as_ref())
                    {
                        throttle.take(records.len());
                    }
                    received.push(Received::new(member.partition.clone(), sent.fetch, data));
                }
            }
        }
        self.served_first = fed.first().copied().unwrap_or(self.served_first);
        for id in fed.into_iter().filter(|_| self.express.is_some()) {
            self.loans
                .on_records(id, self.members.len(), Instant::now());
        }
        received
    }

    /// Starts repairs, one after the other. The other partitions don't wait for them.
    fn repair(&mut self, repairs: Vec<Received>) {
        let (node, mut waiting) = (self.node.clone(), Vec::new());
        for repair in repairs {
            let (sender, result) = oneshot::channel();
            if let Some(member) = self.members.get_mut(&repair.id()) {
                member.repair = Some(result);
                waiting.push((repair, sender));
            }
        }
        drop(spawn_blocking(move || {
            for (repair, sender) in waiting {
                // The partition may have another leader by now.
                drop(sender.send(repair.carry_out(&node)));
            }
        }));
    }

    async fn store(&mut self, mut received: Vec<Received>) -> Result<(), RoundError> {
        if received.iter().any(Received::is_repair) {
            self.repair(received.extract_if(.., |it| it.is_repair()).collect());
        }
        if received.is_empty() {
            return Ok(());
        }
        let node = self.node.clone();
        for (id, result) in spawn_blocking(move || carry_out(&node, received)).await? {
            match (self.members.get_mut(&id), result) {
                (Some(member), Ok(())) => member.pause = Duration::ZERO,
                (Some(member), Err(error)) => {
                    member.fail(&error, &self.warnings);
                    member.doubt_leader(&error, &self.peers, self.leader);
                }
                (None, _) => {}
            }
        }
        Ok(())
    }
}
