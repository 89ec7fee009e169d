//! The task of a sink connector. It gives the loop of `mainstem-jobs` its converters, its transforms and its [`Marks`].

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use mainstem_client::Record;
use mainstem_jobs::limits::SINK_CHUNK;
use mainstem_jobs::{
    Copying, InputPosition, JobError, JobLog, JobSink, LogTopic, Outlet, Refused, report_if_slow,
};
use mainstem_plugin::{self as plugin, BadRecord, Error};
use mainstem_protocol::Str;

use super::calling::transform_all;
use super::calls::Calls;
use super::inputs::{Marks, find_inputs};
use super::letters::Rejection;
use super::stages::{Failure, Stages};
use super::{Task, TaskError, lock};
use crate::topics::offsets::Offsets;

struct Converting<'a> {
    task: &'a Task,
    stages: Stages,
    calls: Calls<'a>,
    committed_at: Instant,
    outlet: Outlet,
    /// One for each prepared record. `None` if a transform drops it.
    converted: Vec<Result<Option<plugin::Record>, Failure>>,
    dropped: usize,
}

/// Runs until the task is stopped, or its partitions change.
pub(super) async fn run(
    task: &Task,
    log: &mut impl JobLog,
    sink: Box<dyn plugin::Sink>,
    (offsets, counts): (&Offsets, Offsets),
) -> Result<(), TaskError> {
    let (name, mut stages) = (task.id.to_string(), Stages::new(&task.plan)?);
    let mut sink = Converting {
        task,
        calls: Calls::connect(task, &mut stages, counts).await?,
        stages,
        committed_at: Instant::now(),
        outlet: Outlet::new(sink, task.plan.tolerates_errors()),
        converted: Vec::new(),
        dropped: 0,
    };
    let claimed = find_inputs(task, log).await?;
    let kept = report_if_slow(log, &name, &task.status, sink.claim(&claimed)).await?;
    // Until the claim, the previous owner could move past the log ends that were found.
    let topics = find_inputs(task, log).await?;
    if !LogTopic::are_same(&claimed, &topics) {
        return Ok(());
    }
    let kept = (&kept[..], sink.outlet.keeps_positions());
    let marks = Marks::open(task, log, topics, kept, offsets).await?;
    task.status.note_started();
    let copying = Copying::new(&name, &task.status, &mut sink, marks);
    copying.run(log).await
}

impl Converting<'_> {
    fn refusal(&self, cause: BadRecord) -> Rejection {
        Rejection {
            stage: "TASK_PUT",
            class: self.task.plan.connector.class,
            cause,
        }
    }

    fn refusals(&self, refused: Vec<Refused<BadRecord>>) -> Vec<Refused<Rejection>> {
        let refused = refused.into_iter();
        refused
            .map(|(record, cause)| (record, self.refusal(cause)))
            .collect()
    }
}

