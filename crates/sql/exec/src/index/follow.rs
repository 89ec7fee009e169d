//! The thread that fills an index from its topic, and ends it.

use std::convert::Infallible;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use datafusion::arrow::error::ArrowError;
use datafusion::execution::memory_pool::MemoryReservation;
use mainstem_client::{Cluster, ClusterOptions, Record};
use mainstem_dialect::memory;
use mainstem_jobs::{State, background};
use mainstem_registry::Registry;
use mainstem_rows::codec::RowWriter;
use mainstem_rows::schema::TopicSchema;
use mainstem_sinks::Changes;
use mainstem_stdx::lock;
use mainstem_views::broken::RecordPlace;
use mainstem_views::decode::Decoder;

use super::{INDEXES, Index, Unindexed, other_columns};
use crate::limits::{INDEX_IDLE, INDEX_RETRY, INDEX_STEP_RECORDS};
use crate::reader::Reader;

pub(super) fn start(
    index: Arc<Index>,
    own: ClusterOptions,
    registry: Registry,
) -> std::io::Result<()> {
    // It has the normal priority, because look-ups wait for its lock.
    let thread = background::spawn("index", move || {
        let run = AssertUnwindSafe(|| {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            runtime
                .map_err(Unindexed::failed)?
                .block_on(follow(&index, own, &registry))
        });
        let Err(cause) =
            catch_unwind(run).unwrap_or_else(|_| Err(Unindexed::failed("it panicked")));
        index.end(cause.clone());
        if let Unindexed::TooLarge = cause {
            // It stays listed for a while. Otherwise every look-up would build it again.
            std::thread::sleep(INDEX_RETRY);
        }
        lock(&INDEXES).retain(|other| !Arc::ptr_eq(other, &index));
    });
    thread.map(drop)
}

async fn follow(
    index: &Arc<Index>,
    own: ClusterOptions,
    registry: &Registry,
) -> Result<Infallible, Unindexed> {
    let schema = index.schema();
    let cluster = Cluster::connect(own).await.map_err(Unindexed::failed)?;
    let reader = Reader::begin(cluster, &[&schema.topic]).await;
    let mut reader = reader.map_err(Unindexed::failed)?;
    let (mut decoder, reserved) = (Decoder::declared(schema.clone()), memory::for_index());
    while is_wanted(index) {
        (index.progress).send_modify(|it| *it = Ok(reader.positions().clone()));
        let records = reader.poll().await.map_err(Unindexed::failed)?;
        if records.is_empty() {
            continue;
        }
        let prepared = decoder.prepare(registry, &records).await;
        prepared.map_err(Unindexed::failed)?;
        load(index, &mut decoder, &records, &reserved)?;
        index
            .broken
            .set_doubts(&schema.topic, 0, decoder.all_doubts(true));
    }
    Err(Unindexed::Dropped)
}

/// Stops after the first step that exceeds the memory.
pub(super) fn load(
    index: &Index,
    decoder: &mut Decoder,
    records: &[Record],
    reserved: &MemoryReservation,
) -> Result<(), Unindexed> {
    for step in records.chunks(INDEX_STEP_RECORDS) {
        apply(index, decoder, step).map_err(Unindexed::failed)?;
        let bytes = lock(&index.rows).as_ref().map_or(0, State::memory);
        reserved
            .try_resize(bytes)
            .map_err(|_| Unindexed::TooLarge)?;
    }
    Ok(())
}

fn is_wanted(index: &Arc<Index>) -> bool {
    let is_listed = lock(&INDEXES).iter().any(|it| Arc::ptr_eq(it, index));
    is_listed && lock(&index.used).elapsed() < INDEX_IDLE
}

fn apply(index: &Index, decoder: &mut Decoder, records: &[Record]) -> Result<(), ArrowError> {
    let schema = index.schema();
    for record in records {
        if let Err(cause) = decoder.push(record) {
            index
                .broken
                .note(&schema.topic, cause, RecordPlace::of(record));
        }
    }
    let changes = decoder.finish()?;
    let mut rows = lock(&index.rows);
    let rows = rows.as_mut().expect("only this thread ends the index");
    store(schema, &changes, rows)
}

pub(super) fn store(
    schema: &TopicSchema,
    changes: &Changes,
    rows: &mut State,
) -> Result<(), ArrowError> {
    let column = |at: usize| changes.rows.column(at);
    let keys = RowWriter::new(schema.primary_key.iter().copied().map(column))?;
    let values = RowWriter::new(other_columns(schema).map(column))?;
    let (mut key, mut value) = (Vec::new(), Vec::new());
    for row in 0..changes.rows.num_rows() {
        key.clear();
        value.clear();
        keys.write(row, &mut key);
        values.write(row, &mut value);
        rows.load(&key, (!changes.deleted.value(row)).then_some(&value[..]));
    }
    Ok(())
}
