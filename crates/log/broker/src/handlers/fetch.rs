//! Fetch (key 1): reads committed batches, now or as soon as there are enough of them.
//!
//! Stage one turns an incremental request into a full one and reads. If that is enough, the response is sent at once. Otherwise stage two waits for
//! high watermarks to advance, and counts the new bytes without reading them. Once there are `min_bytes` or `max_wait_ms` is over, it reads.

mod delivery;
mod read;
mod replica;
mod response;
mod source;

use std::sync::Arc;
use std::time::Duration;

use mainstem_access::Operation::ClusterAction;
use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::{FetchRequest, FetchResponse};
use mainstem_stdx::lock;
use tokio::time::Instant;

use crate::handlers::context::{RequestContext, Staged};
use crate::replica::fetch_sessions::{OpenSession, SessionError, Wanted, named};
use crate::replica::partition::Isolation;
use crate::runtime::clock::random_bytes;
use crate::runtime::wakeups::FetchWait;
pub(super) use delivery::Delivery;
use read::{Found, available, failed, read_all};
pub(super) use read::{is_missing, read_batches, turn};
use response::{build, failure, push};
use source::{Reader, Source};

/// Memory for one partition of the response, besides its records.
const ENTRY_BYTES: usize = 512;

/// What is needed to build the response.
struct Plan {
    cx: RequestContext,
    wanted: Vec<Wanted>,
    session: Option<OpenSession>,
    min_bytes: usize,
    max_bytes: i32,
    reader: Reader,
}

pub(crate) async fn handle(cx: RequestContext, request: FetchRequest) -> Staged<FetchResponse> {
    let is_replica = request.replica_id >= 0 || request.replica_state.replica_id >= 0;
    let may_replicate = cx.access.to(ClusterAction);
    if is_replica && cx.listener.is_cluster() {
        return Box::pin(replica::handle(cx, request)).await;
    }
    if is_replica {
        return Staged::Ready(match may_replicate.cluster() {
            Ok(()) => failure(ErrorCode::NotLeaderOrFollower),
            Err(_) => denied(&cx, &request),
        });
    }
    let [a, b, c, d, ..] = random_bytes();
    let (wanted, session) = match cx.node.fetch_sessions.open(
        &cx.caller.principal,
        cx.version,
        &request,
        i32::from_be_bytes([a, b, c, d]),
    ) {
        Ok(opened) => opened.into_parts(),
        Err(SessionError(code)) => return Staged::Ready(failure(code)),
    };
    // A parked request doesn't use this memory, so it isn't charged. But a request that would exceed the budget isn't started.
    if !cx.budget.allows(wanted.len().saturating_mul(ENTRY_BYTES)) {
        return Staged::Ready(FetchResponse::default());
    }
    let bound = cx.node.config.properties.number("fetch.max.bytes");
    let max_bytes = i32::try_from(bound).map_or(request.max_bytes, |b| b.min(request.max_bytes));
    let quota = cx.usage.as_ref().and_then(|usage| usage.fetch_bytes_max());
    let max_bytes = max_bytes.min(quota.unwrap_or(i32::MAX));
    let plan = Plan {
        reader: Reader::of(&cx, &request),
        cx,
        wanted,
        session,
        // Don't wait for more than may be returned.
        min_bytes: usize::try_from(request.min_bytes.min(max_bytes)).unwrap_or(0),
        max_bytes,
    };
    let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    // If little is wanted, read at once. Otherwise only count until there is enough.
    let reads_now = plan.min_bytes <= 1 || wait.is_zero() || plan.wanted.is_empty();
    let others_missing = plan.wanted.len().saturating_sub(1);
    if reads_now || plan.has_enough(plan.min_bytes, others_missing).await {
        let read = read_all(&plan.cx, &plan.wanted, &plan.reader, plan.max_bytes).await;
        let all_missing = read.missing == plan.wanted.len();
        if read.bytes >= plan.min_bytes
            || (read.is_tiered && read.bytes > 0)
            || read.failed
            || wait.is_zero()
            || all_missing
        {
            return Staged::Ready(plan.respond(read.found));
        }
    }
    Staged::pending(plan.wait(wait))
}

