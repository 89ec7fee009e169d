//! `mainstem consume --share`: prints the records of a queue.
//!
//! Invariant: a record is accepted only after it was flushed to the output. A released record has used up a delivery, so the command
//! acquires no more than it may print.

use std::time::{Duration, Instant};

use mainstem_client::when::rfc3339;
use mainstem_client::{
    Acknowledgement, AcquiredRecord, ClientError, ConfigChange, ConfigTarget, GroupKind,
    MemberOptions, OffsetSpec, ShareConsumer, StartOffset,
};
use mainstem_protocol::ErrorCode;
use mainstem_terminal::printer::RecordPrinter;

use super::source::{PartitionOffsets, Source};
use super::{LEAVE, WAIT, group_start, is_start_given};
use crate::cli::{ConsumeOptions, Global};
use crate::failure::Failure;
use crate::output::{say, warn};

/// Records that are locked at a time. A slow reader of the output must take them before their locks expire.
const RECORDS_MAX: u32 = 100;
/// After so long without a record, `--until-end` says what it waits for.
const SILENCE: Duration = Duration::from_secs(5);
const START: &str = "share.auto.offset.reset";
const ISOLATION: &str = "share.isolation.level";

struct Queue<'a> {
    source: &'a Source,
    group: &'a str,
    /// The group's [`START`], and whether that is the default. `None` if the user may not see it.
    start: Option<(String, bool)>,
}

pub(super) async fn run(
    global: &Global,
    options: &ConsumeOptions,
    (source, group): (&Source, &str),
    ends: Option<PartitionOffsets>,
    mut printer: RecordPrinter,
) -> Result<(), Failure> {
    if options.committed || options.uncommitted {
        let level = if options.committed {
            "committed"
        } else {
            "uncommitted"
        };
        return Err(Failure::usage(
            format!("--{level} can't be combined with --share"),
            format!(
                "set it for the whole queue: mainstem config set --group {group} share.isolation.level=read_{level}"
            ),
        ));
    }
    let queue = Queue::find(source, group).await?;
    queue.skip_uncommitted().await?;
    if let Some(text) = queue.place(options).await? {
        say(global, &text);
    }
    let topics = [source.topic.clone()];
    let mut consumer = ShareConsumer::join(&source.cluster, MemberOptions::new(group), &topics);
    let read = tokio::select! {
        read = queue.read(global, &mut consumer, ends.as_ref(), &mut printer) => read,
        signal = crate::interrupted() => signal.and(Err(Failure::Interrupted)),
    };
    match tokio::time::timeout(LEAVE, consumer.leave()).await {
        Ok(Err(error)) if read.is_ok() => Err(error.into()),
        _ => read,
    }
}

impl<'a> Queue<'a> {
    async fn find(source: &'a Source, group: &'a str) -> Result<Self, Failure> {
        if let Some(found) = source.cluster.describe_group(group).await?
            && found.kind != GroupKind::Share
        {
            return Err(Failure::with_hint(
                format!(
                    "group {group} is a {} group, not a queue",
                    found.kind.name()
                ),
                "choose another name, or read with --group",
            ));
        }
        let target = ConfigTarget::Group(group.to_owned());
        let entries = source.cluster.configs(&target, Some(START)).await;
        let entry = entries.unwrap_or_default().pop();
        let start = entry.and_then(|entry| Some((entry.value?, entry.is_default)));
        Ok(Self {
            source,
            group,
            start,
        })
    }

    fn skips_old_records(&self) -> bool {
        matches!(&self.start, Some((start, _)) if start.eq_ignore_ascii_case("latest"))
    }

    async fn is_new(&self) -> Result<bool, Failure> {
        let offsets = self
            .source
            .cluster
            .group_offsets(self.group, GroupKind::Share)
            .await;
        let offsets = offsets.map_err(|error| match error {
            ClientError::Unsupported { address, .. } => Failure::with_hint(
                format!("{address} has no queues"),
                "upgrade it, or read with --group",
            ),
            error => error.into(),
        })?;
        Ok(offsets.keys().all(|(topic, _)| *topic != self.source.topic))
    }

    /// The level belongs to the whole queue, so only a queue that this command creates gets another one.
    async fn skip_uncommitted(&self) -> Result<(), Failure> {
        let (cluster, target) = (
            &self.source.cluster,
            ConfigTarget::Group(self.group.to_owned()),
        );
        let entry = cluster
            .configs(&target, Some(ISOLATION))
            .await
            .unwrap_or_default()
            .pop();
        if entry.is_some_and(|it| it.is_default)
            && cluster.describe_group(self.group).await?.is_none()
        {
            let change = ConfigChange::Set(ISOLATION.to_owned(), "read_committed".to_owned());
            if let Err(error) = cluster.alter_configs(&target, &[change], false).await {
                warn(&format!(
                    "queue {} gets uncommitted records too, because {ISOLATION} can't be set: {error}",
                    self.group
                ));
            }
        }
        Ok(())
    }

