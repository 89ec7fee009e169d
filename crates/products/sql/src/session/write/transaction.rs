//! A session's open transaction: its writes stay in memory until the commit. See `docs/adr/0086-transactions-of-sql.md`.
//!
//! Invariant: an uncommitted record has an offset from [`FIRST_OFFSET`] on, which no other record of the transaction has.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use futures::future::LocalBoxFuture;
use mainstem_client::{Cluster, Record, when};
use mainstem_dialect::memory;
use mainstem_exec::scan::UncommittedWrites;
use mainstem_jobs::{PartitionOffsets, RecordVersion};
use mainstem_protocol::Str;
use mainstem_protocol::hash::partition_of_key;
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_syntax::statement::ObjectKind;
use mainstem_views::latest::record_bytes;

use super::commit::Committing;
use super::conflict::place_of;
use super::locks::COMMIT_TURNS;
use super::target::Target;
use super::{Outgoing, failed};
use crate::catalog::definitions::Catalog;
use crate::jobs::traces;
use crate::limits::TRANSACTION_BYTES_MAX;
use crate::session::Session;

/// No log reaches it.
pub(super) const FIRST_OFFSET: i64 = 1 << 62;

/// The uncommitted writes of a session.
#[derive(Default)]
pub struct Transaction {
    writes: Vec<Write>,
    /// The offsets that are used up, from [`FIRST_OFFSET`] on.
    offsets: i64,
    /// By topic: its ends at the first `SELECT ... FOR UPDATE`.
    locked: BTreeMap<String, PartitionOffsets>,
    /// The bytes of `writes`, in the memory that all queries share.
    reserved: Option<MemoryReservation>,
}

/// A moment of a transaction. The default is its start.
#[derive(Clone, Copy, Debug, Default)]
pub struct Savepoint(i64);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WriteKind {
    Insert,
    Update,
    Delete,
    /// Of a SOURCE. That of a TABLE is a `Delete`.
    Truncate,
}

/// What one statement writes.
pub(super) struct Write {
    pub(super) kind: WriteKind,
    pub(super) name: String,
    pub(super) rows: Arc<TopicSchema>,
    topic_id: String,
    /// False for an undeclared topic.
    is_declared: bool,
    pub(super) records: Arc<[Record]>,
    /// The memory that it needs.
    pub(super) bytes: usize,
    /// The ends of the topic before the statement read it. `None` if the records don't depend on the old rows.
    pub(super) read_at: Option<PartitionOffsets>,
    /// The transaction before it.
    savepoint: Savepoint,
}

impl Write {
    pub(super) fn topic(&self) -> &str {
        &self.rows.topic
    }

    /// Somebody else's version of this row is a conflict from this offset on.
    pub(super) fn read_at(&self, record: &Record) -> i64 {
        let end = (self.read_at.as_ref()).and_then(|it| it.get(&place_of(record)));
        end.copied().unwrap_or(0)
    }
}

impl Transaction {
    pub fn savepoint(&self) -> Savepoint {
        Savepoint(self.offsets)
    }

    /// Drops the writes since then.
    pub fn roll_back(&mut self, to: Savepoint) {
        let kept = self.writes.partition_point(|it| it.savepoint.0 < to.0);
        let bytes = self.writes.drain(kept..).map(|it| it.bytes).sum();
        self.free(bytes);
    }

    fn free(&mut self, bytes: usize) {
        if let Some(reserved) = &self.reserved {
            reserved.shrink(bytes);
        }
    }

    pub(super) fn add(&mut self, mut write: Write) -> Result<(), SqlError> {
        let reserved = match &self.reserved {
            Some(reserved) => reserved,
            None => {
                let pool = memory::for_query().map_err(failed)?.memory_pool.clone();
                (self.reserved).insert(MemoryConsumer::new("transaction").register(&pool))
            }
        };
        let hint = "commit more often; outside a transaction, COPY has no such limit";
        if reserved.size() + write.bytes > TRANSACTION_BYTES_MAX {
            let limit = TRANSACTION_BYTES_MAX >> 20;
            let error = failed(format!("a transaction can write {limit} MiB"));
            return Err(error.of(ErrorClass::TooLarge).hint(hint));
        }
        reserved.try_grow(write.bytes).map_err(|_| {
            let message = "the transaction doesn't fit into the memory that is free for queries";
            failed(message).of(ErrorClass::Memory).hint(hint)
        })?;
        if let Some(ends) = self.locked.get(write.topic()) {
            write.read_at = Some(ends.clone());
        }
        self.offsets += i64::try_from(write.records.len()).map_err(failed)? + 1;
        self.writes.push(write);
        Ok(())
    }

