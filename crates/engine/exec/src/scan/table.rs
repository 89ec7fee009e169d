//! The scan of a TABLE: the newest row of each key, from an index or from its records.

use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use datafusion::common::{Result, resources_datafusion_err};
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use mainstem_client::Record;
use mainstem_dialect::limits::{BATCH_ROWS, SLICE_BYTES};
use mainstem_dialect::window::versions;
use mainstem_rows::codec::RowWriter;
use mainstem_views::broken::{RecordPlace, UnreplacedEvents};
use mainstem_views::decode::{DecodeErrorCause, RowDecoder};
use mainstem_views::latest::{LatestRows, record_bytes};

use super::{LaterRecords, Running};
use crate::index::Index;
use crate::limits::{HISTORY_FACTOR, HISTORY_RECORDS_MIN, SEARCH_FACTOR, SEARCH_OFFSETS_MIN};
use crate::reader::{TopicReader, failed};
use crate::snapshot::TopicEnd;

struct Table<'a> {
    running: &'a Running,
    task: &'a TaskContext,
    /// For its rows.
    reserved: MemoryReservation,
}

pub(super) async fn read(running: &Running, task: &TaskContext) -> Result<()> {
    let table = Table {
        running,
        task,
        reserved: MemoryConsumer::new("table").register(task.memory_pool()),
    };
    let (scan, reading) = (&running.scan, &running.reading);
    if let Some(cut) = running.cut()
        && let Some(index) = table.index(cut).await?
        && let Some(rows) = index.copy(scan.keys.as_ref(), cut, &table.reserved)
    {
        running.check_id(index.topic_id())?;
        reading.broken.adopt(&index.broken);
        for columns in rows.batches() {
            if !table.send(&columns?).await? {
                break;
            }
        }
        return Ok(());
    }
    let cluster = running.connect().await?;
    let reader = TopicReader::begin(cluster.clone(), &[running.topic()]).await;
    let mut reader = reader.map_err(failed)?;
    reader.ids().try_for_each(|id| running.check_id(id))?;
    if let Some(cut) = running.cut() {
        reader.aim_at(cut).await.map_err(failed)?;
    }
    if scan.has_versions {
        return table.read_versions(reader).await;
    }
    let (latest, is_mostly_history) = table.read_latest(&mut reader).await?;
    if let Some(cut) = running.cut() {
        if cut.is_point() && reader.may_lack_versions(cut).await.map_err(failed)? {
            table.warn(format!(
                "{} may lack rows or have old ones, because compaction has overtaken the query; run it again",
                scan.name
            ));
        }
        if is_mostly_history && scan.is_indexed {
            let user = (&reading.cluster, &reading.rights);
            let prepared = Index::prepare(&cluster, (&scan.schema, cut), user);
            prepared.await.map_err(failed)?;
        }
    }
    drop(reader);
    for part in latest.into_parts(|bytes| table.reserve(bytes))? {
        for batch in part? {
            if !table.send(batch.columns()).await? {
                return Ok(());
            }
        }
    }
    Ok(())
}

