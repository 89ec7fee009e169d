//! Reads a topic as a finite table: the records that it had when the query began.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::streaming::StreamingTable;
use datafusion::common::{Result, resources_datafusion_err};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{DiskManager, SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::stream::RecordBatchReceiverStreamBuilder;
use datafusion::physical_plan::streaming::PartitionStream;
use mainstem_access::Rights;
use mainstem_client::{Cluster, ClusterOptions, Record};
use mainstem_dialect::limits::{BATCH_ROWS, SLICE_BYTES};
use mainstem_dialect::window::versions;
use mainstem_registry::Registry;
use mainstem_rows::schema::TopicSchema;
use mainstem_views::broken::{Broken, RecordPlace, Unreplaced};
use mainstem_views::decode::{Cause, Decoder};
use mainstem_views::latest::{Latest, record_bytes};
use tokio::sync::mpsc::Sender;

use crate::index::{Index, Key};
use crate::limits::{BATCHES_AHEAD, HISTORY_FACTOR, HISTORY_RECORDS_MIN};
use crate::reader::{Reader, failed};
use crate::scanned::Scanned;
use crate::snapshot::Cut;
use crate::topics;

/// Reads a topic for one statement.
#[derive(Clone, Debug)]
pub struct History {
    /// The process's own login.
    pub cluster: ClusterOptions,
    pub rights: Rights,
    /// If set, the query needs only these rows, and may take them from an index.
    pub keys: Option<BTreeSet<Key>>,
    /// Whether this process keeps indexes.
    pub has_indexes: bool,
    /// True to spell `_key` as an older view does. See [`Decoder::has_raw_keys`].
    pub has_raw_keys: bool,
    /// The id that the topic had when `schema` described it.
    pub topic_id: Option<String>,
    /// Where the query's snapshot ends. Without one, the scan ends where the topic does.
    pub cut: Option<Cut>,
    /// Has the rights of the caller, because whoever writes a record chooses its schema id.
    pub registry: Registry,
    /// The name of the source, table or view.
    pub name: String,
    pub schema: TopicSchema,
    /// The columns that the query can use: all, or only the declared ones.
    pub visible: SchemaRef,
    pub broken: Arc<Broken>,
    pub scanned: Arc<Scanned>,
}

pub type Batches = Sender<Result<RecordBatch>>;

impl History {
    /// Reads all versions of a TABLE.
    pub fn versions(&self) -> Result<StreamingTable> {
        let visible = versions::schema(&self.schema);
        StreamingTable::try_new(
            visible.clone(),
            vec![Arc::new(Self {
                visible,
                ..self.clone()
            })],
        )
    }
}

impl PartitionStream for History {
    fn schema(&self) -> &SchemaRef {
        &self.visible
    }

    fn execute(&self, task: Arc<TaskContext>) -> SendableRecordBatchStream {
        let mut stream = RecordBatchReceiverStreamBuilder::new(self.visible.clone(), BATCHES_AHEAD);
        let rows = Rows {
            name: self.name.clone(),
            schema: self.schema.clone(),
            visible: self.visible.clone(),
            broken: self.broken.clone(),
            scanned: self.scanned.clone(),
            registry: self.registry.clone(),
            has_raw_keys: self.has_raw_keys,
            reserved: MemoryConsumer::new("table").register(task.memory_pool()),
            disk: task.runtime_env().disk_manager.clone(),
            batches: stream.tx(),
        };
        let history = self.clone();
        stream.spawn(async move { rows.read(history).await });
        stream.build()
    }
}

/// Turns records into batches for the query.
struct Rows {
    name: String,
    schema: TopicSchema,
    visible: SchemaRef,
    broken: Arc<Broken>,
    scanned: Arc<Scanned>,
    registry: Registry,
    has_raw_keys: bool,
    /// For the rows of a TABLE.
    reserved: MemoryReservation,
    disk: Arc<DiskManager>,
    batches: Batches,
}

impl Rows {
    async fn read(self, history: History) -> Result<()> {
        // It acts as the caller, so the cluster checks every fetch.
        let cluster = Cluster::connect(history.cluster.with_rights(&history.rights));
        let cluster = cluster.await.map_err(failed)?;
        let (user, topic) = ((&history.cluster, &history.rights), &self.schema.topic);
        let check_id = async || match &history.topic_id {
            Some(id) => topics::check_id(&cluster, topic, id).await.map_err(failed),
            None => Ok(()),
        };
        if let Some(cut) = &history.cut
            && let Some(index) = self.index(&history, &cluster, cut).await?
            && let Some(rows) = index.copy(history.keys.as_ref(), cut, &self.reserved)
        {
            check_id().await?;
            self.broken.adopt(&index.broken);
            for batch in rows.batches() {
                let batch = RecordBatch::try_new(self.visible.clone(), batch?)?;
                if !self.send(&batch).await? {
                    break;
                }
            }
            return Ok(());
        }
        let reader = Reader::begin(cluster.clone(), &[topic]).await;
        let mut reader = reader.map_err(failed)?;
        check_id().await?;
        if let Some(cut) = &history.cut {
            reader.aim_at(cut).await.map_err(failed)?;
        }
        if !self.schema.is_table() || versions::is_schema(&self.visible) {
            return self.read_source(reader).await;
        }
        let (latest, is_mostly_history) = self.read_table(&mut reader).await?;
        if let Some(cut) = &history.cut {
            if cut.is_point() && reader.may_lack_versions(cut).await.map_err(failed)? {
                self.warn(format!(
                    "{} may lack rows or have old ones, because compaction has overtaken the query; run it again",
                    self.name
                ));
            }
            if is_mostly_history && history.has_indexes {
                let prepared = Index::prepare(&cluster, (&self.schema, cut), user);
                prepared.await.map_err(failed)?;
            }
        }
        drop(reader);
        for part in latest.into_parts(|bytes| self.reserve(bytes))? {
            for batch in part? {
                if !self.send(&batch).await? {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// The index that can stand in for a scan. Only a look-up builds one.
    async fn index(
        &self,
        history: &History,
        cluster: &Cluster,
        cut: &Cut,
    ) -> Result<Option<Arc<Index>>> {
        let table = (&self.schema, cut);
        if !history.has_indexes {
            return Ok(None);
        }
        if history.keys.is_none() {
            let existing = Index::existing(cluster, table, &history.rights);
            return existing.await.map_err(failed);
        }
        let index = Index::current(cluster, table, (&history.cluster, &history.rights));
        let index = index.await.map_err(failed)?;
        let name = &self.name;
        let warn = |cause| self.warn(format!("the look-up reads all of {name}, because {cause}"));
        Ok(index.map_err(warn).ok())
    }

    fn warn(&self, warning: String) {
        self.broken.set_doubts(&warning.clone(), 0, vec![warning]);
    }

    fn configure(&self, decoder: &mut Decoder) {
        decoder.has_raw_keys = self.has_raw_keys;
        if let Some(used) = self.broken.used(&self.name) {
            decoder.set_used(&used);
        }
    }

    async fn read_source(&self, mut reader: Reader) -> Result<()> {
        let (mut decoder, mut bytes, mut read) = (Decoder::new(self.schema.clone()), 0, 0);
        self.configure(&mut decoder);
        while !reader.has_caught_up() {
            let records = reader.poll().await.map_err(failed)?;
            self.scanned.add(&records);
            decoder
                .prepare(&self.registry, &records)
                .await
                .map_err(failed)?;
            for record in records.iter().filter(|record| reader.is_old(record)) {
                if let Err(cause) = decoder.push(record) {
                    self.note(record, cause);
                }
                bytes += record_bytes(record);
                read += 1;
                if decoder.rows() >= BATCH_ROWS || bytes >= SLICE_BYTES {
                    bytes = 0;
                    // The query may end with this batch.
                    self.note_doubts(&decoder, read);
                    if !self.send_decoded(&mut decoder).await? {
                        return Ok(());
                    }
                }
            }
        }
        reader.check_ids().await.map_err(failed)?;
        self.note_doubts(&decoder, read);
        self.send_decoded(&mut decoder).await.map(|_| ())
    }

    /// Also returns true if most records were old versions of their rows.
    async fn read_table(&self, reader: &mut Reader) -> Result<(Latest, bool)> {
        let (mut latest, mut read) = (Latest::new(self.schema.clone())?, 0);
        self.configure(latest.decoder());
        latest.decoder().is_ordered = reader.positions().len() == 1;
        let (mut has_spilled, mut unread) = (false, Unreplaced::default());
        while !reader.has_caught_up() {
            let records = reader.poll().await.map_err(failed)?;
            self.scanned.add(&records);
            let prepared = latest.decoder().prepare(&self.registry, &records);
            prepared.await.map_err(failed)?;
            for record in records.iter().filter(|record| reader.is_old(record)) {
                read += 1;
                match latest.push(record)? {
                    Ok(()) => unread.replace(record),
                    Err(cause) if self.schema.format.is_debezium() => {
                        unread.add(record, cause, &self.broken);
                    }
                    Err(cause) => self.note(record, cause),
                }
            }
            if self.reserve(latest.bytes()).is_err() {
                latest.spill(&self.disk)?;
                has_spilled = true;
                self.reserve(latest.bytes())?;
            }
        }
        reader.check_ids().await.map_err(failed)?;
        unread.report(&self.schema.topic, &self.broken);
        self.note_doubts(latest.decoder(), u64::MAX);
        let is_mostly_history =
            !has_spilled && read >= HISTORY_RECORDS_MIN.max(HISTORY_FACTOR * latest.keys()?);
        Ok((latest, is_mostly_history))
    }

    fn reserve(&self, bytes: usize) -> Result<()> {
        self.reserved.try_resize(bytes).map_err(|_| {
            let topic = &self.schema.topic;
            resources_datafusion_err!(
                "the table in topic {topic} doesn't fit into the memory that is free for queries"
            )
        })
    }

    fn note_doubts(&self, decoder: &Decoder, records: u64) {
        let doubts = decoder.doubts(&self.broken.used(&self.name).unwrap_or_default(), true);
        self.broken.set_doubts(&self.name, records, doubts);
    }

    fn note(&self, record: &Record, cause: Cause) {
        let place = RecordPlace::of(record);
        self.broken.note(&self.schema.topic, cause, place);
    }

    async fn send_decoded(&self, decoder: &mut Decoder) -> Result<bool> {
        let changes = decoder.finish()?;
        if !self.schema.is_table() {
            return self.send(&changes.rows).await;
        }
        let versions = versions::of(&self.schema, &changes.rows, &changes.deleted)?;
        Ok(self.batches.send(Ok(versions)).await.is_ok())
    }

    /// Returns false if the query has already ended, for example because of `LIMIT 1`.
    async fn send(&self, batch: &RecordBatch) -> Result<bool> {
        let columns = self.schema.queried(true).take(self.visible.fields().len());
        let columns = columns.map(|at| batch.column(at).clone());
        let batch = RecordBatch::try_new(self.visible.clone(), columns.collect())?;
        Ok(self.batches.send(Ok(batch)).await.is_ok())
    }
}
