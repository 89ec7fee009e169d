//! The writes of a query's own transaction. A scan reads them after the records of the topic.

use std::sync::Arc;

use datafusion::common::Result;
use mainstem_client::Record;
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

impl UncommittedWrites {
    /// The records, after the decoder has got their schemas.
    pub(super) async fn records(
        &self,
        running: &Running,
        decoder: &mut RowDecoder,
    ) -> Result<Vec<&Record>> {
        for records in &self.statements {
            let prepared = decoder.prepare(&running.reading.registry, records).await;
            prepared.map_err(failed)?;
        }
        Ok(self.statements.iter().flat_map(|it| it.iter()).collect())
    }

    /// Sends the rows of a SOURCE.
    pub(super) async fn send(&self, running: &Running) -> Result<()> {
        let (mut decoder, mut bytes) = (running.decoder(&running.used()), 0);
        let records = self.records(running, &mut decoder).await?;
        for (record, count) in records.iter().zip(1..) {
            if let Err(cause) = decoder.push(record) {
                (running.reading.broken).note(running.topic(), cause, RecordPlace::of(record));
            }
            bytes += record_bytes(record);
            if decoder.rows() >= BATCH_ROWS || bytes >= SLICE_BYTES || count == records.len() {
                bytes = 0;
                let rows = decoder.finish()?.rows;
                let batch = running.batch(rows.num_rows(), &|at| rows.column(at).clone())?;
                if !running.send(batch).await {
                    break;
                }
            }
        }
        Ok(())
    }
}
