//! The task that fills an index from its topic, and ends it.

use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use datafusion::arrow::error::ArrowError;
use futures::FutureExt;
use mainstem_client::{Cluster, ClusterOptions, OffsetSpec, Record};
use mainstem_jobs::background::{Priority, Runtimes};
use mainstem_jobs::{PartitionOffsets, RecordVersion};
use mainstem_registry::Registry;
use mainstem_rows::codec::RowWriter;
use mainstem_stdx::lock;
use mainstem_views::broken::RecordPlace;
use mainstem_views::decode::RowDecoder;

use super::rows::IndexRows;
use super::{INDEXES, Index, Unindexed, make_room, other_columns};
use crate::limits::{
    INDEX_IDLE, INDEX_OVERHEAD_BYTES, INDEX_RETRY, INDEX_STEP_RECORDS, INDEX_THREADS,
    INDEX_UNDO_AGE, INDEX_UNDO_BYTES, INDEX_WAIT,
};
use crate::reader::TopicReader;
use crate::snapshot::TopicEnd;

pub(super) fn start(
    index: Arc<Index>,
    cut: TopicEnd,
    own: ClusterOptions,
    registry: Registry,
) -> std::io::Result<()> {
    // They have the normal priority, because lookups wait for their locks.
    static THREADS: Runtimes = Runtimes::new("index", INDEX_THREADS, Priority::Normal);
    THREADS.next()?.spawn(async move {
        let followed = AssertUnwindSafe(follow(&index, &cut, own, &registry)).catch_unwind();
        let Err(cause) = (followed.await).unwrap_or_else(|_| Err(Unindexed::failed("it panicked")));
        index.end(cause.clone());
        if let Unindexed::TooLarge = cause {
            // It stays listed for a while. Otherwise every lookup would build it again.
            tokio::time::sleep(INDEX_RETRY).await;
        }
        lock(&INDEXES).retain(|other| !Arc::ptr_eq(other, &index));
    });
    Ok(())
}

async fn follow(
    index: &Arc<Index>,
    cut: &TopicEnd,
    own: ClusterOptions,
    registry: &Registry,
) -> Result<Infallible, Unindexed> {
    let schema = index.schema();
    let cluster = Cluster::connect(own).await.map_err(Unindexed::failed)?;
    let reader = TopicReader::begin(cluster.clone(), &[&schema.topic]).await;
    let mut reader = reader.map_err(Unindexed::failed)?;
    let (mut decoder, mut gaps) = (
        RowDecoder::declared(schema.clone()),
        PartitionOffsets::new(),
    );
    while is_wanted(index) {
        index.progress.send_modify(|it| {
            if let Ok(positions) = it {
                positions.clone_from(reader.positions());
            }
        });
        let records = reader
            .poll_for(INDEX_WAIT)
            .await
            .map_err(Unindexed::failed)?;
        // Compaction has removed records for which later ones stand. Those are stable, so the rows are right again once they include them.
        if *reader.gaps() != gaps {
            gaps.clone_from(reader.gaps());
            let places = Vec::from_iter(gaps.keys().cloned());
            let stable = cluster.offsets(&places, OffsetSpec::LastStable).await;
            let stable = stable.map_err(Unindexed::failed)?;
            change(index, |rows| rows.forget_before(&stable));
        }
        if !cut.is_partial() {
            change(index, |rows| rows.trim(INDEX_UNDO_BYTES, INDEX_UNDO_AGE));
        }
        if records.is_empty() {
            resize(index)?;
            continue;
        }
        let prepared = decoder.prepare(registry, &records).await;
        prepared.map_err(Unindexed::failed)?;
        decoder.is_ordered = reader.positions().len() == 1;
        load(index, &mut decoder, &records).await?;
        index
            .broken
            .set_doubts(&schema.topic, 0, decoder.all_doubts(true));
    }
    Err(Unindexed::Dropped)
}

/// Stops after the first step that exceeds the memory.
pub(super) async fn load(
    index: &Index,
    decoder: &mut RowDecoder,
    records: &[Record],
) -> Result<(), Unindexed> {
    for (at, step) in records.chunks(INDEX_STEP_RECORDS).enumerate() {
        if at > 0 {
            // Other indexes share the thread.
            tokio::task::yield_now().await;
        }
        apply(index, decoder, step).map_err(Unindexed::failed)?;
        resize(index)?;
    }
    Ok(())
}

/// The rows come before the undo log, and before indexes that aren't in use.
fn resize(index: &Index) -> Result<(), Unindexed> {
    let fits = |rows: &mut IndexRows| {
        [INDEX_UNDO_BYTES, 0].into_iter().any(|bytes| {
            rows.trim(bytes, Duration::MAX);
            index
                .reserved
                .try_resize(INDEX_OVERHEAD_BYTES + rows.memory())
                .is_ok()
        })
    };
    while !change(index, fits).ok_or(Unindexed::Dropped)? {
        // Otherwise a long build would make its own index look idle.
        *lock(&index.used) = Instant::now();
        if !make_room(&mut lock(&INDEXES), index.has_lookups.load(Relaxed)) {
            return Err(Unindexed::TooLarge);
        }
    }
    Ok(())
}

/// `None` if another index has replaced it.
fn change<T>(index: &Index, change: impl FnOnce(&mut IndexRows) -> T) -> Option<T> {
    lock(&index.rows).as_mut().map(change)
}

fn is_wanted(index: &Arc<Index>) -> bool {
    let is_listed = lock(&INDEXES).iter().any(|it| Arc::ptr_eq(it, index));
    is_listed && lock(&index.used).elapsed() < INDEX_IDLE
}

fn apply(index: &Index, decoder: &mut RowDecoder, records: &[Record]) -> Result<(), ArrowError> {
    let (schema, mut places) = (index.schema(), Vec::new());
    for record in records {
        let place = RecordPlace::of(record);
        if decoder.empties_table(&record.borrowed()) {
            store(index, decoder, std::mem::take(&mut places))?;
            change(index, |rows| rows.clear((place, Instant::now())));
        } else if let Err(cause) = decoder.push(record) {
            index.broken.note(&schema.topic, cause, place);
        }
        places.resize(
            decoder.rows(),
            (place, RecordVersion::of(&record.borrowed())),
        );
    }
    store(index, decoder, places)
}

/// Stores the rows of the decoder. `places` has the record of each.
fn store(
    index: &Index,
    decoder: &mut RowDecoder,
    places: Vec<(RecordPlace, RecordVersion)>,
) -> Result<(), ArrowError> {
    let (schema, changes) = (index.schema(), decoder.finish()?);
    let column = |at: usize| changes.rows.column(at);
    let keys = RowWriter::new(schema.primary_key.iter().copied().map(column))?;
    let values = RowWriter::new(other_columns(schema).map(column))?;
    let (mut key, mut value, now) = (Vec::new(), Vec::new(), Instant::now());
    change(index, |rows| {
        let newest = (rows.versions).choose(&changes.rows, places.iter().map(|it| it.1))?;
        for (row, (place, _)) in places.into_iter().enumerate() {
            key.clear();
            value.clear();
            keys.write(row, &mut key);
            values.write(row, &mut value);
            let value = (!changes.deleted.value(row)).then_some(&value[..]);
            match newest.has(row) {
                true => rows.set(&key, value, (place, now)),
                false => rows.forget_changes(&key),
            }
        }
        Ok(())
    })
    .unwrap_or(Ok(()))
}
