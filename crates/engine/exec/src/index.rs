//! Look-ups by primary key. An index holds the rows of a table or view in memory, and follows its topic.
//!
//! The first lookup builds the index, and so does a scan that finds mostly old versions. Later scans use it too, and all sessions of the process share it. See `docs/adr/0040-look-ups-by-key.md`.
//!
//! Invariant: an index has the rows that a scan of the same records would give. Callers check the right to read the topic.

mod copy;
mod follow;
mod rows;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use datafusion::arrow::array::ArrayRef;
use datafusion::common::{DataFusionError, Result};
use datafusion::execution::memory_pool::MemoryReservation;
use mainstem_access::{Caller, Permissions};
use mainstem_client::{ClientError, Cluster, ClusterOptions, OffsetSpec};
use mainstem_dialect::memory;
use mainstem_jobs::{DescriptorNeeds, Descriptors, PartitionOffsets};
use mainstem_protocol::Str;
use mainstem_registry::Registry;
use mainstem_rows::codec::ColumnReader;
use mainstem_rows::schema::TopicSchema;
use mainstem_stdx::lock;
use mainstem_views::broken::Broken;
use tokio::sync::watch;

use crate::limits::{INDEX_OVERHEAD_BYTES, INDEX_REPLACEABLE};
use crate::reader::Place;
use crate::snapshot::{TopicEnd, covers};
use crate::topics;
use rows::IndexRows;

static INDEXES: Mutex<Vec<Arc<Index>>> = Mutex::new(Vec::new());

/// An index has one connection for its fetches, and one for quick requests.
const NEEDS: DescriptorNeeds = DescriptorNeeds {
    has_owner: false,
    reaches_outside: false,
};

/// The values of a primary key, in the bytes of [`mainstem_rows::codec`].
pub type IndexKey = Vec<u8>;

pub struct Index {
    origin: Origin,
    /// `None` once the index has ended.
    rows: Mutex<Option<IndexRows>>,
    /// Both are freed when it ends.
    reserved: MemoryReservation,
    descriptors: Mutex<Descriptors>,
    /// The next offset of each partition.
    progress: watch::Sender<Result<BTreeMap<Place, i64>, Unindexed>>,
    used: Mutex<Instant>,
    /// False while only scans have used it.
    has_lookups: AtomicBool,
    pub broken: Arc<Broken>,
}

/// Everything that the rows of an index depend on.
#[derive(PartialEq)]
struct Origin {
    topic_id: String,
    schema: TopicSchema,
    /// Set if the records have schema ids, because not everybody may read every schema.
    caller: Option<Caller>,
    /// The log start offsets. When they move, rows are gone without a tombstone.
    starts: BTreeMap<Place, i64>,
}

impl Origin {
    async fn find(
        cluster: &Cluster,
        (schema, cut): (&TopicSchema, &TopicEnd),
        rights: &Permissions,
    ) -> Result<Self, ClientError> {
        let topic = topics::find(cluster, &schema.topic).await?;
        let name = Str::from(&topic.name);
        let places = Vec::from_iter(topic.partitions.iter().map(|it| (name.clone(), it.index)));
        let stable = cluster.offsets(&places, OffsetSpec::LastStable).await?;
        cut.check(cluster, &stable).await?;
        Ok(Self {
            topic_id: topic.id,
            schema: schema.clone(),
            caller: schema.format.schema_type().and(rights.caller().cloned()),
            starts: cluster.offsets(&places, OffsetSpec::Earliest).await?,
        })
    }
}

/// Why a lookup must scan the topic.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Unindexed {
    #[error("its rows don't fit into the memory for indexes")]
    TooLarge,
    #[error("this node has no room for another index")]
    TooMany,
    #[error("its index was just dropped")]
    Dropped,
    #[error("its index has failed: {cause}")]
    Failed { cause: String },
}

