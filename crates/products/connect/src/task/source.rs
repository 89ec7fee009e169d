//! The loop of a source: poll, transform, convert, commit.
//!
//! Invariant: records, dead letters and offsets of a step are in one transaction, and the source learns of it only afterwards.
//!
//! If the source has transactions, a step ends between two of them, unless one is too large. [`SourcePoints`] publishes those ends.

use std::collections::BTreeSet;

use bytes::Bytes;
use mainstem_access::{Operation, Resource};
use mainstem_convert::json::{DecimalFormat, write_plain};
use mainstem_jobs::JobLog;
use mainstem_jobs::limits::{COMMIT_PAUSE, STEP_TIME};
use mainstem_plugin::{Batch, Datum, DriftKind, Record, Source};
use mainstem_problem::{Problem, ProblemKind};
use mainstem_protocol::Str;

use super::calling::{origin_in_source, transform_all};
use super::calls::Calls;
use super::drifts::Drifts;
use super::last_versions::LastVersions;
use super::outbox::Outbox;
use super::points::SourcePoints;
use super::stages::{Failure, Stages, Transformed};
use super::{Task, TaskError, lock, since};
use crate::captures;
use crate::limits::{RECOVERY_POINT_LOOK, STEP_BYTES, TRANSACTION_WAIT};
use crate::topics::Entry;
use crate::topics::offsets::Offsets;

/// What a transaction holds, besides the outbox.
#[derive(Default)]
struct Step {
    offsets: Vec<Entry>,
    /// The records that wait for the calls of a transform.
    waiting: Vec<Record>,
    written: usize,
    is_drained: bool,
}

struct Running<'a> {
    task: &'a Task,
    source: Box<dyn Source>,
    offsets: &'a Offsets,
    stages: Stages,
    calls: Calls<'a>,
    outbox: Outbox,
    last_versions: LastVersions<'a>,
    /// `None` if the source has no transactions.
    points: Option<SourcePoints>,
    /// See [`captures::pattern`].
    pattern: Option<Str>,
    /// The topics whose drifts the source was last asked to end. It keeps those with a cause that lasts.
    verified: Vec<String>,
    /// When the source last got the cluster's recovery point.
    informed_at: i64,
}

pub(super) async fn run(
    task: &Task,
    log: &mut impl JobLog,
    source: Box<dyn Source>,
    (offsets, counts): (&Offsets, Offsets),
) -> Result<(), TaskError> {
    let mut stages = Stages::new(&task.plan)?;
    let id = task.names.transactional_id(&task.id);
    let points = match source.has_transactions() {
        true => {
            let mut drifts = Drifts::new(&task.id.connector, task.plan.repairs_drift());
            drifts.update(source.drifts(), &mut |it| {
                stages.route(it.into())[..].into()
            });
            Some(SourcePoints::start(log, id, (source.is_in_transaction(), drifts)).await?)
        }
        false => None,
    };
    let mut running = Running {
        pattern: points
            .as_ref()
            .and_then(|_| captures::pattern(&task.plan.config)),
        points,
        verified: Vec::new(),
        informed_at: 0,
        task,
        source,
        offsets,
        calls: Calls::connect(task, &mut stages, counts).await?,
        stages,
        outbox: Outbox::default(),
        last_versions: LastVersions::new(task),
    };
    task.status.note_started();
    // A commit isn't interrupted: an open transaction would hold back all readers until it times out.
    while let Some(mut step) = task
        .status
        .unless_stopped(running.gather(log))
        .await
        .transpose()?
    {
        running.call(log, &mut step).await?;
        running.commit(log, &step).await?;
        if step.is_drained {
            log.sleep(COMMIT_PAUSE).await;
        }
    }
    Ok(())
}

