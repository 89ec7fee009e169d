//! The consumed topic: its partitions, where to start, and whether it still exists.

use std::time::{Duration, Instant};

use mainstem_client::{ClientError, Cluster, ConsumerOptions, Isolation, OffsetSpec, StartOffset};
use mainstem_protocol::{ErrorCode, Str};
pub(super) use mainstem_terminal::printer::PartitionOffsets;
use mainstem_terminal::spelling::StartPosition;

use crate::cli::{ConsumeOptions, Global};
use crate::commands::{chosen_partitions, existing_topic};
use crate::failure::Failure;
use crate::limits::{OPEN_TRANSACTION_POLL, OPEN_TRANSACTION_WAIT};
use crate::output::{say, thousands};

/// How long to wait before a retry.
const PAUSE: Duration = Duration::from_millis(200);

pub(super) struct Source {
    pub(super) cluster: Cluster,
    pub(super) topic: Str,
    pub(super) partitions: Vec<i32>,
    /// Distinguishes the topic from a later one with the same name.
    id: String,
    isolation: Isolation,
}

impl Source {
    /// All partitions of a topic, or only the requested one.
    pub(super) async fn find(cluster: Cluster, options: &ConsumeOptions) -> Result<Self, Failure> {
        let name = options.topic.as_str();
        let topic = existing_topic(&cluster, name).await?;
        let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        Ok(Self {
            cluster,
            topic: Str::from(name),
            partitions: chosen_partitions(name, count, options.partition)?,
            id: topic.id,
            // A queue has its own isolation level, and ends where the log does.
            isolation: match options.uncommitted || options.share.is_some() {
                true => Isolation::ReadUncommitted,
                false => Isolation::ReadCommitted,
            },
        })
    }

    /// Records may be deleted faster than they are printed. Then this continues at the first one that still exists.
    pub(super) fn reading(&self) -> ConsumerOptions {
        ConsumerOptions {
            isolation: self.isolation,
            reset: Some(StartOffset::Earliest),
            ..ConsumerOptions::default()
        }
    }

    /// How far each partition can be read now.
    pub(super) async fn ends(&self) -> Result<PartitionOffsets, Failure> {
        let end = match self.isolation {
            Isolation::ReadCommitted => OffsetSpec::LastStable,
            Isolation::ReadUncommitted => OffsetSpec::Latest,
        };
        self.offsets(end).await
    }

    /// The end of the records that exist now. A commit returns before its records are visible, so this waits a little for open transactions.
    pub(super) async fn settled_ends(&self, global: &Global) -> Result<PartitionOffsets, Failure> {
        let mut ends = self.offsets(OffsetSpec::Latest).await?;
        if self.isolation == Isolation::ReadUncommitted {
            return Ok(ends);
        }
        let deadline = Instant::now() + OPEN_TRANSACTION_WAIT;
        loop {
            let mut held = self.ends().await?;
            held.retain(|place, stable| ends.get(place).is_some_and(|end| *stable < *end));
            let Some(((_, partition), offset)) = held.first_key_value() else {
                break;
            };
            if Instant::now() >= deadline {
                let text = format!(
                    "stopping at an open transaction, at offset {offset} of partition {partition}; to read past it: --uncommitted"
                );
                say(global, &text);
                ends.extend(held);
                break;
            }
            tokio::time::sleep(OPEN_TRANSACTION_POLL).await;
        }
        Ok(ends)
    }

    /// The first offset of each partition, or the offset after its last record.
    pub(super) async fn offsets(&self, spec: OffsetSpec) -> Result<PartitionOffsets, Failure> {
        let partitions = self.partitions.iter();
        let places: Vec<_> = partitions
            .map(|partition| (self.topic.clone(), *partition))
            .collect();
        Ok(self.cluster.offsets(&places, spec).await?)
    }

    /// Where each partition starts for `--offset`. A partition without this offset starts at its nearest one. Fails if no partition has it.
    pub(super) async fn at(&self, place: StartPosition) -> Result<PartitionOffsets, Failure> {
        // An offset after an open transaction exists, although it can't be read yet.
        let ends = match place {
            StartPosition::At(_) => self.offsets(OffsetSpec::Latest).await?,
            _ => self.ends().await?,
        };
        let starts = self.offsets(OffsetSpec::Earliest).await?;
        let kept = ends.into_iter().map(|(place, end)| {
            let start = starts.get(&place).copied().unwrap_or(0).min(end);
            (place, start, end)
        });
        let kept: Vec<_> = kept.collect();
        if let StartPosition::At(offset) = place
            && !kept
                .iter()
                .any(|(_, start, end)| (*start..=*end).contains(&offset))
        {
            let first = kept.iter().map(|(_, start, _)| *start).min().unwrap_or(0);
            let next = kept.iter().map(|(_, _, end)| *end).max().unwrap_or(0);
            return Err(Failure::with_hint(
                format!("topic {} has no offset {}", self.topic, thousands(offset)),
                format!(
                    "it has {} up to {}; a time can be given too: --from-time -1h",
                    thousands(first),
                    thousands(next)
                ),
            ));
        }
        let mut offsets = PartitionOffsets::new();
        for (partition, start, end) in kept {
            let offset = match place {
                StartPosition::Beginning => start,
                StartPosition::End => end,
                StartPosition::At(offset) => offset.clamp(start, end),
                StartPosition::Last(count) => self
                    .cluster
                    .before_seals(&partition, end.saturating_sub(count))
                    .await
                    .max(start),
            };
            offsets.insert(partition, offset);
        }
        Ok(offsets)
    }

    /// Waits before a retry. Fails if a retry can't help, or if the topic was deleted.
    pub(super) async fn recover(&self, error: ClientError) -> Result<(), Failure> {
        if !error.is_retriable() {
            return Err(error.into());
        }
        if error.code() == Some(ErrorCode::UnknownTopicOrPartition) {
            self.check_exists().await?;
        }
        tokio::time::sleep(PAUSE).await;
        Ok(())
    }

    /// Fails if the topic was deleted.
    pub(super) async fn check_exists(&self) -> Result<(), Failure> {
        let topic = &self.topic;
        let (what, hint) = match self.cluster.find_topic(topic).await? {
            Some(found) if found.id == self.id => return Ok(()),
            Some(_) => (
                "deleted and created again",
                format!("read the new one: mainstem consume {topic} --from-beginning"),
            ),
            None => (
                "deleted",
                format!("create it again: mainstem topic create {topic}"),
            ),
        };
        let message = format!("topic \"{topic}\" was {what} while it was read");
        Err(Failure::with_hint(message, hint))
    }
}
