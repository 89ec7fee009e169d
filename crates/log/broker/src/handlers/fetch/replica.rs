//! The Fetch of a follower. It records the follower's positions, and reads up to the log end.
//!
//! No client's quota applies, and nothing counts as a client's traffic. A higher high watermark ends no wait: the follower learns it with its next Fetch.

use std::sync::Arc;
use std::time::Duration;

use mainstem_metadata::config::cluster::LEADER_RATE;
use mainstem_protocol::messages::fetch_response::{EpochEndOffset, PartitionData};
use mainstem_protocol::messages::{FetchRequest, FetchResponse};
use mainstem_protocol::{ErrorCode, RecordBatches};
use mainstem_replication::{EpochEnd, Fetch, FetchOutcome};
use tokio::time::{Instant, timeout_at};

use super::read::{Found, failed, turn};
use super::response::{build, failure};
use crate::guard::quota::CopyThrottle;
use crate::handlers::context::{RequestContext, Staged};
use crate::limits::{FETCH_BYTES_MAX, LOG_START_FETCH_WAIT, THROTTLED_FETCH_WAIT};
use crate::replica::fetch_sessions::{OpenSession, SessionError, Wanted};
use crate::replica::partition::{Follower, FollowerPosition, ForDisk, Leadership};
use crate::runtime::wakeups::FetchWait;

struct Plan {
    cx: RequestContext,
    session: Option<OpenSession>,
    entries: Vec<(Wanted, Entry)>,
    max_bytes: usize,
    /// `Some` once the request is parked.
    wait: Option<Arc<FetchWait>>,
    /// The follower, if this node has a throttle for leaders.
    throttled: Option<i32>,
}

enum Entry {
    Readable(Leadership),
    Diverging(EpochEnd),
    Refused(ErrorCode),
}

pub(super) async fn handle(cx: RequestContext, request: FetchRequest) -> Staged<FetchResponse> {
    let state = &request.replica_state;
    let follower = Follower {
        id: request.replica_id.max(state.replica_id),
        broker_epoch: (state.replica_epoch >= 0).then_some(state.replica_epoch),
    };
    // This also bounds the sessions of replicas.
    if cx.node.metadata.load().broker(follower.id).is_none() {
        return Staged::Ready(failure(ErrorCode::BrokerIdNotRegistered));
    }
    let sessions = &cx.node.fetch_sessions;
    let (wanted, session) = match sessions.open_for_replica(follower.id, cx.version, &request) {
        Ok(opened) => opened.into_parts(),
        Err(SessionError(code)) => return Staged::Ready(failure(code)),
    };
    let mut entries = Vec::with_capacity(wanted.len());
    for (at, wanted) in wanted.into_iter().enumerate() {
        turn(at).await;
        let entry = serve(&cx, follower, &wanted).unwrap_or_else(Entry::Refused);
        entries.push((wanted, entry));
    }
    let may_throttle = cx
        .node
        .metadata
        .load()
        .copy_rate(cx.node.node_id, LEADER_RATE)
        .is_some();
    let plan = Plan {
        throttled: may_throttle.then_some(follower.id),
        cx,
        session,
        entries,
        max_bytes: usize::try_from(request.max_bytes)
            .unwrap_or(0)
            .min(FETCH_BYTES_MAX),
        wait: None,
    };
    let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    // Nothing wakes a request when a throttle has room again.
    let wait = if may_throttle {
        wait.min(THROTTLED_FETCH_WAIT)
    } else {
        wait
    };
    Staged::pending(plan.respond(Instant::now() + wait))
}

fn serve(cx: &RequestContext, follower: Follower, wanted: &Wanted) -> Result<Entry, ErrorCode> {
    let partition = cx.node.partition(&wanted.topic, wanted.index)?;
    let position = FollowerPosition {
        fetch: Fetch {
            leader_epoch: wanted.current_leader_epoch,
            offset: wanted.offset,
            last_epoch: (wanted.last_fetched_epoch >= 0).then_some(wanted.last_fetched_epoch),
        },
        log_start: wanted.log_start,
    };
    match partition.serve(follower, &position, &cx.node.metadata)? {
        FetchOutcome::Diverging(end) => Ok(Entry::Diverging(end)),
        FetchOutcome::Batches(proposal) => {
            if proposal.is_some() {
                cx.node.partitions.propose(&partition);
            }
            Ok(Entry::Readable(partition))
        }
    }
}

