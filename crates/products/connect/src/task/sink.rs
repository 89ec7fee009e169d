//! The loop of a sink: read, convert, transform, put, commit.
//!
//! Invariant: the dead letter of a record is durable before the sink's position passes it, and the group's offset moves last.

use std::collections::BTreeMap;

use mainstem_client::Record;
use mainstem_jobs::limits::{COMMIT_PAUSE, IDLE_WAIT, LOOK, OFFSETS_AGE, STEP_TIME};
use mainstem_jobs::{Log, Place, report_if_slow};
use mainstem_plugin::{BadRecord, Commit, Origin, Sink};

use super::inputs::Inputs;
use super::letters::Rejection;
use super::outbox::Outbox;
use super::stages::{Failure, Stages};
use super::{Task, TaskError, lock, since};
use crate::limits::{PENDING_BYTES, PROOF_AGE, STEP_BYTES};
use crate::topics::offsets::Offsets;

/// What the sink got since its last commit.
#[derive(Default)]
struct Pending {
    count: usize,
    bytes: usize,
    /// The timestamp of the first record.
    oldest: Option<i64>,
    /// The records as they were read, in case the sink refuses some. Empty unless errors are tolerated.
    originals: BTreeMap<Place, Vec<Record>>,
}

struct Running<'a> {
    task: &'a Task,
    sink: Box<dyn Sink>,
    offsets: &'a Offsets,
    inputs: Inputs,
    stages: Stages,
    letters: Outbox,
    pending: Pending,
    /// True if the sink kept records back at its last commit.
    is_holding: bool,
    committed_at: i64,
    /// When the task last proved that nobody has fenced it.
    proved_at: i64,
}

pub(super) async fn run(
    task: &Task,
    log: &mut impl Log,
    mut sink: Box<dyn Sink>,
    offsets: &Offsets,
) -> Result<(), TaskError> {
    let proved_at = log.now();
    let mut inputs = Inputs::find(task, log).await?;
    let partitions = inputs.partitions();
    let kept = report_if_slow(
        log,
        &task.id.to_string(),
        &task.status,
        sink.claim(&partitions),
    )
    .await?;
    // Until the claim, the previous owner could move past the log ends that were found.
    if !inputs.update(Inputs::find(task, log).await?) {
        return Ok(());
    }
    inputs.seek(task, log, &kept, offsets).await?;
    let mut running = Running {
        task,
        sink,
        offsets,
        inputs,
        stages: Stages::new(&task.plan)?,
        letters: Outbox::default(),
        pending: Pending::default(),
        is_holding: false,
        committed_at: log.now(),
        proved_at,
    };
    // In this order: a new mark vouches for the group's offset.
    running.publish(log).await?;
    running.write_letters(log).await?;
    task.status.note_started();
    running.copy(log).await
}

