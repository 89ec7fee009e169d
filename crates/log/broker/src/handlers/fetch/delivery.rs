//! Counts what a response delivers. A fetch may read several times before it responds, so reads aren't counted.

use std::sync::Arc;

use crate::handlers::context::RequestContext;
use crate::observe::metrics::{Volume, is_observer};
use crate::replica::partition::{FetchedBatches, Isolation, Partition};
use crate::runtime::clock::age_of;

/// What a response has of one partition.
#[derive(Debug)]
pub(crate) struct Delivery {
    partition: Arc<Partition>,
    volume: Volume,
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
        let follows = from > offsets.log_start && fetched.next_offset >= isolation.end(offsets);
        Self {
            partition,
            volume: Volume::new(from..fetched.next_offset, fetched.records.len()),
            written_ms: fetched.written_ms.filter(|_| follows),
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
