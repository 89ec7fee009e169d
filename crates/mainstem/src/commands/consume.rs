//! `mainstem consume`: prints records, alone or as a member of a group.

mod last;
mod queue;
mod source;

use std::time::{Duration, Instant};

use mainstem_client::when::rfc3339;
use mainstem_client::{Consumer, GroupConsumer, GroupKind, GroupOptions, Record, StartOffset};
#[cfg(feature = "products")]
use mainstem_terminal::printer::SchemaDecoder;
use mainstem_terminal::printer::{OutputFormat, RecordPrinter};

use super::connect;
use crate::cli::{ConsumeOptions, Global};
use crate::failure::Failure;
use crate::output::say;
use mainstem_terminal::spelling::{RecordLayout, StartPosition};
use source::{PartitionOffsets, Source};

/// How long to wait for records before looking at anything else.
const WAIT: Duration = Duration::from_millis(500);
/// How long leaving a group may take.
const LEAVE: Duration = Duration::from_secs(2);
/// How often a member without partitions checks whether its topic still exists.
const LOOK: Duration = Duration::from_secs(1);

pub(crate) async fn run(global: &Global, options: &ConsumeOptions) -> Result<(), Failure> {
    let mut printer = printer(global, options)?;
    if options.group.is_some() || options.share.is_some() {
        check_group_start(options)?;
    }
    let cluster = connect(global).await?;
    let source = Source::find(cluster, options).await?;
    if let Some(count) = options.last {
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        let ends = source.settled_ends(global).await?;
        printer
            .print(&last::last(&source, &ends, count).await?, None)
            .await?;
        return Ok(());
    }
    let ends = match options.until_end {
        true => Some(source.settled_ends(global).await?),
        false => None,
    };
    if let Some(group) = &options.share {
        return queue::run(global, options, (&source, group), ends, printer).await;
    }
    match &options.group {
        Some(group) => {
            say_start(global, options, &source, group).await?;
            in_group(&source, options, group, ends, printer).await
        }
        None => alone(global, &source, options, ends, printer).await,
    }
}

fn printer(global: &Global, options: &ConsumeOptions) -> Result<RecordPrinter, Failure> {
    let is_text = options.layout.is_some() || options.key_separator.is_some();
    if global.json && is_text {
        return Err(Failure::usage(
            "--json can't be combined with --layout or --key-separator",
            "--json prints all parts of a record; leave out one of the two",
        ));
    }
    let style = match &options.layout {
        _ if options.lossless => OutputFormat::Lossless,
        _ if global.json => OutputFormat::Json,
        Some(layout) => OutputFormat::Custom(layout.clone()),
        None => OutputFormat::Lines(RecordLayout::lines(options.key_separator.as_ref())),
    };
    let mut printer = RecordPrinter::new(
        style,
        if options.show_null { b"NULL" } else { b"" },
        #[cfg(feature = "products")]
        decoder(global, options)?,
    );
    printer.left = options.max.unwrap_or(u64::MAX);
    if options.raw {
        printer.keep_raw();
    } else if options.lossless {
        printer.keep_encoded();
    }
    Ok(printer)
}

#[cfg(feature = "products")]
fn decoder(global: &Global, options: &ConsumeOptions) -> Result<SchemaDecoder, Failure> {
    use super::schema::{client, client_for_cluster, is_named};
    let (global, options) = (global.clone(), options.registry.clone());
    let (registry, is_named) = (client(&global, &options)?, is_named(&global, &options));
    let fits = async move {
        let url = crate::profile::http::Service::Registry.default_url();
        let found = client_for_cluster(&global, &options).await;
        found.map_err(|_| format!("this cluster has no registry at {url}; set --registry-url"))
    };
    Ok(SchemaDecoder::new(registry, is_named, Box::pin(fits)))
}

/// Rejects a number as `--offset` for a group: each partition has its own offsets.
fn check_group_start(options: &ConsumeOptions) -> Result<(), Failure> {
    let flag = options.share.as_ref().map_or("--group", |_| "--share");
    match options.offset {
        Some(StartPosition::At(_) | StartPosition::Last(_)) => Err(Failure::usage(
            format!("with {flag}, --offset must be beginning or end"),
            "to move a group to other offsets: mainstem group reset --help",
        )),
        _ => Ok(()),
    }
}

/// Where a group without committed offsets starts. By default, that is the beginning, so that it misses nothing.
fn group_start(options: &ConsumeOptions) -> StartOffset {
    match (options.from_time, options.offset) {
        (Some(time), _) => StartOffset::Time(time),
        (None, Some(StartPosition::End)) => StartOffset::Latest,
        _ => StartOffset::Earliest,
    }
}

fn is_start_given(options: &ConsumeOptions) -> bool {
    options.from_beginning || options.offset.is_some() || options.from_time.is_some()
}

/// Tells the user where a new group starts. If the group already has offsets, warns that the given start has no effect.
async fn say_start(
    global: &Global,
    options: &ConsumeOptions,
    source: &Source,
    group: &str,
) -> Result<(), Failure> {
    let found = source.cluster.describe_group(group).await;
    if matches!(found, Ok(Some(found)) if found.kind == GroupKind::Share) {
        let message = format!("group {group} is a queue");
        return Err(Failure::with_hint(message, "read it with --share"));
    }
    let committed = source.cluster.committed(group).await?;
    let is_new = committed.keys().all(|(topic, _)| *topic != source.topic);
    let topic = &source.topic;
    let start = group_start(options);
    let is_given = is_start_given(options);
    let text = match start {
        _ if !is_new && !is_given && options.until_end => return Ok(()),
        _ if !is_new && !is_given => format!("group {group} continues where it stopped"),
        _ if !is_new => format!(
            "group {group} continues where it stopped; to move it: mainstem group reset {group} --topic {topic} --help"
        ),
        StartOffset::Latest => format!("group {group} is new, and starts at the end of {topic}"),
        StartOffset::Time(time) => {
            let time = rfc3339(time);
            format!("group {group} is new, and starts at {time} in {topic}")
        }
        _ if is_given => format!("group {group} is new, and starts at the beginning of {topic}"),
        _ => format!(
            "group {group} is new, and starts at the beginning of {topic} (to skip old records: --offset end)"
        ),
    };
    say(global, &text);
    Ok(())
}