impl Running<'_> {
    /// Polls until the source is drained, the step is large, or its time is over.
    async fn gather(&mut self, log: &mut impl JobLog) -> Result<Step, TaskError> {
        let (began, mut step) = (log.now(), Step::default());
        let (round, is_rest) = (self.calls.round(), self.source.is_in_transaction());
        loop {
            let mut batch = self.source.poll().await?;
            self.task.status.note_read(batch.records.len());
            for topic in self.source.take_new_topics() {
                self.outbox.include(&self.stages.route(topic.into()));
            }
            self.add(log, &mut batch, &mut step).await?;
            for moved in batch.offsets {
                let entry = self.offsets.entry(&moved.partition, Some(moved.offset));
                step.offsets.retain(|earlier| earlier.key != entry.key);
                step.offsets.push(entry);
            }
            step.is_drained = !batch.has_more;
            let is_within = |steps: usize, time| {
                self.outbox.memory() < steps * STEP_BYTES
                    && round.is_none_or(|round| step.waiting.len() < steps * round)
                    && since(log, began) < time
            };
            let goes_on = match (is_rest, self.source.is_in_transaction()) {
                (false, true) => is_within(2, TRANSACTION_WAIT),
                // The next transaction may be large, too, and readers would have to wait for both.
                (true, false) => false,
                _ => !step.is_drained && is_within(1, STEP_TIME),
            };
            if !goes_on {
                self.last_versions.end_step();
                return Ok(step);
            }
        }
    }

    /// Completes the records of a batch, and adds them to the step.
    async fn add(
        &mut self,
        log: &mut impl JobLog,
        batch: &mut Batch,
        step: &mut Step,
    ) -> Result<(), TaskError> {
        let (records, mut incomplete) = (std::mem::take(&mut batch.records), BTreeSet::new());
        Box::pin(self.last_versions.catch_up(log, &mut self.stages, &records)).await?;
        let waits = self.calls.round().is_some();
        for mut record in records {
            let is_repairable = record.unsent.as_ref().is_some_and(|it| it.is_repairable);
            let is_copy = record
                .unsent
                .as_ref()
                .is_some_and(|it| it.copy_number.is_some());
            let (stages, outbox) = (&mut self.stages, &self.outbox);
            if !self
                .last_versions
                .complete(stages, outbox, &mut record)
                .await?
            {
                if incomplete.insert(record.topic.clone()) {
                    batch
                        .offsets
                        .extend(self.source.note_incomplete(&record.topic));
                }
                // The row stays as it was until its repair, so that no reader gets a placeholder.
                if is_copy || (is_repairable && self.will_repair(&record.topic)) {
                    continue;
                }
            }
            match waits {
                true => step.waiting.push(record),
                false => step.written += self.transform_and_write(record).await?,
            }
        }
        Ok(())
    }

    /// True if the source has reported the topic's missing values, and its key is still the same. A repair adds no rows to a topic
    /// that has lost its oldest records.
    fn will_repair(&self, topic: &str) -> bool {
        let drifts = self.source.drifts().iter();
        let kinds = drifts
            .filter(|it| it.topic == topic)
            .flat_map(|it| &it.kinds);
        self.last_versions.has_whole_log(topic)
            && kinds.clone().any(|it| *it == DriftKind::Columns)
            && kinds.clone().all(|it| *it != DriftKind::Key)
    }

    /// Transforms and writes the records that wait for calls.
    async fn call(&mut self, log: &mut impl JobLog, step: &mut Step) -> Result<(), TaskError> {
        let originals = std::mem::take(&mut step.waiting);
        if originals.is_empty() {
            return Ok(());
        }
        let mut records = Vec::from_iter(originals.iter().cloned().map(|it| Ok(Some(it))));
        let origin = |at: usize| origin_in_source(&originals[at]);
        transform_all(
            (&mut self.stages, &mut self.calls),
            log,
            &mut records,
            &origin,
        )
        .await?;
        for (record, original) in records.into_iter().zip(&originals) {
            let kept = self.task.plan.tolerates_errors().then_some(original);
            step.written += self.write(record, &original.topic, kept).await?;
        }
        Ok(())
    }

    async fn transform_and_write(&mut self, record: Record) -> Result<usize, TaskError> {
        let original = self.task.plan.tolerates_errors().then(|| record.clone());
        let (topic, record) = (record.topic.clone(), self.stages.transform(record));
        self.write(record, &topic, original.as_ref()).await
    }

    /// Returns 1 if the record is written. A bad one fails the task, unless there is an `original` for its dead letter.
    async fn write(
        &mut self,
        record: Transformed,
        topic: &str,
        original: Option<&Record>,
    ) -> Result<usize, TaskError> {
        match (self.stages.write(record, &mut self.outbox).await, original) {
            (Ok(is_written), _) => Ok(is_written.into()),
            (Err(Failure::Interrupted(error)), _) => Err(error.into()),
            (Err(Failure::Rejected(rejection)), None) => Err(rejection.fatal(topic, None)),
            (Err(Failure::Rejected(rejection)), Some(original)) => {
                rejection.tolerate(self.task, &as_json(original), &mut self.outbox);
                Ok(0)
            }
        }
    }

    async fn commit(&mut self, log: &mut impl JobLog, step: &Step) -> Result<(), TaskError> {
        let (task, began) = (self.task, log.now());
        lock(&task.notes)
            .topics
            .extend(self.outbox.topics().map(|topic| (topic.clone(), began)));
        if let Some(points) = &mut self.points {
            let (is_inside, letters) = (self.source.is_in_transaction(), task.plan.dead_letters());
            let topics = self.outbox.topics().cloned();
            let topics = Vec::from_iter(topics.filter(|it| Some(it) != letters.as_ref()));
            self.outbox.create_topics(task, log).await?;
            points.announce(log, &topics, is_inside).await?;
            let ends = self.outbox.commit_at(task, log, &step.offsets).await?;
            points.note_commit(log, (&topics, &ends), is_inside).await?;
            // The pattern holds back the views of all users.
            let is_own = |it: &&Str| task.rights.allows(Operation::Write, Resource::topic(it));
            let pattern = self.pattern.as_ref().filter(is_own);
            points
                .answers
                .answer(log, &mut *self.source, pattern)
                .await?;
        } else {
            self.outbox.commit(task, log, &step.offsets).await?;
        }
        lock(&task.answers).note_commit();
        let written = step.written.saturating_sub(self.outbox.take_refused());
        task.status.note_committed(written, began, log.now());
        if self.source.wants_recovery_point() && since(log, self.informed_at) >= RECOVERY_POINT_LOOK
        {
            self.informed_at = log.now();
            self.source
                .note_recovery_point(log.recovery().await?.point_age);
        }
        self.source.committed().await?;
        let repair = self.tell_readers(log).await?;
        let warning = self.source.warning().map(|it| it + &repair);
        let mut notes = lock(&task.notes);
        let kind = match self.source.drifts() {
            [] => ProblemKind::ConnectorWarning,
            _ => ProblemKind::Drifted,
        };
        notes.warning = warning.map(|warning| Problem::new(kind, task.describe(&warning)));
        (notes.snapshot, notes.has_committed) = (self.source.snapshot_progress(), true);
        Ok(())
    }

    /// Publishes the source's notes. Returns the line that its warning ends with.
    async fn tell_readers(&mut self, log: &mut impl JobLog) -> Result<String, TaskError> {
        let Some(points) = &mut self.points else {
            return Ok(String::new());
        };
        let (stages, source) = (&mut self.stages, &mut self.source);
        if (points.drifts).update(source.drifts(), &mut |it| {
            stages.route(it.into())[..].into()
        }) {
            points.note_drifts(log, &self.task.rights).await?;
        }
        if lock(&self.task.notes).drifts != source.drifts() {
            lock(&self.task.notes).drifts = source.drifts().to_vec();
        }
        if let Some(pattern) = self
            .pattern
            .as_ref()
            .filter(|_| !source.is_in_transaction())
        {
            points.end_snapshot(log, pattern).await?;
        }
        let verified = points.verified(log);
        if verified != self.verified && !verified.is_empty() {
            source.end_drifts(&verified);
        }
        self.verified = verified;
        Ok(match &points.drifts.repair {
            Some(command) if source.drifts().iter().any(|it| !it.is_recovery()) => format!(
                "\n{command} corrects the rows of tables with a key, and ends the warning once they are equal"
            ),
            _ => String::new(),
        })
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
        growths: 0,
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