impl Plan {
    async fn respond(mut self, mut deadline: Instant) -> FetchResponse {
        loop {
            let (found, is_due) = self.read_all().await;
            if is_due || Instant::now() >= deadline {
                return build(&self.cx, self.session.as_ref(), found);
            }
            let is_behind = |((wanted, _), found): (&(Wanted, _), &Found)| {
                (0..found.data.log_start_offset).contains(&wanted.log_start)
            };
            if self.entries.iter().zip(&found).any(is_behind) {
                deadline = deadline.min(Instant::now() + LOG_START_FETCH_WAIT);
            }
            drop(found);
            match &self.wait {
                Some(wait) => _ = timeout_at(deadline, wait.moved()).await,
                // Read again afterwards, so that no append is missed.
                None => {
                    let wait = Arc::new(FetchWait::new(self.cx.core));
                    self.partitions().for_each(|it| it.park(&wait));
                    self.wait = Some(wait);
                }
            }
        }
    }

    fn partitions(&self) -> impl Iterator<Item = &Leadership> {
        self.entries.iter().filter_map(|(_, entry)| match entry {
            Entry::Readable(partition) => Some(partition),
            Entry::Diverging(_) | Entry::Refused(_) => None,
        })
    }

    /// Also returns whether the follower must act on something.
    async fn read_all(&self) -> (Vec<Found>, bool) {
        let mut found = Vec::with_capacity(self.entries.len());
        let (mut bytes, mut is_due) = (0, false);
        for (at, (wanted, entry)) in self.entries.iter().enumerate() {
            turn(at).await;
            let data = match entry {
                Entry::Readable(partition) => self.read(partition, wanted, bytes).await,
                Entry::Refused(code) => Err(*code),
                Entry::Diverging(end) => Ok(PartitionData {
                    diverging_epoch: EpochEndOffset {
                        epoch: end.epoch,
                        end_offset: end.end,
                    },
                    ..failed(wanted, ErrorCode::None).data
                }),
            };
            let data = data.unwrap_or_else(|code| failed(wanted, code).data);
            bytes += data.records.as_ref().map_or(0, RecordBatches::len);
            is_due |= data.error_code != 0 || matches!(entry, Entry::Diverging(_));
            found.push(Found {
                topic: wanted.topic.clone(),
                data,
                delivery: None,
            });
        }
        (found, is_due || bytes > 0)
    }

    fn throttle(&self, partition: &Leadership) -> Option<CopyThrottle<'_>> {
        self.throttled.filter(|id| !partition.waits_for(*id))?;
        let node = &self.cx.node;
        let name = (&partition.topic, partition.index);
        node.copying
            .of_leader(&node.metadata.load(), node.node_id, name)
    }

    /// `used` is what the response has so far. Its first batch may exceed every limit (KIP-74).
    async fn read(
        &self,
        partition: &Leadership,
        wanted: &Wanted,
        used: usize,
    ) -> Result<PartitionData, ErrorCode> {
        let own_max = usize::try_from(wanted.max_bytes).unwrap_or(0);
        let budget = own_max.min(self.max_bytes.saturating_sub(used));
        let throttle = self.throttle(partition);
        let what = match &throttle {
            Some(it) if !it.take(0).is_zero() => (wanted.offset, 0, false),
            Some(it) => (wanted.offset, budget.min(it.step_bytes()), true),
            None => (wanted.offset, budget, used == 0),
        };
        let mut read = partition.read_for_follower(what, ForDisk::Never);
        if matches!(read, Ok(None)) {
            let partition = partition.clone();
            let cold = move || partition.read_for_follower(what, ForDisk::Waits);
            read = self.cx.node.offloads.cold_reads.run(cold).await?;
        }
        let read = read.map_err(|error| error.code())?;
        let (records, offsets) = read.ok_or(ErrorCode::KafkaStorageError)?;
        if let Some(throttle) = throttle {
            throttle.take(records.len());
        }
        Ok(PartitionData {
            partition_index: wanted.index,
            high_watermark: offsets.high_watermark,
            last_stable_offset: offsets.last_stable,
            log_start_offset: offsets.local_start,
            records: Some(records.into()),
            ..PartitionData::default()
        })
    }
}

impl Drop for Plan {
    fn drop(&mut self) {
        if let Some(wait) = &self.wait {
            self.partitions().for_each(|it| it.unpark(wait));
        }
    }
}
