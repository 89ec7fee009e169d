//! The records that a scan reads after the ends of its topic: the committed ones beyond its cut, and then the writes of its own transaction.

use std::sync::Arc;
use std::time::Duration;

use datafusion::common::Result;
use mainstem_client::cut::PartitionRanges;
use mainstem_client::{ClientError, Consumer, ConsumerOptions, Record, RecordList, StartOffset};
use mainstem_dialect::limits::{BATCH_ROWS, SLICE_BYTES};
use mainstem_views::broken::RecordPlace;
use mainstem_views::decode::RowDecoder;
use mainstem_views::latest::record_bytes;

use super::Running;
use crate::reader::failed;

/// What an open transaction has written to one topic.
#[derive(Debug, Default)]
pub struct UncommittedWrites {
    /// The records of each statement, oldest first.
    pub statements: Vec<Arc<[Record]>>,
    /// True if it has truncated a SOURCE. The scan then reads only `statements`.
    pub hides_topic: bool,
}

pub(super) struct LaterRecords<'a> {
    running: &'a Running,
    /// It reads past open transactions. It has only the partitions with records left.
    beyond: Option<(Consumer, &'a PartitionRanges)>,
    statements: std::slice::Iter<'a, Arc<[Record]>>,
}

impl<'a> LaterRecords<'a> {
    pub(super) async fn new(running: &'a Running) -> Result<Self> {
        let (own, mut beyond) = (running.uncommitted(), None);
        let cut = running.cut().filter(|it| it.has_beyond());
        if let Some(cut) = cut.filter(|_| own.is_none_or(|it| !it.hides_topic)) {
            let options = ConsumerOptions {
                reset: Some(StartOffset::Earliest),
                ..ConsumerOptions::default()
            };
            let mut consumer = Consumer::new(&running.connect().await?, options);
            for ((topic, partition), ranges) in &cut.beyond {
                consumer.seek(topic, *partition, ranges.span().unwrap_or_default().start);
            }
            beyond = Some((consumer, &cut.beyond));
        }
        Ok(Self {
            running,
            beyond,
            statements: own.map_or(&[][..], |it| &it.statements).iter(),
        })
    }

    /// The next records, after the decoder has got their schemas.
    pub(super) async fn next(&mut self, decoder: &mut RowDecoder) -> Result<Option<Arc<[Record]>>> {
        let records = match &mut self.beyond {
            Some((consumer, ranges)) if !consumer.positions().is_empty() => {
                let records = poll(consumer, ranges).await.map_err(failed)?;
                self.running.reading.scanned.add(&records);
                Arc::from(records)
            }
            _ => match self.statements.next() {
                Some(records) => records.clone(),
                None => return Ok(None),
            },
        };
        let prepared = decoder
            .prepare(&self.running.reading.registry, &records)
            .await;
        prepared.map(|()| Some(records)).map_err(failed)
    }

    /// Sends the rows of a SOURCE.
    pub(super) async fn send(mut self) -> Result<()> {
        if self.beyond.is_none() && self.statements.len() == 0 {
            return Ok(());
        }
        let running = self.running;
        let (mut decoder, mut bytes) = (running.decoder(&running.used()), 0);
        while let Some(records) = self.next(&mut decoder).await? {
            for record in records.iter() {
                if let Err(cause) = decoder.push(record) {
                    (running.reading.broken).note(running.topic(), cause, RecordPlace::of(record));
                }
                bytes += record_bytes(record);
                if decoder.rows() >= BATCH_ROWS || bytes >= SLICE_BYTES {
                    bytes = 0;
                    if !send_rows(running, &mut decoder).await? {
                        return Ok(());
                    }
                }
            }
        }
        send_rows(running, &mut decoder).await.map(drop)
    }
}

async fn send_rows(running: &Running, decoder: &mut RowDecoder) -> Result<bool> {
    let rows = decoder.finish()?.rows;
    let batch = running.batch(rows.num_rows(), &|at| rows.column(at).clone())?;
    Ok(running.send(batch).await)
}

/// The next records in these ranges. It drops the partitions that are done.
async fn poll(consumer: &mut Consumer, all: &PartitionRanges) -> Result<Vec<Record>, ClientError> {
    let mut records = RecordList::default();
    for run in consumer.poll_list(Duration::from_secs(1)).await?.runs() {
        all[run.place()]
            .iter()
            .for_each(|it| records.push_offsets(run, it));
    }
    for (place, ranges) in all {
        if consumer.positions().get(place) >= Some(&ranges.span().unwrap_or_default().end) {
            consumer.unassign(&place.0, place.1);
        }
    }
    Ok(records.to_vec())
}
