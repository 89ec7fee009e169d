//! Incremental fetch sessions (KIP-227). The client lists its partitions once and then sends only changes. Responses contain only partitions that
//! changed.
//!
//! | session id | epoch | meaning |
//! |---|---|---|
//! | 0 | -1 | no session: a full request and a full response |
//! | any | 0 | a full request that starts a session, and ends the one with this id |
//! | n | -1 | a full request that ends session n |
//! | n | e > 0 | an incremental request. e must be the expected epoch. A session without partitions ends |
//!
//! Invariants:
//! - All sessions together have at most [`SESSION_PARTITIONS_MAX`] partitions.
//! - There are at most `max.incremental.fetch.session.cache.slots` sessions. If all slots are taken, a session that was idle for two minutes is
//!   evicted. If there is none, the client gets no session.
//! - A session belongs to a principal. For others, its id is unknown.
//! - Each follower has one more session, outside these limits. No client can evict it.
//! - Partitions that had data move to the end of the order, so that none starves.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use mainstem_access::Principal;
use mainstem_protocol::messages::FetchRequest;
use mainstem_protocol::{ErrorCode, Str, Uuid};
use mainstem_stdx::lock;

use crate::limits::SESSION_PARTITIONS_MAX;
use crate::replica::partitions::TopicKey;

pub(crate) const FINAL_EPOCH: i32 = -1;
const INITIAL_EPOCH: i32 = 0;
/// How long a session must have been idle before it can be evicted.
const EVICTABLE_AFTER: Duration = Duration::from_secs(120);

/// One partition of a fetch request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Wanted {
    pub(crate) topic: TopicKey,
    pub(crate) index: i32,
    pub(crate) offset: i64,
    pub(crate) max_bytes: i32,
    pub(crate) current_leader_epoch: i32,
    /// The epoch of a follower's last batch, or -1.
    pub(crate) last_fetched_epoch: i32,
    /// A follower's log start offset, or -1.
    pub(crate) log_start: i64,
}

/// A partition in a session.
#[derive(Clone, Debug)]
struct Member {
    wanted: Wanted,
    place: u64,
    /// The log start offset and high watermark that the client was last told. `None` for a new partition.
    told: Option<(i64, i64)>,
}

#[derive(Debug)]
pub(crate) struct Session {
    id: i32,
    next_epoch: i32,
    uses_ids: bool,
    last_used: Instant,
    members: HashMap<(TopicKey, i32), Member>,
    order: BTreeMap<u64, (TopicKey, i32)>,
    next_place: u64,
    /// The number of partitions in all sessions together.
    held: Arc<AtomicUsize>,
}

/// Why a request doesn't match its session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SessionError(pub(crate) ErrorCode);

/// What a request asks for.
pub(crate) enum Opened {
    /// The request lists every partition, and the response contains all of them.
    Full(Vec<Wanted>),
    /// A session. If the flag is true, the response contains only changes.
    Session(Arc<Mutex<Session>>, bool),
}

impl Opened {
    /// The partitions to read, and the session with its flag.
    pub(crate) fn into_parts(self) -> (Vec<Wanted>, Option<OpenSession>) {
        match self {
            Self::Full(wanted) => (wanted, None),
            Self::Session(session, incremental) => {
                let wanted = lock(&session).wanted();
                (wanted, Some((session, incremental)))
            }
        }
    }
}

/// A session, and whether the response contains only changes.
pub(crate) type OpenSession = (Arc<Mutex<Session>>, bool);

type Sessions = HashMap<(Principal, i32), Arc<Mutex<Session>>>;

#[derive(Debug)]
pub(crate) struct FetchSessions {
    slots: usize,
    sessions: Mutex<Sessions>,
    /// By the follower's node id.
    replicas: Mutex<HashMap<i32, Arc<Mutex<Session>>>>,
    held: Arc<AtomicUsize>,
}

fn key_of(version: i16, name: &Str, id: Uuid) -> TopicKey {
    if version >= 13 {
        TopicKey::Id(id)
    } else {
        TopicKey::Name(name.detached())
    }
}