/// True when every partition has reached the end that it had at the start.
fn reached(ends: Option<&PartitionOffsets>, positions: &PartitionOffsets) -> bool {
    ends.is_some_and(|ends| {
        positions
            .iter()
            .all(|(place, position)| ends.get(place).is_none_or(|end| position >= end))
    })
}

async fn assign(
    global: &Global,
    source: &Source,
    options: &ConsumeOptions,
    consumer: &mut Consumer,
) -> Result<(), Failure> {
    // --until-end is about existing records, so it starts at the beginning.
    let from_beginning = options.from_beginning || options.until_end;
    let place = match (options.from_time, options.offset) {
        (Some(time), _) => {
            let partitions = source.partitions.iter();
            let partitions: Vec<_> = partitions
                .map(|partition| (source.topic.clone(), *partition))
                .collect();
            consumer
                .assign_all(&partitions, StartOffset::Time(time))
                .await?;
            return Ok(());
        }
        (None, Some(place)) => place,
        (None, None) if from_beginning => StartPosition::Beginning,
        (None, None) => {
            let topic = &source.topic;
            let text =
                format!("waiting for new records in {topic}; for old ones: --from-beginning");
            say(global, &text);
            StartPosition::End
        }
    };
    for ((topic, partition), offset) in source.at(place).await? {
        consumer.seek(&topic, partition, offset);
    }
    Ok(())
}

async fn alone(
    global: &Global,
    source: &Source,
    options: &ConsumeOptions,
    ends: Option<PartitionOffsets>,
    mut printer: RecordPrinter,
) -> Result<(), Failure> {
    let mut consumer = Consumer::new(&source.cluster, source.reading());
    assign(global, source, options, &mut consumer).await?;
    while printer.left > 0 && !reached(ends.as_ref(), consumer.positions()) {
        match consumer.poll(WAIT).await {
            Ok(records) => {
                printer.print(&records, ends.as_ref()).await?;
            }
            Err(error) => source.recover(error.into()).await?,
        }
    }
    Ok(())
}

async fn in_group(
    source: &Source,
    options: &ConsumeOptions,
    group: &str,
    ends: Option<PartitionOffsets>,
    mut printer: RecordPrinter,
) -> Result<(), Failure> {
    let group_options = GroupOptions {
        start: group_start(options),
        consumer: source.reading(),
        ..GroupOptions::new(group)
    };
    let topics = [source.topic.clone()];
    let mut consumer = GroupConsumer::join(&source.cluster, group_options, &topics)?;
    let read = tokio::select! {
        read = read_in_group(source, &mut consumer, ends.as_ref(), &mut printer) => read,
        signal = crate::interrupted() => signal.and(Err(Failure::Interrupted)),
    };
    // Leave the group in any case, so that other members take over at once. If the coordinator doesn't respond, it will remove this member later.
    match tokio::time::timeout(LEAVE, consumer.leave()).await {
        Ok(Err(error)) if read.is_ok() => Err(error.into()),
        _ => read,
    }
}

/// Prints records and then commits them. So a crash can repeat records, but never lose them.
async fn read_in_group(
    source: &Source,
    consumer: &mut GroupConsumer,
    ends: Option<&PartitionOffsets>,
    printer: &mut RecordPrinter,
) -> Result<(), Failure> {
    let mut committed = PartitionOffsets::new();
    let mut looked = Instant::now();
    loop {
        let records = match consumer.poll(WAIT).await {
            Ok(records) => records,
            Err(error) => {
                source.recover(error.into()).await?;
                continue;
            }
        };
        // A deleted topic has no partitions to assign, so no request would ever fail.
        if consumer.positions().is_empty() && looked.elapsed() > LOOK {
            source.check_exists().await?;
            looked = Instant::now();
        }
        let printed = printer.print(&records, ends).await?;
        let done = done(consumer.positions(), ends, &records, printed);
        if done != committed {
            match consumer.commit_offsets(&done).await {
                Ok(()) => committed = done,
                Err(error) => tracing::warn!(%error, "the commit failed; the group rebalances"),
            }
        }
        let at_end = reached(ends, consumer.positions()) && consumer.is_stable();
        if printer.left == 0 || at_end {
            return Ok(());
        }
    }
}

/// The offsets that a member may commit. They never pass a record that wasn't printed. A partition without new records is committed too,
/// so that its lag is known.
/// Examples: a partition ended at 5 when the command started, and 7 records came: 5 is committed. `--max` was reached before any record of
/// another partition was printed: the offset of its first record is committed.
fn done(
    positions: &PartitionOffsets,
    ends: Option<&PartitionOffsets>,
    records: &[Record],
    printed: PartitionOffsets,
) -> PartitionOffsets {
    let mut done = positions.clone();
    for (place, position) in &mut done {
        let end = ends.and_then(|ends| ends.get(place));
        *position = (*position).min(end.copied().unwrap_or(i64::MAX));
    }
    for record in records.iter().rev() {
        let place = (record.topic.clone(), record.partition);
        done.insert(place, record.offset);
    }
    done.extend(printed);
    done
}

#[cfg(test)]
mod tests;