/// The response to a client that claims to be a replica.
fn denied(cx: &RequestContext, request: &FetchRequest) -> FetchResponse {
    let mut response = FetchResponse::default();
    let wanted = named(cx.version, request);
    if cx.budget.allows(wanted.len().saturating_mul(ENTRY_BYTES)) {
        for wanted in &wanted {
            let found = failed(wanted, ErrorCode::TopicAuthorizationFailed);
            push(&mut response, found.topic, found.data);
        }
    }
    response
}

impl Plan {
    /// Waits for more records, then builds the response.
    async fn wait(self, wait: Duration) -> FetchResponse {
        let deadline = Instant::now() + wait;
        // Register before checking, so that nothing is missed in between.
        let waiting = Waiting::begin(&self.cx, &self.wanted, &self.reader);
        let mut enough = Some(self.min_bytes);
        loop {
            let is_over = Instant::now() >= deadline;
            let is_due = match enough {
                Some(enough) if !is_over => self.has_enough(enough, waiting.missing).await,
                _ => true,
            };
            if is_due {
                let read = read_all(&self.cx, &self.wanted, &self.reader, self.max_bytes).await;
                let fails = read.failed || read.missing > waiting.missing;
                // A chunk of the tier doesn't grow, so waiting for more bytes would be in vain. It may also have left the cache since the count.
                let must_do = is_over
                    || match read.is_tiered {
                        true => read.bytes > 0,
                        false => read.short || enough.is_none(),
                    };
                if read.bytes >= self.min_bytes || fails || must_do {
                    return self.respond(read.found);
                }
                // The count was off by an index interval, or the batches don't fit as a whole. Next time, return what there is.
                enough = None;
            }
            let _ = tokio::time::timeout_at(deadline, waiting.fetch.moved()).await;
        }
    }

    /// Whether about `bytes` can be read. Also true if the response must be sent at once, because a partition can't be read or more than `missing` of
    /// them don't exist.
    async fn has_enough(&self, bytes: usize, missing: usize) -> bool {
        let counted = available(&self.cx, &self.wanted, &self.reader, bytes).await;
        counted.is_none_or(|counted| counted.bytes >= bytes || counted.missing > missing)
    }

    /// The empty response for a client over its quota. An existing session stays as it is, and a new one doesn't begin.
    fn throttled(&self) -> FetchResponse {
        let mut response = FetchResponse::default();
        if let Some((session, incremental)) = &self.session {
            let id = lock(session).id();
            match incremental {
                true => response.session_id = id,
                false => self
                    .cx
                    .node
                    .fetch_sessions
                    .close(&self.cx.caller.principal, id),
            }
        }
        response
    }

    /// Builds the response. An incremental session leaves out what didn't change.
    fn respond(&self, mut found: Vec<Found>) -> FetchResponse {
        if let Some(usage) = &self.cx.usage {
            let records = found.iter().filter_map(|found| found.data.records.as_ref());
            if !usage.admit_fetch(records.map(|records| records.len()).sum()) {
                return self.throttled();
            }
        }
        for found in &mut found {
            if let Some(delivery) = &mut found.delivery {
                delivery.continue_from(&self.cx.tails);
                delivery.count(&self.cx);
            }
            if self.reader.isolation == Isolation::Committed {
                found.data.aborted_transactions.get_or_insert_default();
            }
        }
        build(&self.cx, self.session.as_ref(), found)
    }
}

/// Registers a fetch with its partitions until this is dropped, which also happens if the connection is lost.
struct Waiting {
    fetch: Arc<FetchWait>,
    partitions: Vec<Source>,
    /// Partitions that didn't exist.
    missing: usize,
}

impl Waiting {
    fn begin(cx: &RequestContext, wanted: &[Wanted], reader: &Reader) -> Self {
        let fetch = Arc::new(FetchWait::new(cx.core));
        let found = wanted
            .iter()
            .filter_map(|wanted| reader.find(cx, wanted).ok());
        let partitions: Vec<_> = found.inspect(|partition| partition.join(&fetch)).collect();
        Self {
            fetch,
            missing: wanted.len() - partitions.len(),
            partitions,
        }
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        for partition in &self.partitions {
            partition.leave(&self.fetch);
        }
    }
}