impl Unindexed {
    fn failed(cause: impl ToString) -> Self {
        let cause = cause.to_string();
        Self::Failed { cause }
    }
}

impl Index {
    /// It can give the rows at `first` and at later ends.
    fn new(
        origin: Origin,
        first: PartitionOffsets,
        (reserved, descriptors): (MemoryReservation, Descriptors),
    ) -> Self {
        let rows = IndexRows::new(&origin.schema, first);
        Self {
            origin,
            rows: Mutex::new(Some(rows)),
            reserved,
            descriptors: Mutex::new(descriptors),
            progress: watch::Sender::new(Ok(BTreeMap::new())),
            used: Mutex::new(Instant::now()),
            has_lookups: AtomicBool::new(false),
            broken: Arc::default(),
        }
    }

    /// Frees the rows, and wakes the lookups that wait.
    fn end(&self, cause: Unindexed) {
        let rows = lock(&self.rows).take();
        drop(rows);
        self.reserved.free();
        *lock(&self.descriptors) = Descriptors::default();
        self.progress.send_modify(|it| *it = Err(cause));
    }

    /// Returns the index of a table, once it has all records before the cut. `own` is the process's login.
    pub async fn current(
        cluster: &Cluster,
        table @ (_, cut): (&TopicSchema, &TopicEnd),
        (own, rights): (&ClusterOptions, &Permissions),
    ) -> Result<Result<Arc<Self>, Unindexed>, ClientError> {
        let origin = Origin::find(cluster, table, rights).await?;
        Ok(match Self::shared(origin, cut, (own, rights), true) {
            Ok(index) => index.reach(&cut.ends).await.map(|()| index),
            Err(cause) => Err(cause),
        })
    }

    /// The same if the index exists already.
    pub(crate) async fn existing(
        cluster: &Cluster,
        table @ (schema, cut): (&TopicSchema, &TopicEnd),
        rights: &Permissions,
    ) -> Result<Option<Arc<Self>>, ClientError> {
        if lock(&INDEXES).iter().all(|it| it.origin.schema != *schema) {
            return Ok(None);
        }
        let origin = Origin::find(cluster, table, rights).await?;
        let found = lock(&INDEXES)
            .iter()
            .find(|it| it.origin == origin)
            .cloned();
        let Some(index) = found else {
            return Ok(None);
        };
        let reached = index.reach(&cut.ends).await;
        Ok(reached.ok().map(|()| index))
    }

    /// Starts an index for later scans, if there is room for it.
    pub(crate) async fn prepare(
        cluster: &Cluster,
        table @ (_, cut): (&TopicSchema, &TopicEnd),
        user @ (_, rights): (&ClusterOptions, &Permissions),
    ) -> Result<(), ClientError> {
        let origin = Origin::find(cluster, table, rights).await?;
        drop(Self::shared(origin, cut, user, false)); // without it, a scan only takes longer
        Ok(())
    }

    fn shared(
        origin: Origin,
        cut: &TopicEnd,
        (own, rights): (&ClusterOptions, &Permissions),
        is_for_lookup: bool,
    ) -> Result<Arc<Self>, Unindexed> {
        let mut all = lock(&INDEXES);
        all.retain(|it| it.origin.topic_id != origin.topic_id || it.origin.starts == origin.starts);
        if let Some(found) = all.iter().find(|it| it.origin == origin) {
            found.has_lookups.fetch_or(is_for_lookup, Relaxed);
            return Ok(found.clone());
        }
        let reserved = memory::for_index();
        let descriptors = loop {
            let has_memory = reserved.try_resize(INDEX_OVERHEAD_BYTES).is_ok();
            match Descriptors::take(NEEDS) {
                Ok(descriptors) if has_memory => break descriptors,
                _ if make_room(&mut all, is_for_lookup) => {}
                _ => return Err(Unindexed::TooMany),
            }
        };
        let index = Arc::new(Self::new(origin, cut.ends.clone(), (reserved, descriptors)));
        index.has_lookups.store(is_for_lookup, Relaxed);
        let registry = Registry::new(own.clone()).with_rights(rights);
        follow::start(index.clone(), cut.clone(), own.clone(), registry)
            .map_err(Unindexed::failed)?;
        all.push(index.clone());
        Ok(index)
    }