    /// Its writes, without those that a later `TRUNCATE` has removed.
    fn effective(&self) -> Vec<&Write> {
        let (mut truncated, mut all) = (BTreeSet::new(), Vec::new());
        for write in self.writes.iter().rev() {
            if !truncated.contains(write.topic()) {
                all.push(write);
            }
            if write.kind == WriteKind::Truncate {
                truncated.insert(write.topic());
            }
        }
        all.reverse();
        all
    }
}

impl Session {
    /// Commits and ends [`Self::transaction`]. It ends after an error too. Returns the warnings.
    pub fn commit(&mut self) -> LocalBoxFuture<'_, Result<Vec<String>, SqlError>> {
        Box::pin(async move {
            let Some(transaction) = self.transaction.take().filter(|it| !it.writes.is_empty())
            else {
                return Ok(Vec::new());
            };
            self.warnings.clear();
            let (_committing, writes) = (Committing::begin(self), transaction.effective());
            let topics = writes.iter().map(|it| it.topic()).collect();
            let _turn = COMMIT_TURNS.exclusive(topics).await;
            Box::pin(self.commit_writes(&writes)).await?;
            Ok(self.take_warnings())
        })
    }

    /// Checks the records as the broker will, so that the statement fails, and not the commit.
    pub(super) async fn prepare_write(
        &mut self,
        (kind, name): (WriteKind, &str),
        target: &mut Target,
        records: Vec<Outgoing>,
    ) -> Result<Write, SqlError> {
        let checked = self.dry_run(target, &records).await;
        let diverted = checked.map_err(|error| error.hint("no row is changed"))?;
        // The commit would lack these rows.
        if diverted > 0 {
            let topic = &target.rows.topic;
            let message = format!(
                "the contract of topic {topic} would move {diverted} of the rows to its DLQ"
            );
            return Err(failed(message).hint("no row is changed"));
        }
        target.is_checked = true;
        let (topic, timestamp) = (Str::from(&target.rows.topic), when::now_ms());
        let partitions = u32::try_from(target.partitions.max(1)).map_err(failed)?;
        let by_key = |key: &[u8]| partition_of_key(key, partitions).cast_signed();
        let savepoint = self.savepoint();
        let records = records.into_iter().zip(FIRST_OFFSET + savepoint.0..);
        let records = Arc::from_iter(records.map(|(it, offset)| Record {
            topic: topic.clone(),
            partition: (it.partition.or_else(|| it.key.as_deref().map(by_key))).unwrap_or(0),
            offset,
            growths: target.growths,
            timestamp,
            key: it.key.map(|it| it.into_boxed_slice().into()),
            value: it.value.map(|it| it.into_boxed_slice().into()),
            headers: Vec::from_iter((it.replaces).map(|old| {
                (
                    RecordVersion::HEADER.into(),
                    Some(old.header(target.growths).into()),
                )
            })),
        }));
        let data = records.iter().map(record_bytes).sum::<usize>();
        Ok(Write {
            kind,
            name: name.to_owned(),
            rows: target.rows.clone(),
            topic_id: target.topic_id.clone(),
            is_declared: target.is_declared,
            bytes: data + size_of_val(&*records) + size_of::<Write>(),
            records,
            read_at: None,
            savepoint,
        })
    }

    /// Leaves the `TRUNCATE` of a SOURCE to the commit.
    pub(in crate::session) async fn truncate_later(
        &mut self,
        name: &str,
        rows: &TopicSchema,
    ) -> Result<(), SqlError> {
        let savepoint = self.savepoint();
        let topic = self.user().await?.find_topic(&rows.topic).await?;
        let (Some(topic), Some(transaction)) = (topic, &mut self.transaction) else {
            return Ok(());
        };
        transaction.add(Write {
            kind: WriteKind::Truncate,
            name: name.to_owned(),
            rows: Arc::new(rows.clone()),
            topic_id: topic.id,
            is_declared: true,
            records: Arc::default(),
            bytes: size_of::<Write>(),
            read_at: None,
            savepoint,
        })
    }

    fn savepoint(&self) -> Savepoint {
        let transaction = self.transaction.as_ref();
        transaction.map(Transaction::savepoint).unwrap_or_default()
    }

    /// For `SELECT ... FOR UPDATE`. The later writes to these tables count as if they had read their rows now.
    pub(in crate::session) async fn lock_rows(
        &mut self,
        catalog: &Catalog,
        names: &[&str],
    ) -> Result<(), SqlError> {
        let all = names
            .iter()
            .filter_map(|it| catalog.get(it)?.schema.as_ref());
        for TopicSchema { topic, .. } in all.filter(|it| it.is_table()) {
            let ends = traces::ends(&self.connected().await?.cluster, &[topic]).await?;
            if let Some(transaction) = &mut self.transaction {
                transaction.locked.entry(topic.clone()).or_insert(ends);
            }
        }
        Ok(())
    }

    pub(in crate::session) fn has_uncommitted_writes(&self) -> bool {
        (self.transaction.as_ref()).is_some_and(|it| !it.writes.is_empty())
    }

    /// By topic.
    pub(in crate::session) fn uncommitted(&self) -> BTreeMap<String, UncommittedWrites> {
        let mut all = BTreeMap::<_, UncommittedWrites>::new();
        for write in self.transaction.iter().flat_map(Transaction::effective) {
            let own = all.entry(write.topic()).or_default();
            own.hides_topic |= write.kind == WriteKind::Truncate;
            own.statements.push(write.records.clone());
        }
        (all.into_iter().map(|(topic, it)| (topic.to_owned(), it))).collect()
    }

    /// Why one of these names lacks the uncommitted writes. A worker computes a materialized view, and sees only committed rows.
    pub(in crate::session) fn unseen_writes(
        &self,
        catalog: &Catalog,
        names: &[&str],
    ) -> Option<String> {
        let writes = &self.transaction.as_ref()?.writes;
        let is_view = |name: &&&str| {
            catalog
                .get(name)
                .is_some_and(|it| it.kind() == ObjectKind::View)
        };
        names.iter().filter(is_view).find_map(|view| {
            let origins = catalog.origins([(*view).to_owned()]);
            let topics = Vec::from_iter(origins.iter().filter_map(|it| catalog.topic_of(it)));
            let name = &writes.iter().find(|it| topics.contains(&it.topic()))?.name;
            Some(format!(
                "{view} gets this transaction's changes of {name} only after COMMIT"
            ))
        })
    }

    /// Call it after a `DROP`. The uncommitted rows of a table go with it.
    pub(in crate::session) async fn discard_dropped_writes(&mut self) -> Result<(), SqlError> {
        if !self.has_uncommitted_writes() {
            return Ok(());
        }
        let all = self.connected().await?.definitions.catalog().await?;
        let cluster = self.connected().await?.cluster.clone();
        if let Some(transaction) = &mut self.transaction {
            let gone = gone_topics(&cluster, &Vec::from_iter(&transaction.writes), &all).await?;
            let dropped = (transaction.writes).extract_if(.., |it| gone.contains(it.topic()));
            let bytes = dropped.map(|it| it.bytes).sum();
            transaction.free(bytes);
            transaction.locked.retain(|topic, _| !gone.contains(topic));
        }
        Ok(())
    }
}

/// The topics of these writes that were deleted or replaced, or that have lost their definitions.
pub(super) async fn gone_topics(
    cluster: &Cluster,
    writes: &[&Write],
    all: &Catalog,
) -> Result<BTreeSet<String>, SqlError> {
    let targets = writes
        .iter()
        .map(|it| (it.topic(), &it.topic_id, it.is_declared));
    let mut gone = BTreeSet::new();
    for (topic, id, is_declared) in targets.collect::<BTreeSet<_>>() {
        let found = cluster.find_topic(topic).await?;
        if found.is_none_or(|it| it.id != *id) || (is_declared && all.over(topic).count() == 0) {
            gone.insert(topic.to_owned());
        }
    }
    Ok(gone)
}
