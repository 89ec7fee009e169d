//! Finds the records that have made a topic refuse a commit (KIP-779).
//!
//! The error of a commit names only a partition. So the records are sent again, in batches whose content is known.
//!
//! Invariant: every transaction here is aborted. It has its own transactional id, so it can't undo the fencing of a stale task.

use std::collections::BTreeMap;
use std::ops::Range;

use mainstem_client::{
    Cluster, RejectedRecord, SendError, TransactionError, TransactionalWriter, WriterOptions,
};
use mainstem_jobs::{LogError, TopicPartition};
use mainstem_protocol::ErrorCode;
use mainstem_protocol::batch::BatchBuilder;

use super::Task;
use crate::limits::{PROBE_BYTES, PROBE_TIME};

/// A topic has refused a batch for its content, so another attempt would fail too.
#[derive(Debug, thiserror::Error)]
#[error("topic {} refuses a record: {message} [{code}]", place.0)]
pub(super) struct Refusal {
    pub(super) place: TopicPartition,
    pub(super) code: ErrorCode,
    message: String,
    named: Vec<RejectedRecord>,
}

impl Refusal {
    pub(super) fn of(error: &LogError) -> Option<Self> {
        let LogError::Write(TransactionError::Send(error)) = error else {
            return None;
        };
        let first = match error {
            SendError::Stopped(cause) => &**cause,
            error => error,
        };
        let SendError::Rejected {
            topic,
            partition,
            code,
            message,
            records,
        } = first
        else {
            return None;
        };
        let refusal = Self {
            place: (topic.clone(), *partition),
            code: *code,
            message: message.clone(),
            named: records.to_vec(),
        };
        let is_invalid = matches!(code, ErrorCode::InvalidRecord | ErrorCode::InvalidTimestamp);
        (is_invalid || refusal.is_for_size()).then_some(refusal)
    }

    pub(super) fn is_for_size(&self) -> bool {
        matches!(
            self.code,
            ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge
        )
    }
}

/// The causes, by the index of their record.
pub(super) type Blame = BTreeMap<usize, String>;

/// Builds the batch with these of the topic's records.
type Build<'a> = &'a dyn Fn(Range<usize>) -> BatchBuilder;

struct Probe<'a> {
    writer: TransactionalWriter,
    place: &'a TopicPartition,
    build: Build<'a>,
}

/// Looks among the `count` records of the refusing topic. The result is empty if it takes each of them.
pub(super) async fn blame(
    task: &Task,
    refusal: &Refusal,
    count: usize,
    build: Build<'_>,
) -> Result<Blame, LogError> {
    let cluster = Cluster::connect(task.cluster.clone()).await?;
    let options = WriterOptions {
        timeout: PROBE_TIME,
        ..WriterOptions::default()
    };
    let id = task.names.probe_id(&task.id);
    let mut probe = Probe {
        writer: TransactionalWriter::claim(&cluster, &id, options).await?,
        place: &refusal.place,
        build,
    };
    let sizes = Vec::from_iter((0..count).map(|at| build(at..at + 1).size_estimate()));
    match refusal.is_for_size() {
        true => probe.find_large(&sizes).await,
        false => probe.find_invalid(&sizes).await,
    }
}

impl Probe<'_> {
    /// Searches for the limit from the largest record down, because few are above it.
    async fn find_large(&mut self, sizes: &[usize]) -> Result<Blame, LogError> {
        let mut order = Vec::from_iter(0..sizes.len());
        order.sort_by_key(|index| std::cmp::Reverse(sizes[*index]));
        // `order[..refused]` are too large, and `order[taken..]` aren't.
        let (mut refused, mut taken) = (0, order.len());
        while refused < taken {
            let at = (2 * refused).min(usize::midpoint(refused, taken));
            match self.send(order[at]..order[at] + 1).await? {
                Some(refusal) if refusal.is_for_size() => refused = at + 1,
                _ => taken = at,
            }
        }
        let cause = |index: usize| {
            let bytes = sizes[index];
            format!("it takes {bytes} bytes, which is more than the topic's max.message.bytes")
        };
        Ok(order[..refused].iter().map(|&at| (at, cause(at))).collect())
    }

    async fn find_invalid(&mut self, sizes: &[usize]) -> Result<Blame, LogError> {
        let (mut blame, mut open) = (Blame::new(), Vec::new());
        open.push(0..sizes.len());
        while let Some(range) = open.pop() {
            if range.len() == 1 || sizes[range.clone()].iter().sum::<usize>() <= PROBE_BYTES {
                let Some(refusal) = self.send(range.clone()).await? else {
                    continue;
                };
                let known = blame.len();
                blame.extend(refusal.named.iter().filter_map(|record| {
                    let index = range.clone().nth(record.index.try_into().ok()?)?;
                    Some((
                        index,
                        record.message.as_ref().unwrap_or(&refusal.message).clone(),
                    ))
                }));
                if range.len() == 1 {
                    blame.entry(range.start).or_insert(refusal.message);
                }
                if blame.len() > known {
                    continue;
                }
            }
            let middle = usize::midpoint(range.start, range.end);
            open.extend([middle..range.end, range.start..middle]);
        }
        Ok(blame)
    }

    async fn send(&mut self, range: Range<usize>) -> Result<Option<Refusal>, LogError> {
        let sent = match self
            .writer
            .append_batch(self.place, (self.build)(range))
            .await
        {
            Ok(delivery) => delivery.await.map_err(TransactionError::from),
            Err(error) => Err(error),
        };
        self.writer.abort().await?;
        match sent.map_err(LogError::from) {
            Ok(_) => Ok(None),
            Err(error) => Refusal::of(&error).map(Some).ok_or(error),
        }
    }
}
