//! The input of a step: the rows of its records, and their time.

use datafusion::arrow::error::ArrowError;
use mainstem_client::Record;
use mainstem_jobs::{Clock, Output};

use super::ViewBody;
use crate::stage::{Decoded, Time};

impl ViewBody {
    /// Returns the rows of each source, and passes their event times to the clock.
    pub(super) fn decode(
        &mut self,
        records: &[Record],
        clock: &mut Clock,
        output: &mut Output,
    ) -> Result<Vec<Decoded>, ArrowError> {
        self.origins.iter_mut().for_each(Vec::clear);
        let uses_time = self.pipeline.uses_time();
        let mut by_record = Vec::with_capacity(if uses_time { records.len() } else { 0 });
        for (at, record) in records.iter().enumerate() {
            let watermark = self.push(at, record, output);
            if uses_time {
                by_record.push(watermark.map_or(Clock::START, |own| clock.observe(record, own)));
            }
        }
        let sources = self.decoders.iter_mut().zip(&self.origins);
        let decoded = sources.map(|((_, decoder), origins)| {
            let changes = decoder.finish()?;
            let watermarks = origins.iter().map_while(|at| by_record.get(*at).copied());
            Ok(Decoded {
                rows: changes.rows,
                deleted: changes.deleted,
                watermarks: watermarks.collect(),
            })
        });
        decoded.collect()
    }

    /// Adds a record to every source over its topic. Returns the lowest of their watermarks for it.
    fn push(&mut self, at: usize, record: &Record, output: &mut Output) -> Option<i64> {
        let (mut cause, mut watermark) = (None, None);
        let sources = self.decoders.iter_mut().zip(&self.pipeline.sources);
        for (((topic, decoder), source), origins) in sources.zip(&mut self.origins) {
            if *topic != record.topic {
                continue;
            }
            match decoder.push(record) {
                Ok(()) => {
                    origins.resize(decoder.rows(), at);
                    watermark = watermark
                        .into_iter()
                        .chain(decoder.watermark().filter(|_| source.is_timed))
                        .min();
                }
                Err(broken) => cause = Some(broken),
            }
        }
        if let Some(cause) = cause {
            output.reject(record, cause);
        }
        watermark
    }

    /// Why the result may be wrong. Columns that the view doesn't use don't count.
    pub(super) fn doubt(&self) -> Option<String> {
        let sources = self.decoders.iter().zip(&self.pipeline.sources);
        let doubts = sources
            .flat_map(|((_, decoder), source)| decoder.doubts(&source.columns, self.is_from_start));
        let doubts = doubts.chain(self.lost_digits.map(str::to_owned));
        let doubts = doubts.chain(self.lasting_doubt.clone());
        doubts.reduce(|first, next| format!("{first}; {next}"))
    }

    /// Moves the watermark after the records are decoded.
    pub(super) fn advance(&self, records: &[Record], clock: &mut Clock) -> Time {
        let mut times: Vec<i64> = records.iter().map(|record| record.timestamp).collect();
        let middle = times.len() / 2;
        let median = match times.is_empty() {
            true => 0,
            false => *times.select_nth_unstable(middle).1,
        };
        Time {
            records: median,
            newest: times.into_iter().max().unwrap_or(clock.now()),
            now: clock.now(),
            watermark_before: clock.watermark(),
            watermark: clock.advance(),
            lateness: self.lateness,
            dedupe_within: self.dedupe_within,
        }
    }
}