    async fn reach(&self, ends: &BTreeMap<Place, i64>) -> Result<(), Unindexed> {
        let has_all = |next: &PartitionOffsets| covers(next, ends);
        let mut progress = self.progress.subscribe();
        let reached = progress
            .wait_for(|it| it.as_ref().map_or(true, has_all))
            .await;
        if let Err(cause) = &*reached.expect("the index owns the sender") {
            return Err(cause.clone());
        }
        *lock(&self.used) = Instant::now();
        Ok(())
    }

    pub(crate) fn topic_id(&self) -> &str {
        &self.origin.topic_id
    }

    pub fn schema(&self) -> &TopicSchema {
        &self.origin.schema
    }

    /// The declared columns of the row with this key, at the cut or at a later epoch. They are empty if there is no such row. `None` if the
    /// index has ended, or if its undo log is too short.
    pub fn get(&self, key: &[u8], cut: &TopicEnd) -> Result<Option<Vec<ArrayRef>>> {
        self.get_at(key, |positions| cut.advanced(positions))
    }

    /// `choose` gets the positions of the index. Without a choice, those are the ends.
    fn get_at(
        &self,
        key: &[u8],
        choose: impl FnOnce(&PartitionOffsets) -> Option<PartitionOffsets>,
    ) -> Result<Option<Vec<ArrayRef>>> {
        let ends = match &*self.progress.borrow() {
            Ok(positions) => choose(positions).unwrap_or_else(|| positions.clone()),
            Err(_) => return Ok(None),
        };
        let stored = match &*lock(&self.rows) {
            Some(rows) if rows.has(&ends) => rows.get(key, &ends).map(|it| [key, it].concat()),
            _ => return Ok(None),
        };
        columns(self.schema(), stored.as_deref().as_slice()).map(Some)
    }
}

/// Ends the index that was used least recently, unless it is in use. For a lookup, one that only scans use will do too. False if there is none.
fn make_room(all: &mut Vec<Arc<Index>>, is_for_lookup: bool) -> bool {
    let is_spare = |it: &Index| {
        let is_idle = lock(&it.used).elapsed() >= INDEX_REPLACEABLE;
        it.reserved.size() > 0 && (is_idle || (is_for_lookup && !it.has_lookups.load(Relaxed)))
    };
    let spare = (0..all.len()).filter(|at| is_spare(&all[*at]));
    let oldest = spare.min_by_key(|at| *lock(&all[*at].used));
    oldest
        .map(|at| all.swap_remove(at).end(Unindexed::Dropped))
        .is_some()
}

/// The declared columns of rows. Each is a key and its value.
fn columns(schema: &TopicSchema, rows: &[&[u8]]) -> Result<Vec<ArrayRef>> {
    let readers = (schema.columns.iter()).map(|it| ColumnReader::new(&it.column_type.arrow()));
    let mut readers = readers.collect::<Result<Vec<_>, _>>()?;
    let order = Vec::from_iter(
        schema
            .primary_key
            .iter()
            .copied()
            .chain(other_columns(schema)),
    );
    for mut rest in rows.iter().copied() {
        for at in &order {
            let read = readers[*at].read(rest);
            rest = read.map_err(|it| DataFusionError::External(Box::new(it)))?;
        }
    }
    let columns = readers.iter_mut().map(ColumnReader::finish);
    Ok(columns.collect::<Result<_, _>>()?)
}

fn other_columns(schema: &TopicSchema) -> impl Iterator<Item = usize> {
    (0..schema.columns.len()).filter(|at| !schema.primary_key.contains(at))
}
