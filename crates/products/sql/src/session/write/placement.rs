//! Chooses the partitions for the rows of a TABLE. Only the records of one partition have an order that needs no clocks.

use std::collections::BTreeMap;

use datafusion::arrow::array::{AsArray, RecordBatch};
use datafusion::arrow::datatypes::Int32Type;
use futures::StreamExt;
use mainstem_jobs::RecordVersion;
use mainstem_protocol::hash::partition_of_key;
use mainstem_rows::encode::Cells;
use mainstem_rows::schema::quoted;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::generated;

use super::target::Target;
use super::{Outgoing, failed};
use crate::session::Session;

/// The default partitioners of Java's clients, and of librdkafka.
const PARTITIONERS: [fn(&[u8], u32) -> u32; 2] = [partition_of_key, |key, partitions| {
    let mut crc = flate2::Crc::new();
    crc.update(key);
    crc.sum() % partitions
}];

impl Session {
    /// `records` are those of `rows`.
    pub(super) async fn place(
        &mut self,
        name: &str,
        target: &Target,
        rows: &RecordBatch,
        records: &mut [Outgoing],
    ) -> Result<(), SqlError> {
        let partitions = u32::try_from(target.partitions).map_err(failed)?;
        if !target.rows.is_table() || partitions < 2 {
            return Ok(());
        }
        let by = |partitioner: fn(&[u8], u32) -> u32, key: Option<&[u8]>, count| {
            key.map(|key| partitioner(key, count).cast_signed())
        };
        let fits = |it: &_| {
            target.sample.records().all(|seen| {
                // A version from before the last addition was placed among fewer partitions.
                let is_older = RecordVersion::of(&seen.borrowed()).growths < target.growths;
                let mut counts = if is_older { 1 } else { partitions }..=partitions;
                counts.any(|count| by(*it, seen.key.as_deref(), count) == Some(seen.partition))
            })
        };
        if let Some(partitioner) = PARTITIONERS.into_iter().find(fits) {
            for record in records {
                record.partition = by(partitioner, record.key.as_deref(), partitions);
            }
            return Ok(());
        }
        let keys = rows.project(&target.rows.primary_key).map_err(failed)?;
        let cells = Cells::new(&keys).map_err(failed)?;
        let texts = (0..keys.num_rows()).map(|row| cells.json(row).map_err(failed));
        let texts: Vec<String> = texts.collect::<Result<_, _>>()?;
        let found = self.find_partitions(name, &keys, &texts).await?;
        for (record, key) in records.iter_mut().zip(&texts) {
            record.partition = found[&**key];
        }
        if target.growths == 0 && found.values().any(Option::is_none) {
            self.warnings.push(format!(
                "the writers of topic {} choose partitions in a way that SQL can't follow, so their records may not replace these new rows",
                target.rows.topic
            ));
        }
        Ok(())
    }

    /// Reads the table to find the partitions of these keys, which are given as JSON too.
    async fn find_partitions<'a>(
        &mut self,
        name: &str,
        keys: &RecordBatch,
        texts: &'a [String],
    ) -> Result<BTreeMap<&'a str, Option<i32>>, SqlError> {
        let mut found = texts
            .iter()
            .map(|it| (&**it, None))
            .collect::<BTreeMap<_, _>>();
        let columns = Vec::from_iter(
            keys.schema_ref()
                .fields()
                .iter()
                .map(|it| quoted(it.name())),
        );
        let query = format!(
            "SELECT {}, _partition FROM {}",
            columns.join(", "),
            quoted(name)
        );
        let mut rows = self.query(generated(&query)?).await?;
        while let Some(batch) = rows.batches.next().await {
            let mut batch = batch.map_err(|error| self.explain(&error))?;
            let partitions = batch.remove_column(columns.len());
            let cells = Cells::new(&batch).map_err(failed)?;
            for (row, partition) in partitions.as_primitive::<Int32Type>().iter().enumerate() {
                if let Some(place) = found.get_mut(&*cells.json(row).map_err(failed)?) {
                    *place = partition;
                }
            }
        }
        self.warnings.extend(rows.all_warnings());
        Ok(found)
    }
}