/// The partitions listed in a request.
pub(crate) fn named(version: i16, request: &FetchRequest) -> Vec<Wanted> {
    let mut wanted = Vec::new();
    for topic in &request.topics {
        let key = key_of(version, &topic.topic, topic.topic_id);
        for partition in &topic.partitions {
            wanted.push(Wanted {
                topic: key.clone(),
                index: partition.partition,
                offset: partition.fetch_offset,
                max_bytes: partition.partition_max_bytes,
                // Any negative leader epoch means that none is given, as in Apache Kafka.
                current_leader_epoch: partition.current_leader_epoch.max(-1),
                last_fetched_epoch: partition.last_fetched_epoch,
                log_start: partition.log_start_offset,
            });
        }
    }
    wanted
}

/// Removes duplicates. A partition keeps its first place and its last values, because Apache Kafka keeps them in a map.
fn each_once(mut wanted: Vec<Wanted>) -> Vec<Wanted> {
    let mut places: HashMap<(TopicKey, i32), usize> = HashMap::with_capacity(wanted.len());
    let mut kept = 0;
    for at in 0..wanted.len() {
        let key = (wanted[at].topic.clone(), wanted[at].index);
        let place = *places.entry(key).or_insert(kept);
        wanted.swap(place, at);
        kept = kept.max(place + 1);
    }
    wanted.truncate(kept);
    wanted
}

impl FetchSessions {
    pub(crate) fn new(slots: usize) -> Self {
        Self {
            slots,
            sessions: Mutex::new(HashMap::new()),
            replicas: Mutex::default(),
            held: Arc::default(),
        }
    }

    /// Finds or starts the session of a request. `new_id` is a random id for a new session.
    pub(crate) fn open(
        &self,
        owner: &Principal,
        version: i16,
        request: &FetchRequest,
        new_id: i32,
    ) -> Result<Opened, SessionError> {
        let mut sessions = lock(&self.sessions);
        let (id, epoch) = (request.session_id, request.session_epoch);
        let key = |id| (owner.clone(), id);
        if epoch == FINAL_EPOCH || epoch == INITIAL_EPOCH {
            sessions.remove(&key(id));
            let wanted = each_once(named(version, request));
            let fits = self.fits(wanted.len());
            if epoch == FINAL_EPOCH || wanted.is_empty() || !fits || !self.make_room(&mut sessions)
            {
                return Ok(Opened::Full(wanted));
            }
            let mut id = new_id.wrapping_abs().max(1);
            while sessions.contains_key(&key(id)) {
                id = id.wrapping_add(1).wrapping_abs().max(1);
            }
            let session = Arc::new(Mutex::new(Session::new(
                id,
                version >= 13,
                wanted,
                self.held.clone(),
            )));
            sessions.insert(key(id), session.clone());
            return Ok(Opened::Session(session, false));
        }
        let session = sessions
            .get(&key(id))
            .cloned()
            .ok_or(SessionError(ErrorCode::FetchSessionIdNotFound))?;
        let added: usize = request
            .topics
            .iter()
            .map(|topic| topic.partitions.len())
            .sum();
        if !self.fits(added) {
            // The client starts again with a full request.
            sessions.remove(&key(id));
            return Err(SessionError(ErrorCode::FetchSessionIdNotFound));
        }
        drop(sessions);
        let is_empty = {
            let mut session = lock(&session);
            session.update(version, request)?;
            session.members.is_empty()
        };
        if is_empty {
            let mut sessions = lock(&self.sessions);
            sessions.remove(&key(id));
            return Ok(Opened::Full(each_once(named(version, request))));
        }
        Ok(Opened::Session(session, true))
    }

    /// Like [`Self::open`], for a follower. A new session replaces its previous one.
    pub(crate) fn open_for_replica(
        &self,
        replica: i32,
        version: i16,
        request: &FetchRequest,
    ) -> Result<Opened, SessionError> {
        let mut replicas = lock(&self.replicas);
        let known = replicas.get(&replica).cloned();
        if request.session_epoch == FINAL_EPOCH {
            return Ok(Opened::Full(each_once(named(version, request))));
        }
        if request.session_epoch == INITIAL_EPOCH {
            let id = known
                .and_then(|it| lock(&it).id.checked_add(1))
                .unwrap_or(1);
            let session = Session::new(id, version >= 13, named(version, request), Arc::default());
            let session = Arc::new(Mutex::new(session));
            replicas.insert(replica, session.clone());
            return Ok(Opened::Session(session, false));
        }
        drop(replicas);
        let session = known.filter(|it| lock(it).id == request.session_id);
        let session = session.ok_or(SessionError(ErrorCode::FetchSessionIdNotFound))?;
        lock(&session).update(version, request)?;
        Ok(Opened::Session(session, true))
    }

