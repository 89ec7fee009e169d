//! The result of a query, and the thread that computes it.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::{Result, exec_err};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchReceiverStreamBuilder;
use mainstem_dialect::memory;
use mainstem_jobs::background;
use mainstem_views::broken::Broken;

use crate::limits::BATCHES_AHEAD;
use crate::scan::ScanBatches;
use crate::scanned::Scanned;

/// The result of a query, batch by batch.
pub struct Rows {
    pub batches: SendableRecordBatchStream,
    /// Records that the query couldn't use. Complete after the last batch.
    pub broken: Arc<Broken>,
    pub scanned: Arc<Scanned>,
    /// Why the rows may be old.
    pub warnings: Vec<String>,
    /// True for `EMIT CHANGES`. The reader should pass on each batch at once, and then [`Self::new_warnings`].
    pub is_endless: bool,
    /// The doubts that [`Self::new_warnings`] has returned.
    pub told: usize,
    /// True if a query has read all of its views at commit points, and doesn't warn about those.
    pub has_snapshot: bool,
}

impl Rows {
    pub fn new(batches: SendableRecordBatchStream, broken: Arc<Broken>) -> Self {
        Self {
            batches,
            broken,
            scanned: Arc::default(),
            warnings: Vec::new(),
            is_endless: false,
            told: 0,
            has_snapshot: false,
        }
    }

    /// The warnings of an endless query since the last call. Other queries have none before their end.
    pub fn new_warnings(&mut self) -> Vec<String> {
        if !self.is_endless {
            return Vec::new();
        }
        let doubts = self.broken.doubts().split_off(self.told);
        self.told += doubts.len();
        [std::mem::take(&mut self.warnings), doubts].concat()
    }

    /// Why the rows may be wrong or old. Complete after the last batch.
    pub fn all_warnings(&self) -> Vec<String> {
        let untold = self.broken.doubts().split_off(self.told);
        [untold, self.warnings.clone()].concat()
    }
}

/// What a query keeps until its thread has ended. A cancelled query ends only when its current function returns.
pub type Lease = Arc<dyn Send + Sync>;

/// Runs a query on its own thread, so that the caller can stop waiting at any time. The query ends when its result is dropped.
pub fn on_own_thread(
    schema: SchemaRef,
    lease: Lease,
    work: impl AsyncFnOnce(&ScanBatches) -> Result<()> + Send + 'static,
) -> Result<SendableRecordBatchStream> {
    let batches = RecordBatchReceiverStreamBuilder::new(schema, BATCHES_AHEAD);
    let sender = batches.tx();
    background::spawn_low("query", move || {
        // A strong sender would keep the result open.
        let result = sender.downgrade();
        memory::cancel_when(move || result.upgrade().is_none_or(|sender| sender.is_closed()));
        let run = AssertUnwindSafe(|| {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            runtime.enable_all().build()?.block_on(async {
                tokio::select! {
                    ended = work(&sender) => ended,
                    () = sender.closed() => Ok(()),
                }
            })
        });
        // Without this error, a partial result would look complete.
        let ended =
            std::panic::catch_unwind(run).unwrap_or_else(|_| exec_err!("the query panicked"));
        if let Err(error) = ended {
            let _ = sender.blocking_send(Err(error));
        }
        drop(lease);
    })?;
    Ok(batches.build())
}