    /// Sets the start of a new queue, if the options ask for one. Returns what the user should know about the start.
    async fn place(&self, options: &ConsumeOptions) -> Result<Option<String>, Failure> {
        let (group, topic) = (self.group, &self.source.topic);
        let reset = format!("mainstem group reset {group} --topic {topic}");
        let continues = is_start_given(options).then(|| {
            format!("queue {group} continues where it stopped; to move it: {reset} --help")
        });
        if !self.is_new().await? {
            return Ok(continues);
        }
        // --until-end is about existing records, so it starts at the beginning unless the group has a start of its own.
        let is_implied = options.until_end && matches!(self.start, Some((_, true)));
        if !is_start_given(options) && !is_implied {
            let text = format!(
                "queue {group} starts at the end of {topic}; for old records: {reset} --to-earliest"
            );
            return Ok(self.skips_old_records().then_some(text));
        }
        let (spec, place) = match group_start(options) {
            StartOffset::Time(time) => (OffsetSpec::Time(time), format!("{} in", rfc3339(time))),
            StartOffset::Latest => (OffsetSpec::Latest, "the end of".to_owned()),
            _ => (OffsetSpec::Earliest, "the beginning of".to_owned()),
        };
        let mut offsets = self.source.ends().await?;
        offsets.extend(self.source.offsets(spec).await?);
        match self
            .source
            .cluster
            .set_group_offsets(group, GroupKind::Share, &offsets)
            .await
        {
            Ok(()) => Ok(Some(format!("queue {group} starts at {place} {topic}"))),
            Err(error) if error.code() != Some(ErrorCode::NonEmptyGroup) => Err(error.into()),
            Err(_) if self.is_new().await? => Err(Failure::with_hint(
                format!("queue {group} has members, so its start in {topic} can't be set"),
                format!(
                    "stop them, or configure the start: mainstem config set --group {group} {START}=earliest"
                ),
            )),
            // Another worker was started at the same time.
            Err(_) => Ok(continues),
        }
    }

    async fn read(
        &self,
        global: &Global,
        consumer: &mut ShareConsumer,
        ends: Option<&PartitionOffsets>,
        printer: &mut RecordPrinter,
    ) -> Result<(), Failure> {
        let mut busy_at = Some(Instant::now());
        while printer.left > 0 {
            let wanted = u32::try_from(printer.left).unwrap_or(u32::MAX);
            let records = match consumer.poll(WAIT, wanted.min(RECORDS_MAX)).await {
                Ok(records) => records,
                Err(error) => {
                    self.source.recover(error).await?;
                    continue;
                }
            };
            print(consumer, &records, printer).await?;
            // A deleted topic has no partitions to assign, so no request would ever fail. A node that is down may return.
            if records.is_empty()
                && let Err(failure) = self.source.check_exists().await
                && !matches!(failure, Failure::Unreachable { .. })
            {
                return Err(failure);
            }
            if let Some(ends) = ends
                && self.has_reached(ends).await?
            {
                break;
            }
            if !records.is_empty() {
                busy_at = Some(Instant::now());
            } else if ends.is_some() && busy_at.take_if(|at| at.elapsed() > SILENCE).is_some() {
                let what = "waiting for records that other workers, open transactions or DLQ writes hold up";
                say(
                    global,
                    &format!("{what}: mainstem group describe {}", self.group),
                );
            }
        }
        Ok(())
    }

    /// True once all records before the ends are done, by any member.
    async fn has_reached(&self, ends: &PartitionOffsets) -> Result<bool, Failure> {
        let offsets = self.source.cluster.share_offsets(self.group).await?;
        let firsts = self.source.offsets(OffsetSpec::Earliest).await?;
        Ok(ends.iter().all(|(place, end)| {
            // Apache Kafka stores the start only with the first acknowledgement.
            let is_done = match offsets.get(place).and_then(|it| Some((it.start?, it.lag))) {
                Some((start, lag)) => start >= *end || lag == Some(0),
                None => self.skips_old_records(),
            };
            is_done || firsts.get(place) >= Some(end)
        }))
    }
}

/// Accepts the records that were printed, even if a later one fails, and releases the others.
async fn print(
    consumer: &mut ShareConsumer,
    records: &[AcquiredRecord],
    printer: &mut RecordPrinter,
) -> Result<(), Failure> {
    let (mut accepted, mut outcome) = (Vec::new(), Ok(()));
    for acquired in records
        .iter()
        .take(usize::try_from(printer.left).unwrap_or(usize::MAX))
    {
        printer.delivery_count = Some(acquired.delivery_count);
        let record = std::slice::from_ref(&acquired.record);
        outcome = printer.print(record, None).await.map(drop);
        if outcome.is_err() {
            break;
        }
        accepted.push(Acknowledgement::Accept);
    }
    if let Err(unconfirmed) = consumer.acknowledge(&accepted).await
        && let Some(error) = unconfirmed.values().next()
    {
        warn(&format!(
            "some printed records may be delivered again: {error}"
        ));
    }
    Ok(outcome?)
}