    /// Ends a session whose id the client never got.
    pub(crate) fn close(&self, owner: &Principal, id: i32) {
        let mut sessions = lock(&self.sessions);
        sessions.remove(&(owner.clone(), id));
    }

    fn fits(&self, partitions: usize) -> bool {
        self.held.load(Ordering::Relaxed).saturating_add(partitions) <= SESSION_PARTITIONS_MAX
    }

    fn make_room(&self, sessions: &mut Sessions) -> bool {
        if sessions.len() < self.slots {
            return true;
        }
        let silent = sessions.iter().filter_map(|(id, session)| {
            let last_used = session.try_lock().ok()?.last_used;
            (last_used.elapsed() > EVICTABLE_AFTER).then_some((last_used, id.clone()))
        });
        match silent.min() {
            Some((_, id)) => sessions.remove(&id).is_some(),
            None => false,
        }
    }
}

impl Session {
    fn new(id: i32, uses_ids: bool, wanted: Vec<Wanted>, held: Arc<AtomicUsize>) -> Self {
        let mut session = Self {
            id,
            next_epoch: 1,
            uses_ids,
            last_used: Instant::now(),
            members: HashMap::new(),
            order: BTreeMap::new(),
            next_place: 0,
            held,
        };
        for wanted in wanted {
            session.put(wanted);
        }
        session
    }

    pub(crate) fn id(&self) -> i32 {
        self.id
    }

    fn put(&mut self, wanted: Wanted) {
        let key = (wanted.topic.clone(), wanted.index);
        if let Some(member) = self.members.get_mut(&key) {
            if member.wanted.current_leader_epoch != wanted.current_leader_epoch {
                member.told = None;
            }
            member.wanted = wanted;
            return;
        }
        let place = self.next_place;
        self.next_place += 1;
        self.held.fetch_add(1, Ordering::Relaxed);
        self.order.insert(place, key.clone());
        self.members.insert(
            key,
            Member {
                wanted,
                place,
                told: None,
            },
        );
    }

    /// Applies an incremental request to the session.
    fn update(&mut self, version: i16, request: &FetchRequest) -> Result<(), SessionError> {
        if request.session_epoch != self.next_epoch {
            return Err(SessionError(ErrorCode::InvalidFetchSessionEpoch));
        }
        if self.uses_ids != (version >= 13) {
            return Err(SessionError(ErrorCode::FetchSessionTopicIdError));
        }
        self.next_epoch = if self.next_epoch == i32::MAX {
            1
        } else {
            self.next_epoch + 1
        };
        self.last_used = Instant::now();
        for wanted in named(version, request) {
            self.put(wanted);
        }
        for topic in &request.forgotten_topics_data {
            let key = key_of(version, &topic.topic, topic.topic_id);
            for index in &topic.partitions {
                if let Some(member) = self.members.remove(&(key.clone(), *index)) {
                    self.order.remove(&member.place);
                    self.held.fetch_sub(1, Ordering::Relaxed);
                }
            }
        }
        Ok(())
    }

    /// The partitions in the order in which they are read.
    pub(crate) fn wanted(&self) -> Vec<Wanted> {
        let in_order = self.order.values().filter_map(|key| self.members.get(key));
        in_order.map(|member| member.wanted.clone()).collect()
    }

    /// Whether the response must include a partition: it has data or an error, or its offsets changed. Stores the offsets as told.
    pub(crate) fn tell(
        &mut self,
        topic: &TopicKey,
        index: i32,
        offsets: (i64, i64),
        has_data: bool,
        has_error: bool,
    ) -> bool {
        let Some(member) = self.members.get_mut(&(topic.clone(), index)) else {
            return true;
        };
        let moved = member.told != Some(offsets);
        // Report an error again next time, because the client may not have seen it.
        member.told = if has_error { None } else { Some(offsets) };
        if has_data {
            self.order.remove(&member.place);
            member.place = self.next_place;
            self.next_place += 1;
            self.order.insert(member.place, (topic.clone(), index));
        }
        moved || has_data || has_error
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.held.fetch_sub(self.members.len(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests;
