//! Counts what a response delivers. A fetch may read several times before it responds, so reads aren't counted.

use std::ops::Range;
use std::sync::Arc;

use mainstem_stdx::lock;

use crate::handlers::context::RequestContext;
use crate::handlers::context::Tails;
use crate::limits::TAILS_MAX;
use crate::observe::metrics::{Volume, is_observer};
use crate::replica::partition::{FetchedBatches, Isolation, Partition};
use crate::runtime::clock::age_of;

/// What a response has of one partition.
#[derive(Debug)]
pub(crate) struct Delivery {
    partition: Arc<Partition>,
    volume: Volume,
    offsets: Range<i64>,
    reaches_end: bool,
    /// The timestamp of the first record, if the consumer follows the end of the log. The age of replayed records is lag, not latency.
    written_ms: Option<i64>,
}

impl Delivery {
    pub(crate) fn new(
        partition: Arc<Partition>,
        from: i64,
        isolation: Isolation,
        fetched: &FetchedBatches,
    ) -> Self {
        let offsets = &fetched.offsets;
        let reaches_end = fetched.next_offset >= isolation.end(offsets);
        let follows = from > offsets.log_start && reaches_end;
        Self {
            partition,
            volume: Volume::new(from..fetched.next_offset, fetched.records.len()),
            offsets: from..fetched.next_offset,
            reaches_end,
            written_ms: fetched.written_ms.filter(|_| follows),
        }
    }

    /// The last fetch of a replay reaches the end too. So a consumer follows the log only if its previous fetch also did, and this one continues there.
    pub(crate) fn continue_from(&mut self, tails: &Tails) {
        if self.offsets.is_empty() {
            return;
        }
        let place = (self.partition.topic_id, self.partition.index);
        let mut tails = lock(tails);
        if tails.len() > TAILS_MAX {
            tails.clear();
        }
        let previous = match self.reaches_end {
            true => tails.insert(place, self.offsets.end),
            false => tails.remove(&place),
        };
        if previous != Some(self.offsets.start) {
            self.written_ms = None;
        }
    }

    pub(crate) fn count(&self, cx: &RequestContext) {
        if is_observer(cx.client_id()) {
            return;
        }
        self.partition.fetched.count(self.volume);
        if self.volume.bytes > 0 {
            cx.counters()
                .fetched(cx.client_id(), &self.partition.topic, self.volume);
        }
        if let Some(age) = self.written_ms.and_then(age_of) {
            cx.counters().end_to_end.record(age);
        }
    }
}