impl JobSink<Rejection> for Converting<'_> {
    type Error = Error;

    async fn claim(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
    ) -> Result<Vec<InputPosition>, Error> {
        self.outlet.claim(topics).await
    }

    async fn prepare(&mut self, records: &[Record]) -> Result<(), JobError> {
        let tolerates_errors = self.task.plan.tolerates_errors();
        let has_calls = self.calls.round().is_some();
        self.converted.reserve(records.len());
        for record in records {
            let topic = &self.outlet.partition_of(record).topic;
            let converted = match has_calls {
                true => self.stages.decode_record(topic, record).await.map(Some),
                false => self.stages.read(topic, record).await,
            };
            let is_last = match &converted {
                Ok(_) => false,
                Err(Failure::Rejected(_)) => !tolerates_errors,
                Err(Failure::Interrupted(_)) => true,
            };
            self.converted.push(converted);
            if is_last {
                break;
            }
        }
        Ok(())
    }

    fn chunk_records(&self) -> usize {
        self.calls.round().unwrap_or(SINK_CHUNK)
    }

    async fn call_functions(
        &mut self,
        log: &mut impl JobLog,
        stored: &[Record],
    ) -> Result<(), JobError> {
        if self.calls.round().is_none() {
            return Ok(());
        }
        let mut records = Vec::new();
        for converted in std::mem::take(&mut self.converted) {
            records.push(match converted {
                Ok(record) => Ok(record),
                Err(Failure::Rejected(rejection)) => Err(rejection),
                // The task starts again, so no call would be of use.
                Err(interrupted) => {
                    self.converted.push(Err(interrupted));
                    return Ok(());
                }
            });
        }
        let origin = |at: usize| {
            let Record {
                topic,
                partition,
                offset,
                ..
            } = &stored[at];
            format!("{topic}\0{partition}\0{offset}")
        };
        transform_all(
            (&mut self.stages, &mut self.calls),
            log,
            &mut records,
            &origin,
        )
        .await?;
        self.converted
            .extend(records.into_iter().map(|it| it.map_err(Failure::from)));
        Ok(())
    }

    fn add(&mut self, records: &[Record]) -> Result<Vec<(usize, Rejection)>, Error> {
        let (converted, mut rejected) = (std::mem::take(&mut self.converted), Vec::new());
        for (at, (record, converted)) in records.iter().zip(converted).enumerate() {
            let rejection = match converted {
                Ok(Some(converted)) => match self.outlet.put(record, converted) {
                    Ok(()) => continue,
                    Err(cause) => self.refusal(cause),
                },
                Ok(None) => {
                    self.dropped += 1;
                    continue;
                }
                Err(Failure::Rejected(rejection)) => rejection,
                Err(Failure::Interrupted(error)) => return Err(error),
            };
            rejected.push((at, rejection));
            // The task fails at this record, so the sink must not get later ones.
            if !self.task.plan.tolerates_errors() {
                break;
            }
        }
        Ok(rejected)
    }

    fn is_due(&self, since: Duration) -> bool {
        self.outlet.is_due(since)
    }

    fn is_congested(&self) -> bool {
        // A crash would lose the answers.
        let has_answers = self.calls.round().is_some();
        self.outlet.is_congested()
            || (has_answers && self.outlet.is_due(self.committed_at.elapsed()))
    }

    fn has_stored_positions(&self) -> bool {
        self.outlet.has_stored_positions()
    }

    fn repeats_commits(&self) -> bool {
        self.outlet.repeats_commits()
    }

    fn stamp_commit(&mut self, stamp: i64) {
        self.outlet.stamp_commit(stamp);
    }

    async fn commit(
        &mut self,
        positions: &[InputPosition],
    ) -> Result<Vec<Refused<Rejection>>, Error> {
        let refused = self.outlet.commit(positions).await?;
        if refused.is_empty() {
            self.committed_at = Instant::now();
            lock(&self.task.answers).note_commit();
            let dropped = self.outlet.take_dropped();
            lock(&self.task.notes).dropped += dropped as u64;
            self.dropped += dropped;
        }
        Ok(self.refusals(refused))
    }

    fn takes_parts(&self) -> bool {
        self.outlet.takes_parts() && self.task.tasks == 1
    }

    fn upserts(&self) -> bool {
        self.outlet.upserts()
    }

    async fn write_part(&mut self) -> Result<Vec<Refused<Rejection>>, Error> {
        let refused = self.outlet.write_part().await?;
        Ok(self.refusals(refused))
    }

    fn held(&self) -> &[InputPosition] {
        self.outlet.held()
    }

    fn take_dropped(&mut self) -> usize {
        std::mem::take(&mut self.dropped)
    }

    fn warning(&self) -> Option<String> {
        let text = self.outlet.warning()?;
        Some(self.task.describe(&text))
    }

    fn is_retriable(error: &Error) -> bool {
        matches!(error, Error::Retry(_))
    }

    fn unreachable(error: &Error) -> Option<&str> {
        error.unreachable()
    }

    fn is_fenced(error: &Error) -> bool {
        matches!(error, Error::Fenced)
    }
}
