//! How a sink repeats an unfinished commit with the same records. See [`crate::sink::extent`].

use std::collections::BTreeMap;

use mainstem_client::cut::OffsetRanges;

use super::Copying;
use crate::clock::progress::InputPosition;
use crate::job::JobError;
use crate::limits::{IDLE_WAIT, REPEAT_BYTES};
use crate::log::JobLog;
use crate::sink::JobSink;
use crate::sink::book::OffsetStore;
use crate::sink::extent::{CommitRange, bring_forward};
use crate::task::intake::size;

impl<B: OffsetStore, S: JobSink<B::Cause>> Copying<'_, S, B> {
    /// Repeats the commit that the previous start didn't finish.
    pub(super) async fn repeat_commit(&mut self, log: &mut impl JobLog) -> Result<(), B::Error> {
        let mut ends = BTreeMap::new();
        for (place, stored) in self.stored.iter().filter(|_| self.sink.repeats_commits()) {
            let log_end = self.book.inputs().topics()[&place.0].partitions[&place.1].end;
            let extent = self
                .book
                .extent(place)
                .filter(|it| it.from == *stored && it.next <= log_end);
            ends.extend(extent.map(|it| (place.clone(), it.next)));
        }
        if ends.is_empty() {
            return Ok(());
        }
        let (mut records, mut bytes) = (Vec::new(), 0);
        while ends
            .iter()
            .any(|(place, end)| log.positions().get(place) < Some(end))
        {
            if bytes > REPEAT_BYTES {
                tracing::warn!(
                    job = self.name,
                    "the unfinished commit isn't within {REPEAT_BYTES} bytes, so its records form new batches"
                );
                break;
            }
            self.status.resumed().await;
            let more = log.poll(IDLE_WAIT).await.map_err(JobError::from)?;
            if self.status.is_stopped() {
                return Ok(());
            }
            bytes += more.iter().map(size).sum::<usize>();
            records.extend(more);
        }
        let repeated = bring_forward(&mut records, &ends);
        self.add(log, &records, repeated).await
    }

    pub(super) fn note_extents(&mut self, positions: &[InputPosition], now_ms: i64) {
        let repeated = positions.iter().find_map(|it| {
            let place = (it.topic.clone(), it.partition);
            let extent = self.book.extent(&place)?;
            extent
                .stamp
                .filter(|_| (extent.from, extent.next) == (self.stored[&place], it.next))
        });
        let stamp = repeated.unwrap_or(now_ms);
        self.sink.stamp_commit(stamp);
        for position in positions {
            let place = (position.topic.clone(), position.partition);
            let (from, next) = (self.stored[&place], position.next);
            if from < next {
                self.book.set_extent(
                    &place,
                    CommitRange {
                        from,
                        next,
                        stamp: Some(stamp),
                        taken_before: OffsetRanges::default(),
                        taken_after: OffsetRanges::default(),
                    },
                );
                // The next proof stores the extents.
                self.proved_at = None;
            }
        }
    }
}
