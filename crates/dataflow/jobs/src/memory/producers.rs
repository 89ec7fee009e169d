//! Transactional producers of the log in memory, and the requests that a cut makes of it. Others run between any two of those.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use mainstem_client::NewRecord;
use mainstem_client::cut::{MarkerKind, TailSource, TransactionalBatch};
use mainstem_protocol::Str;

use super::alarm::pass;
use super::client::CALL;
use super::{Marker, MemoryLog};
use crate::clock::ms;
use crate::log::{PartitionOffsets, TopicPartition};

impl MemoryLog {
    /// Adds a record to the open transaction of a producer.
    pub fn send(&self, producer: i64, record: &NewRecord<'_>) {
        let mut contents = self.contents();
        // A transaction begins only once the previous one is complete.
        contents.write_markers(|it| {
            it.producer
                .is_some_and(|it| it.0 == producer && it.1.is_some())
        });
        let place = contents.place(record).expect("the topic exists");
        let partition = contents.partition(&place).expect("it was just found");
        let (first, open) = (partition.end(), Some((producer, None)));
        partition.note_transactional(producer, None);
        if !(contents.markers.iter()).any(|it| it.producer == open && it.place == place) {
            contents.markers.push(Marker {
                id: Str::from(format!("producer {producer}")),
                place: place.clone(),
                first,
                due: i64::MAX,
                producer: open,
            });
        }
        contents.append(place, record, true);
    }

    /// A request takes time, and others run meanwhile.
    async fn request(&self) {
        self.advance(CALL);
        pass().await;
    }

    /// Ends the open transaction of a producer. `delay` gives the time until each of its markers is written.
    pub fn end_transaction(
        &self,
        producer: i64,
        commits: bool,
        mut delay: impl FnMut() -> Duration,
    ) {
        let mut contents = self.contents();
        let (kind, elapsed) = match commits {
            true => (MarkerKind::Commit(contents.now), contents.elapsed),
            false => (MarkerKind::Abort, contents.elapsed),
        };
        for marker in
            (contents.markers.iter_mut()).filter(|it| it.producer == Some((producer, None)))
        {
            (marker.producer, marker.due) = (Some((producer, Some(kind))), elapsed + ms(delay()));
        }
        contents.advance(Duration::ZERO);
    }
}

impl TailSource for MemoryLog {
    type Error = Infallible;

    async fn log_ends(
        &mut self,
        places: &[TopicPartition],
    ) -> Result<PartitionOffsets, Infallible> {
        let mut ends = PartitionOffsets::new();
        for place in places {
            self.request().await;
            ends.extend(
                self.contents()
                    .partition(place)
                    .map(|it| (place.clone(), it.end())),
            );
        }
        Ok(ends)
    }

    async fn read_tail(
        &mut self,
        place: &TopicPartition,
        offset: i64,
    ) -> Result<(Vec<TransactionalBatch>, i64), Infallible> {
        self.request().await;
        let mut contents = self.contents();
        let found = contents.partition(place).filter(|it| offset < it.end());
        Ok(found.map_or((Vec::new(), offset + 1), |it| {
            (it.transactional(offset..it.end()).to_vec(), it.end())
        }))
    }

    async fn committing(&mut self, producers: &BTreeSet<i64>) -> Result<BTreeSet<i64>, Infallible> {
        self.request().await;
        let contents = self.contents();
        let unmarked = contents.markers.iter().filter_map(|it| it.producer);
        let committed = unmarked.filter(|it| matches!(it.1, Some(MarkerKind::Commit(_))));
        Ok(committed
            .map(|it| it.0)
            .filter(|it| producers.contains(it))
            .collect())
    }

    async fn pause(&mut self, time: Duration) {
        self.wait(time, false).await;
    }
}