impl Running<'_> {
    /// Runs until the task is stopped, or its partitions change.
    async fn copy(&mut self, log: &mut impl Log) -> Result<(), TaskError> {
        let (status, mut looked_at) = (&self.task.status, log.now());
        loop {
            let mut is_last = match self.gather(log).await {
                // The records before the bad one are stored, so the offset points at it.
                Err(error @ TaskError::Intolerable { .. }) => {
                    return self.commit(log).await.and(Err(error));
                }
                gathered => gathered.map(|()| status.is_stopped())?,
            };
            if since(log, looked_at) >= LOOK {
                is_last |= !self.inputs.update(Inputs::find(self.task, log).await?);
                looked_at = log.now();
            }
            let age = since(log, self.committed_at);
            let is_due = is_last || self.pending.bytes >= PENDING_BYTES || self.sink.is_due(age);
            if (is_due && !self.inputs.is_committed()) || age >= OFFSETS_AGE {
                self.commit(log).await?;
            } else if self.letters.topics().next().is_some() {
                self.write_letters(log).await?;
            }
            status.set_lag(self.inputs.lag());
            if status.lag() == 0 {
                status.recover();
            }
            if is_last {
                return Ok(());
            }
        }
    }

    /// Passes records to the sink until the input is drained, the step is large, or its time is over.
    async fn gather(&mut self, log: &mut impl Log) -> Result<(), TaskError> {
        let mut wait = if self.inputs.is_committed() {
            LOOK
        } else {
            IDLE_WAIT
        };
        let (limit, mut began) = (self.pending.bytes + 4 * STEP_BYTES, None);
        let may_rest = self.inputs.is_committed() && self.inputs.lag() == 0;
        loop {
            let records = async {
                match may_rest && began.is_none() {
                    true => log.rest().await,
                    false => log.poll(wait).await,
                }
            };
            let Some(records) = self.task.unless_stopped(records).await.transpose()? else {
                break;
            };
            let began = *began.get_or_insert(log.now());
            self.task.status.note_read(records.len());
            for run in records.chunk_by(|left, right| {
                left.partition == right.partition && left.topic == right.topic
            }) {
                self.put(run, began).await?;
            }
            self.inputs.advance(log);
            if records.is_empty()
                || self.pending.bytes >= limit
                || self.letters.is_full()
                || since(log, began) >= STEP_TIME
            {
                break;
            }
            wait = COMMIT_PAUSE.saturating_sub(since(log, self.committed_at));
        }
        Ok(())
    }

    /// Passes records of one partition to the sink.
    async fn put(&mut self, records: &[Record], now: i64) -> Result<(), TaskError> {
        let (task, Some(first)) = (self.task, records.first()) else {
            return Ok(());
        };
        let place = (first.topic.clone(), first.partition);
        let Some(input) = self.inputs.places.get_mut(&place) else {
            return Ok(());
        };
        lock(&task.notes).topics.insert(first.topic.clone(), now);
        self.pending.oldest.get_or_insert(first.timestamp);
        let tolerates_errors = task.plan.tolerates_errors();
        if tolerates_errors {
            self.pending
                .originals
                .entry(place)
                .or_default()
                .extend_from_slice(records);
        }
        for record in records {
            input.next = record.offset;
            self.pending.bytes += size(record);
            let origin = Origin {
                partition: input.partition.clone(),
                offset: record.offset,
            };
            let rejection = match self.stages.read(&input.partition.topic, record).await {
                Ok(Some(decoded)) => self
                    .sink
                    .put(origin, decoded)
                    .map(|()| self.pending.count += 1)
                    .err()
                    .map(|cause| refusal(task, cause)),
                Ok(None) => None,
                Err(Failure::Rejected(rejection)) => Some(rejection),
                Err(Failure::Interrupted(error)) => return Err(error.into()),
            };
            match rejection {
                Some(rejection) if !tolerates_errors => {
                    return Err(
                        rejection.fatal(&record.topic, Some((record.partition, record.offset)))
                    );
                }
                Some(rejection) if input.mark.add_letter(record.offset) => {
                    rejection.tolerate(task, record, &mut self.letters);
                }
                _ => {}
            }
            input.next += 1;
        }
        Ok(())
    }

    async fn commit(&mut self, log: &mut impl Log) -> Result<(), TaskError> {
        let (task, positions) = (self.task, self.inputs.positions());
        let held = loop {
            // A cache or a file can't fence. After a long pause, this worker would write old records over those of its successor.
            if task.status.is_stopped() || since(log, self.proved_at) >= PROOF_AGE {
                self.proved_at = log.now();
                self.inputs.renew_a_mark();
            }
            self.write_letters(log).await?;
            // Often only a transaction marker was read. That isn't worth a commit in a database, or a snapshot in a lake.
            if self.pending.bytes == 0 && !self.is_holding {
                break Vec::new();
            }
            match report_if_slow(
                log,
                &task.id.to_string(),
                &task.status,
                self.sink.commit(&positions),
            )
            .await?
            {
                Commit::Stored => break Vec::new(),
                Commit::Holding(held) => break held,
                Commit::Refused(refused) => refused
                    .into_iter()
                    .try_for_each(|(origin, cause)| self.refuse(&origin, cause))?,
            }
        };
        self.is_holding = !held.is_empty();
        self.inputs.commit(&held);
        self.publish(log).await?;
        self.committed_at = log.now();
        let Pending { count, oldest, .. } = std::mem::take(&mut self.pending);
        task.status.note_committed(
            count,
            oldest.unwrap_or(self.committed_at),
            self.committed_at,
        );
        Ok(())
    }

    /// Handles a record that the sink took, but can't store.
    fn refuse(&mut self, origin: &Origin, cause: BadRecord) -> Result<(), TaskError> {
        let rejection = refusal(self.task, cause);
        let place: Place = (
            origin.partition.topic.as_ref().into(),
            origin.partition.index,
        );
        let originals = self
            .pending
            .originals
            .get(&place)
            .map_or(&[][..], Vec::as_slice);
        let found = originals.binary_search_by_key(&origin.offset, |record| record.offset);
        let (Ok(at), Some(input)) = (found, self.inputs.places.get_mut(&place)) else {
            return Err(rejection.fatal(&place.0, Some((place.1, origin.offset))));
        };
        self.pending.count = self.pending.count.saturating_sub(1);
        if input.mark.add_letter(origin.offset) {
            rejection.tolerate(self.task, &originals[at], &mut self.letters);
        }
        Ok(())
    }

    /// Even without letters, this fails if a topic was replaced while it was read.
    async fn write_letters(&mut self, log: &mut impl Log) -> Result<(), TaskError> {
        self.letters
            .commit(self.task, log, &self.inputs.take_marks(self.offsets))
            .await
    }

    async fn publish(&self, log: &mut impl Log) -> Result<(), TaskError> {
        if !self.inputs.places.is_empty() {
            log.publish(&self.task.plan.group(), &self.inputs.committed())
                .await?;
        }
        Ok(())
    }
}

fn refusal(task: &Task, cause: BadRecord) -> Rejection {
    Rejection {
        stage: "TASK_PUT",
        class: task.plan.connector.class,
        cause,
    }
}

/// The memory that a record takes.
fn size(record: &Record) -> usize {
    let values = record
        .headers
        .iter()
        .map(|(_, value)| value)
        .chain([&record.key, &record.value]);
    size_of::<Record>() + values.flatten().map(bytes::Bytes::len).sum::<usize>()
}
