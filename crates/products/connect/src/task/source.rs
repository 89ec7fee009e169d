//! The loop of a source: poll, transform, convert, commit.
//!
//! Invariant: records, dead letters and offsets of a step are in one transaction, and the source learns of it only afterwards.

use bytes::Bytes;
use mainstem_convert::json::{DecimalFormat, write_plain};
use mainstem_jobs::Log;
use mainstem_jobs::limits::{COMMIT_PAUSE, STEP_TIME};
use mainstem_plugin::{Datum, Record, Source};

use super::outbox::Outbox;
use super::stages::{Failure, Stages};
use super::{Task, TaskError, lock, since};
use crate::topics::Entry;
use crate::topics::offsets::Offsets;

/// What a transaction holds, besides the outbox.
#[derive(Default)]
struct Step {
    offsets: Vec<Entry>,
    written: usize,
    is_drained: bool,
}

struct Running<'a> {
    task: &'a Task,
    source: Box<dyn Source>,
    offsets: &'a Offsets,
    stages: Stages,
    outbox: Outbox,
}

pub(super) async fn run(
    task: &Task,
    log: &mut impl Log,
    source: Box<dyn Source>,
    offsets: &Offsets,
) -> Result<(), TaskError> {
    let mut running = Running {
        task,
        source,
        offsets,
        stages: Stages::new(&task.plan)?,
        outbox: Outbox::default(),
    };
    task.status.note_started();
    // A commit isn't interrupted: an open transaction would hold back all readers until it times out.
    while let Some(step) = task
        .status
        .unless_stopped(running.gather(log))
        .await
        .transpose()?
    {
        running.commit(log, &step).await?;
        if step.is_drained {
            log.sleep(COMMIT_PAUSE).await;
        }
    }
    Ok(())
}

impl Running<'_> {
    /// Polls until the source is drained, the step is large, or its time is over.
    async fn gather(&mut self, log: &impl Log) -> Result<Step, TaskError> {
        let (began, mut step) = (log.now(), Step::default());
        while !step.is_drained && !self.outbox.is_full() && since(log, began) < STEP_TIME {
            let batch = self.source.poll().await?;
            self.task.status.note_read(batch.records.len());
            step.written += self.write(batch.records).await?;
            for moved in batch.offsets {
                let entry = self.offsets.entry(&moved.partition, Some(moved.offset));
                step.offsets.retain(|earlier| earlier.key != entry.key);
                step.offsets.push(entry);
            }
            step.is_drained = !batch.has_more;
        }
        Ok(step)
    }

    /// Returns how many records were neither dropped nor bad.
    async fn write(&mut self, records: Vec<Record>) -> Result<usize, TaskError> {
        let (tolerates_errors, mut written) = (self.task.plan.tolerates_errors(), 0);
        for record in records {
            let (topic, original) = (
                record.topic.clone(),
                tolerates_errors.then(|| record.clone()),
            );
            match (self.stages.write(record, &mut self.outbox).await, original) {
                (Ok(is_written), _) => written += usize::from(is_written),
                (Err(Failure::Interrupted(error)), _) => return Err(error.into()),
                (Err(Failure::Rejected(rejection)), None) => {
                    return Err(rejection.fatal(&topic, None));
                }
                (Err(Failure::Rejected(rejection)), Some(original)) => {
                    rejection.tolerate(self.task, &as_json(&original), &mut self.outbox);
                }
            }
        }
        Ok(written)
    }

    async fn commit(&mut self, log: &mut impl Log, step: &Step) -> Result<(), TaskError> {
        let (task, began) = (self.task, log.now());
        lock(&task.notes)
            .topics
            .extend(self.outbox.topics().map(|topic| (topic.clone(), began)));
        self.outbox.commit(task, log, &step.offsets).await?;
        let written = step.written.saturating_sub(self.outbox.take_refused());
        task.status.note_committed(written, began, log.now());
        self.source.committed().await?;
        lock(&task.notes).warning = self.source.warning().map(|warning| task.describe(&warning));
        Ok(())
    }
}

/// A record of a source has no original bytes, so its dead letter is plain JSON.
fn as_json(record: &Record) -> mainstem_client::Record {
    let json = |datum: &Datum| {
        let mut out = Vec::new();
        if write_plain(
            datum.schema.as_deref(),
            &datum.value,
            DecimalFormat::Numeric,
            &mut out,
        )
        .is_err()
        {
            out = format!("{:?}", datum.value).into_bytes();
        }
        (!datum.value.is_null()).then(|| Bytes::from(out))
    };
    mainstem_client::Record {
        topic: record.topic.as_ref().into(),
        partition: -1,
        offset: -1,
        timestamp: record.timestamp.unwrap_or(-1),
        key: json(&record.key),
        value: json(&record.value),
        headers: record
            .headers
            .iter()
            .map(|header| (header.name.clone().into(), json(&header.value)))
            .collect(),
    }
}
