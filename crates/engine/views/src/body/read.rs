//! The input of a step: the rows of its records, and their time.

use std::collections::BTreeMap;

use datafusion::arrow::error::ArrowError;
use mainstem_client::RecordList;
use mainstem_jobs::{Clock, EventStamp, LogTopic, Output, Threads};
use mainstem_protocol::Str;

use super::ViewBody;
use crate::stage::{Decoded, Stage, Time};

impl ViewBody {
    /// Returns the rows of each source, and passes their event times to the clock.
    pub(super) fn decode(
        &mut self,
        records: &RecordList,
        threads: Threads,
        clock: &mut Clock,
        output: &mut Output,
    ) -> Result<Vec<Decoded>, ArrowError> {
        // A record that several sources read has the lowest of their watermarks.
        let mut lowest = vec![
            None;
            if self.pipeline.uses_time() {
                records.len()
            } else {
                0
            }
        ];
        let (mut read, mut broken) = (Vec::new(), BTreeMap::new());
        let sources = self.decoders.iter_mut().zip(&self.pipeline.sources);
        for (((_, decoder), source), origins) in sources.zip(&mut self.origins) {
            let (changes, fates) = decoder.read_all(records, threads, &|| source.decoder())?;
            if source.is_timed && !lowest.is_empty() {
                let delay = source.schema.watermark.map_or(0, |it| it.delay);
                for (at, watermark) in fates.watermarks {
                    let own = EventStamp { watermark, delay };
                    lowest[at] = Some(own.min(lowest[at].unwrap_or(own)));
                }
            }
            *origins = fates.origins;
            broken.extend(fates.broken);
            read.push(changes);
        }
        for (at, cause) in broken {
            output.reject(&records.get(at).expect("it was read"), cause.into());
        }
        let observe = |(own, record): (Option<EventStamp>, _)| {
            own.map_or(Clock::START, |own| clock.judge(&record, own))
        };
        let by_record = Vec::from_iter(lowest.into_iter().zip(records.iter()).map(observe));
        let decoded = read
            .into_iter()
            .zip(&self.origins)
            .map(|(changes, origins)| {
                let watermarks = origins.iter().map_while(|at| by_record.get(*at).copied());
                Decoded {
                    rows: changes.rows,
                    deleted: changes.deleted,
                    watermarks: watermarks.collect(),
                }
            });
        Ok(decoded.collect())
    }

    /// Notes which offsets the sources keep. The log end offsets of `inputs` can be older than the records.
    pub(super) fn note_logs(&mut self, records: &RecordList, inputs: &BTreeMap<Str, LogTopic>) {
        if !self.pipeline.has_waiting_join() {
            return;
        }
        let sources = self
            .pipeline
            .sources
            .iter()
            .filter(|it| !it.schema.is_table());
        for topic in sources.filter_map(|it| inputs.get(&*it.schema.topic)) {
            for (place, offsets) in topic.places().zip(topic.partitions.values()) {
                let known = self.logs.entry(place).or_default();
                *known = offsets.start..offsets.end.max(known.end);
            }
        }
        for run in records.runs() {
            if let (Some(known), Some(last)) = (self.logs.get_mut(run.place()), run.iter().last()) {
                known.end = known.end.max(last.offset + 1);
            }
        }
    }

    /// Why the result may be wrong. Columns that the view doesn't use don't count.
    pub(super) fn doubts(&self) -> Vec<String> {
        let sources = self.decoders.iter().zip(&self.pipeline.sources);
        let doubts = sources
            .flat_map(|((_, decoder), source)| decoder.doubts(&source.columns, self.is_from_start));
        let doubts = doubts.chain(self.lost_digits.map(str::to_owned));
        doubts.chain(self.lasting_doubt.clone()).collect()
    }

    /// For each captured table, the doubt about the fields that its schema has lost.
    pub(super) fn absent_fields(&self) -> Vec<(String, Option<String>)> {
        let mut all: Vec<(String, Option<String>)> = Vec::new();
        for ((_, decoder), source) in self.decoders.iter().zip(&self.pipeline.sources) {
            if let Some((topic, doubt)) = decoder.absent_fields(&source.columns, self.is_from_start)
            {
                // A query may read a topic several times.
                match all.iter_mut().find(|it| it.0 == topic) {
                    Some((_, known)) => *known = known.take().or(doubt),
                    None => all.push((topic, doubt)),
                }
            }
        }
        all
    }

    /// Moves the watermark after the records are decoded.
    pub(super) fn advance(&self, records: &RecordList, clock: &mut Clock) -> Time {
        let is_dedupe = |stage: &Stage| matches!(stage, Stage::Dedupe(_));
        let needs_median =
            self.dedupe_within.is_some() && self.pipeline.stages.iter().any(is_dedupe);
        let mut times = Vec::from_iter(records.timestamps().take_while(|_| needs_median));
        let middle = times.len() / 2;
        let median = match times.is_empty() {
            true => 0,
            false => *times.select_nth_unstable(middle).1,
        };
        Time {
            records: median,
            newest: records.timestamps().max().unwrap_or(clock.now()),
            now: clock.now(),
            watermark_before: clock.watermark(),
            watermark: clock.advance(),
            early: clock.early(),
            lateness: self.lateness,
            dedupe_within: self.dedupe_within,
        }
    }
}
