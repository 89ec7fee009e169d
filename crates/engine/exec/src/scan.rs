//! Reads a topic as a finite table: the records that it had when the query began. See `docs/adr/0067-queries-read-what-they-need.md`.
//!
//! A [`Scan`] is a part of a plan, which many queries can share. The user and the moment come with each query's [`SharedScanState`].
//!
//! Invariant: the plan keeps its filters, sorts and limits. So a scan may return more rows than were asked for, but never fewer.

mod blocks;
mod bounds;
mod cache;
mod later;
mod source;
mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::PhysicalExpr;
use datafusion::physical_plan::stream::RecordBatchReceiverStreamBuilder;
use datafusion::physical_plan::streaming::PartitionStream;
use mainstem_access::Permissions;
use mainstem_client::{Cluster, ClusterOptions};
use mainstem_registry::Registry;
use mainstem_rows::schema::TopicSchema;
use mainstem_views::broken::Broken;
use mainstem_views::decode::RowDecoder;
use tokio::sync::mpsc::Sender;

use crate::index::IndexKey;
use crate::limits::BATCHES_AHEAD;
use crate::reader::failed;
use crate::scanned::Scanned;
use crate::shared::QueryConnection;
use crate::snapshot::{QuerySnapshot, TopicEnd};
use crate::topics;
pub use bounds::Bounds;
use later::LaterRecords;
pub use later::UncommittedWrites;

/// What a plan needs of a source, table or view.
#[derive(Clone, Debug)]
pub struct Scan {
    pub name: String,
    pub schema: Arc<TopicSchema>,
    /// The columns of its batches, and their places in [`TopicSchema::arrow`], or among the columns of a TABLE's versions.
    pub output: SchemaRef,
    pub columns: Vec<usize>,
    /// True for all versions of a TABLE's rows.
    pub has_versions: bool,
    /// True if an index may stand in for it.
    pub is_indexed: bool,
    /// If set, the query needs only the rows with these primary keys.
    pub keys: Option<BTreeSet<IndexKey>>,
    /// The query needs only the rows of a source that are within these.
    pub bounds: Bounds,
    pub edge: Option<ScanEdge>,
    /// True if the query may end before the scan does.
    pub is_limited: bool,
}

/// The query needs only so many rows at one end of each partition. Example: `ORDER BY _offset DESC LIMIT 10`.
#[derive(Clone, Debug)]
pub struct ScanEdge {
    pub order: ScanOrder,
    pub rows: usize,
    /// Only the rows that pass it count.
    pub filter: Option<Arc<dyn PhysicalExpr>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScanOrder {
    LowestOffsets,
    HighestOffsets,
    LatestTimes,
}

/// What the scans of one query share. It is an extension of their task's configuration.
#[derive(Debug)]
pub struct SharedScanState {
    /// The process's own login.
    pub cluster: ClusterOptions,
    pub rights: Permissions,
    pub connection: QueryConnection,
    /// Whether this process keeps decoded columns.
    pub has_cache: bool,
    /// True to spell `_key` as an older view does. See [`RowDecoder::has_raw_keys`].
    pub has_raw_keys: bool,
    /// The id that each topic had when the catalog described it, if the session knows that.
    pub topic_ids: BTreeMap<String, String>,
    /// A topic without a cut ends where it does when its scan begins.
    pub snapshot: QuerySnapshot,
    /// By topic.
    pub uncommitted: BTreeMap<String, UncommittedWrites>,
    /// Has the rights of the caller, because whoever writes a record chooses its schema id.
    pub registry: Registry,
    pub broken: Arc<Broken>,
    pub scanned: Arc<Scanned>,
}

pub type ScanBatches = Sender<Result<RecordBatch>>;

/// A scan while it runs.
struct Running {
    scan: Scan,
    reading: Arc<SharedScanState>,
    batches: ScanBatches,
}

impl Scan {
    /// True if it returns one row for each primary key.
    pub fn has_latest_rows(&self) -> bool {
        self.schema.is_table() && !self.has_versions
    }
}

impl PartitionStream for Scan {
    fn schema(&self) -> &SchemaRef {
        &self.output
    }

    fn execute(&self, task: Arc<TaskContext>) -> SendableRecordBatchStream {
        let mut stream = RecordBatchReceiverStreamBuilder::new(self.output.clone(), BATCHES_AHEAD);
        let reading = task.session_config().get_extension();
        let running = Running {
            scan: self.clone(),
            reading: reading.expect("a query with scans has a reading"),
            batches: stream.tx(),
        };
        stream.spawn(async move {
            if running.scan.schema.is_table() {
                return table::read(&running, &task).await;
            }
            if running.uncommitted().is_none_or(|it| !it.hides_topic) {
                source::read(&running).await?;
            }
            LaterRecords::new(&running).await?.send().await
        });
        stream.build()
    }
}

impl Running {
    fn topic(&self) -> &str {
        &self.scan.schema.topic
    }

    fn cut(&self) -> Option<&TopicEnd> {
        self.reading.snapshot.cut(self.topic())
    }

    fn uncommitted(&self) -> Option<&UncommittedWrites> {
        self.reading.uncommitted.get(self.topic())
    }

    /// Both kinds of connections act as the caller, so the cluster checks every request.
    fn options(&self) -> ClusterOptions {
        self.reading.cluster.with_rights(&self.reading.rights)
    }

    async fn cluster(&self) -> Result<&Cluster> {
        self.reading.connection.get(self.options()).await
    }

    /// For fetches. Its sockets belong to the query's own thread, which has a low priority.
    async fn connect(&self) -> Result<Cluster> {
        Cluster::connect(self.options()).await.map_err(failed)
    }

    /// Fails if the catalog has described another topic than the one with this id.
    fn check_id(&self, found: &str) -> Result<()> {
        match self.reading.topic_ids.get(self.topic()) {
            Some(id) if id != found => Err(failed(topics::replaced(self.topic()))),
            _ => Ok(()),
        }
    }

    /// The columns that any scan of this name uses. All scans must agree on which records are broken.
    fn used(&self) -> Vec<usize> {
        let mut used = self
            .reading
            .broken
            .used(&self.scan.name)
            .unwrap_or_default();
        used.extend(&self.scan.columns);
        used
    }

    fn decoder(&self, used: &[usize]) -> RowDecoder {
        let mut decoder = RowDecoder::new(TopicSchema::clone(&self.scan.schema)).reading(used);
        decoder.has_raw_keys = self.reading.has_raw_keys;
        decoder
    }

    /// `records` ranks this scan among those of its name.
    fn note_doubts(&self, decoder: &RowDecoder, records: u64, is_from_start: bool) {
        let (broken, name) = (&self.reading.broken, &self.scan.name);
        let doubts = decoder.doubts(&broken.used(name).unwrap_or_default(), is_from_start);
        broken.set_doubts(name, records, doubts);
    }

    /// `column` gets each of [`Scan::columns`].
    fn batch(&self, rows: usize, column: &dyn Fn(usize) -> ArrayRef) -> Result<RecordBatch> {
        let columns = self.scan.columns.iter().map(|at| column(*at)).collect();
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        let output = self.scan.output.clone();
        Ok(RecordBatch::try_new_with_options(
            output, columns, &options,
        )?)
    }

    /// Returns false if the query has already ended, for example because of `LIMIT 1`.
    async fn send(&self, batch: RecordBatch) -> bool {
        self.batches.send(Ok(batch)).await.is_ok()
    }
}
