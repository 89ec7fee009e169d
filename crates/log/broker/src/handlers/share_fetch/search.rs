//! Goes through the partitions of a share session until one has records, and parks in between.

use std::sync::Arc;

use mainstem_access::Operation::Read;
use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::ShareFetchRequest;
use tokio::time::{Instant, timeout_at};

use super::super::fetch::{is_missing, turn};
use super::super::share_acknowledge::find;
use super::Entries;
use super::acquire::{Taken, Taker};
use crate::groups::queues::{Closed, Queue, Session};
use crate::handlers::context::RequestContext;
use crate::replica::partition::PartitionId;
use crate::runtime::wakeups::FetchWait;
use crate::tasks::queue_task::{self, isolation_of, rules_of};

pub(super) struct Search {
    pub(super) entries: Entries,
    pub(super) taker: Taker,
    session: Arc<Session>,
    min_bytes: u64,
    sources: Vec<Source>,
    /// Set once the fetch has found nothing. It is parked with the queues of all sources.
    parked: Option<Arc<FetchWait>>,
}

struct Source {
    id: PartitionId,
    queue: Option<Arc<Queue>>,
    has_failed: bool,
}

/// What to do after a pass. The greatest result of any partition counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Next {
    Wait,
    Repeat,
    Respond,
}

impl Search {
    pub(super) fn new(
        cx: &RequestContext,
        request: &ShareFetchRequest,
        session: Arc<Session>,
        entries: Entries,
    ) -> Self {
        let min_bytes = request.min_bytes.min(request.max_bytes);
        Self {
            entries,
            taker: Taker::new(cx, request, &session),
            session,
            min_bytes: u64::try_from(min_bytes).unwrap_or(0),
            sources: Vec::new(),
            parked: None,
        }
    }

    pub(super) async fn run(
        &mut self,
        cx: &RequestContext,
        deadline: Instant,
    ) -> Result<(), ErrorCode> {
        let sources = self.session.next_turn().into_iter().map(|id| Source {
            id,
            queue: None,
            has_failed: false,
        });
        self.sources = sources.collect();
        while !self.sources.is_empty() && !self.taker.is_full() {
            // A parked request can outlive a permission.
            cx.access.to(Read).group(&self.session.member.group)?;
            let is_over = Instant::now() >= deadline;
            let next = self.pass(cx, is_over).await;
            match (next, &self.parked) {
                _ if is_over => break,
                (Next::Respond, _) => break,
                (Next::Repeat, _) => tokio::task::yield_now().await,
                (Next::Wait, Some(fetch)) => {
                    let _ = timeout_at(deadline, fetch.moved()).await;
                    let group = &self.session.member.group;
                    self.taker.rules = rules_of(&cx.node, group);
                    self.taker.isolation = isolation_of(&cx.node, group);
                }
                // Another pass follows, so that nothing is missed in between.
                (Next::Wait, None) => {
                    let fetch = Arc::new(FetchWait::new(cx.core));
                    self.queues().for_each(|queue| queue.park(&fetch));
                    self.parked = Some(fetch);
                }
            }
        }
        Ok(())
    }

    async fn pass(&mut self, cx: &RequestContext, is_over: bool) -> Next {
        let takes = is_over || self.has_enough();
        let mut next = Next::Wait;
        for at in 0..self.sources.len() {
            turn(at).await;
            if self.sources[at].has_failed {
                continue;
            }
            let visited = self.visit(cx, at, takes).await;
            next = next.max(visited.unwrap_or_else(|code| {
                self.fail(at, code);
                if is_missing(code) {
                    Next::Wait
                } else {
                    Next::Respond
                }
            }));
        }
        next
    }

    async fn visit(
        &mut self,
        cx: &RequestContext,
        at: usize,
        takes: bool,
    ) -> Result<Next, ErrorCode> {
        let (source, session) = (&mut self.sources[at], &self.session);
        let led = find(cx, source.id)?;
        if let Some(Closed::Failed(code)) = source.queue.as_ref().and_then(|it| it.closed()) {
            // The client would ask this node again without a pause.
            self.fail(at, code);
            return Ok(Next::Wait);
        }
        let start = |queue| queue_task::start(cx.node.clone(), queue, cx.core);
        let enter = || {
            cx.node
                .queues
                .enter(&session.member.group, led, session.owner, start)
        };
        let Some(queue) = session.queue_or(source.id, enter) else {
            return Ok(Next::Respond);
        };
        let previous = source.queue.replace(queue.clone());
        if let Some((fetch, previous)) = self.parked.as_ref().zip(previous)
            && !Arc::ptr_eq(&previous, &queue)
        {
            previous.unpark(fetch);
            queue.park(fetch);
        }
        let offsets = queue.led.offsets().map_err(|error| error.code())?;
        if !takes || self.taker.is_full() {
            return Ok(Next::Wait);
        }
        Ok(match self.taker.take(cx, &queue, &offsets).await? {
            Taken::Nothing => Next::Wait,
            Taken::Moved => Next::Repeat,
            Taken::Throttled => Next::Respond,
            Taken::Records(records, acquired) => {
                let entry = self.entries.entry(source.id).or_default();
                (entry.records, entry.acquired_records) = (Some(records), acquired);
                Next::Respond
            }
        })
    }

    fn fail(&mut self, at: usize, code: ErrorCode) {
        let source = &mut self.sources[at];
        source.has_failed = true;
        self.entries.entry(source.id).or_default().error_code = code.code();
    }

    fn has_enough(&self) -> bool {
        let available = self.queues().map(|queue| self.taker.available(queue));
        self.min_bytes <= 1 || available.fold(0, u64::saturating_add) >= self.min_bytes
    }

    fn queues(&self) -> impl Iterator<Item = &Arc<Queue>> {
        self.sources.iter().filter_map(|it| it.queue.as_ref())
    }
}

impl Drop for Search {
    fn drop(&mut self) {
        if let Some(fetch) = &self.parked {
            self.queues().for_each(|queue| queue.unpark(fetch));
        }
    }
}
