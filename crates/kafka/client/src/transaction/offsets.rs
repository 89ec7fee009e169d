//! The offsets that the records of an open transaction have got.

use std::collections::BTreeMap;

use mainstem_protocol::Str;

use super::TransactionalWriter;

impl TransactionalWriter {
    /// Sends what [`Self::append_all`] has added, and returns the offset after the last record in each partition.
    ///
    /// A partition is left out if its broker hasn't reported the offset. `None` if a record wasn't stored: then `commit` reports why.
    pub async fn flush(&mut self) -> Option<BTreeMap<(Str, i32), i64>> {
        self.producer.settled().await;
        let mut ends = BTreeMap::new();
        for (place, (first, count)) in std::mem::take(&mut self.last_runs) {
            let first = first.await.ok()?.offset;
            ends.extend(first.map(|first| (place, first.saturating_add_unsigned(count))));
        }
        self.producer.failure().is_none().then_some(ends)
    }
}