impl Table<'_> {
    /// The index that can stand in for a scan. Only a lookup builds one.
    async fn index(&self, cut: &TopicEnd) -> Result<Option<Arc<Index>>> {
        let Running { scan, reading, .. } = self.running;
        if !scan.is_indexed || self.running.uncommitted().is_some() || cut.has_beyond() {
            return Ok(None);
        }
        let (cluster, table) = (self.running.cluster().await?, (&*scan.schema, cut));
        if scan.keys.is_none() {
            let existing = Index::existing(cluster, table, &reading.rights);
            return existing.await.map_err(failed);
        }
        let index = Index::current(cluster, table, (&reading.cluster, &reading.rights));
        let index = index.await.map_err(failed)?;
        let name = &scan.name;
        let warn = |cause| self.warn(format!("the lookup reads all of {name}, because {cause}"));
        Ok(index.map_err(warn).ok())
    }

    fn warn(&self, warning: String) {
        let broken = &self.running.reading.broken;
        broken.set_doubts(&warning.clone(), 0, vec![warning]);
    }

    async fn poll(
        &self,
        reader: &mut TopicReader,
        decoder: &mut RowDecoder,
    ) -> Result<Vec<Record>> {
        let (reading, records) = (&self.running.reading, reader.poll().await.map_err(failed)?);
        reading.scanned.add(&records);
        let prepared = decoder.prepare(&reading.registry, &records).await;
        prepared.map(|()| records).map_err(failed)
    }

    async fn read_versions(&self, mut reader: TopicReader) -> Result<()> {
        let mut decoder = self.running.decoder(&self.running.used());
        let (mut bytes, mut read) = (0, 0);
        while !reader.has_caught_up() {
            let records = self.poll(&mut reader, &mut decoder).await?;
            for record in reader.old(&records) {
                if let Err(cause) = decoder.push(record) {
                    self.note(record, cause);
                }
                bytes += record_bytes(record);
                read += 1;
                if decoder.rows() >= BATCH_ROWS || bytes >= SLICE_BYTES {
                    bytes = 0;
                    if !self.send_versions(&mut decoder, read).await? {
                        return Ok(());
                    }
                }
            }
        }
        reader.check_ids().await.map_err(failed)?;
        let mut later = LaterRecords::new(self.running).await?;
        while let Some(records) = later.next(&mut decoder).await? {
            for record in records.iter() {
                if let Err(cause) = decoder.push(record) {
                    self.note(record, cause);
                }
            }
        }
        self.send_versions(&mut decoder, read).await.map(|_| ())
    }

    /// Skips a view's older records if the newer ones have all keys that the query names. Returns true if it has.
    async fn skip_to_keys(&self, reader: &mut TopicReader) -> Result<bool> {
        let (scan, cut) = (&self.running.scan, self.running.cut());
        // A change event can depend on earlier ones. After partitions were added, a key can be in several of them.
        let cut = cut
            .filter(|it| it.is_point() && it.ends.len() == 1 && !scan.schema.format.is_debezium());
        let (Some(keys), Some(cut)) = (&scan.keys, cut) else {
            return Ok(false);
        };
        let (starts, mut width) = (reader.positions().clone(), SEARCH_OFFSETS_MIN);
        let offsets = cut.ends.values().sum::<i64>() - starts.values().sum::<i64>();
        let (mut decoder, mut missing) = (self.running.decoder(&self.running.used()), keys.clone());
        while usize::try_from(offsets).is_ok_and(|it| it / SEARCH_FACTOR >= width) {
            reader.skip_to_last(width).await;
            let (later_starts, mut key) = (reader.positions().clone(), Vec::new());
            while !missing.is_empty() && !reader.has_caught_up() {
                let records = self.poll(reader, &mut decoder).await?;
                for record in reader.old(&records) {
                    // The scan itself reports a broken record.
                    let _ = decoder.push(record);
                }
                let rows = decoder.finish()?.rows;
                let found =
                    RowWriter::new(scan.schema.primary_key.iter().map(|at| rows.column(*at)))?;
                for row in 0..rows.num_rows() {
                    key.clear();
                    found.write(row, &mut key);
                    missing.remove(&key);
                }
            }
            if missing.is_empty() {
                reader.rewind(&later_starts, cut);
                return Ok(true);
            }
            reader.rewind(&starts, cut);
            width *= SEARCH_FACTOR;
        }
        Ok(false)
    }

    /// Also returns true if most records were old versions of their rows.
    async fn read_latest(&self, reader: &mut TopicReader) -> Result<(LatestRows, bool)> {
        let Running { scan, reading, .. } = self.running;
        let is_from_start = !self.skip_to_keys(reader).await?;
        let mut decoder = self.running.decoder(&self.running.used());
        decoder.is_ordered = reader.positions().len() == 1;
        let (mut latest, mut read) = (LatestRows::new(&scan.schema, decoder)?, 0);
        let (mut has_spilled, mut unread) = (false, UnreplacedEvents::default());
        while !reader.has_caught_up() {
            let records = self.poll(reader, latest.decoder()).await?;
            for record in reader.old(&records) {
                read += 1;
                match latest.push(record)? {
                    Ok(()) => unread.replace(record),
                    Err(cause) if scan.schema.format.is_debezium() => {
                        unread.add(record, cause, &reading.broken);
                    }
                    Err(cause) => self.note(record, cause),
                }
            }
            if self.reserve(latest.bytes()).is_err() {
                latest.spill(&self.task.runtime_env().disk_manager)?;
                has_spilled = true;
                self.reserve(latest.bytes())?;
            }
        }
        reader.check_ids().await.map_err(failed)?;
        let mut later = LaterRecords::new(self.running).await?;
        while let Some(records) = later.next(latest.decoder()).await? {
            for record in records.iter() {
                if let Err(cause) = latest.push(record)? {
                    self.note(record, cause);
                }
            }
        }
        unread.report(self.running.topic(), &reading.broken);
        self.running.note_doubts(
            latest.decoder(),
            if is_from_start { u64::MAX } else { 0 },
            is_from_start,
        );
        let is_mostly_history =
            !has_spilled && read >= HISTORY_RECORDS_MIN.max(HISTORY_FACTOR * latest.keys()?);
        Ok((latest, is_mostly_history))
    }

    fn reserve(&self, bytes: usize) -> Result<()> {
        self.reserved.try_resize(bytes).map_err(|_| {
            let topic = self.running.topic();
            resources_datafusion_err!(
                "the table in topic {topic} doesn't fit into the memory that is free for queries"
            )
        })
    }

    fn note(&self, record: &Record, cause: DecodeErrorCause) {
        let broken = &self.running.reading.broken;
        broken.note(self.running.topic(), cause, RecordPlace::of(record));
    }

    async fn send_versions(&self, decoder: &mut RowDecoder, read: u64) -> Result<bool> {
        // The query may end with this batch.
        self.running.note_doubts(decoder, read, true);
        let changes = decoder.finish()?;
        let versions = versions::of(&self.running.scan.schema, &changes.rows, &changes.deleted)?;
        self.send(versions.columns()).await
    }

    async fn send(&self, columns: &[ArrayRef]) -> Result<bool> {
        let batch = self
            .running
            .batch(columns[0].len(), &|at| columns[at].clone())?;
        Ok(self.running.send(batch).await)
    }
}
