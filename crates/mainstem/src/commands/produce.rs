//! `mainstem produce`: sends standard input as records.

#[cfg(feature = "products")]
mod encoder;

use std::io::IsTerminal;
use std::sync::Arc;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use mainstem_client::{
    ClientError, Cluster, Deliveries, HeaderSlices, NewRecord, Producer, ProducerOptions,
};
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::compress::Codec;
use mainstem_protocol::{ErrorCode, Str};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::{chosen_partitions, connect, existing_topic};
use crate::advice::Asked;
use crate::cli::{CodecName, Global, ProduceOptions};
use crate::failure::Failure;
use crate::input::{Converter, InputRecord, Output, Piece, SplitError, split};
use crate::limits::{LINE_BYTES_MAX, SAMPLE_WAIT, WAITING_BYTES, WAITING_PIECES};
use crate::output::{counted, say, thousands, warn};
use crate::streams::stderr_is_terminal;

/// After this time without input, errors are reported, so that users who type see them at once.
const PAUSE: Duration = Duration::from_millis(20);

pub(crate) async fn run(global: &Global, options: &ProduceOptions) -> Result<(), Failure> {
    let converter = Converter::new(options)?;
    let cluster = connect(global).await?;
    #[cfg(feature = "products")]
    let encoder = encoder::Encoder::new(global, options).await?;
    let count = find_or_create(global, &cluster, &options.topic).await?;
    chosen_partitions(&options.topic, count, options.partition)?;
    let limit = SizeLimit::of_topic(&cluster, options).await;
    let mut producer_options = producer_options(global, options);
    producer_options.batch_bytes = producer_options.batch_bytes.min(limit.batch_bytes);
    let pieces = read_input(options.clone(), limit.input_bytes());
    let sender = Sender {
        topic: Str::from(&options.topic),
        partition: options.partition,
        headers: headers(options),
        #[cfg(feature = "products")]
        encoder,
        producer: Producer::new(&cluster, producer_options),
        deliveries: Deliveries::default(),
        limit,
        progress: progress(global),
    };
    if std::io::stdin().is_terminal() {
        say(global, "each line that you type is a record; Ctrl-D ends");
    }
    let began = Instant::now();
    let count = sender.send_all(converter, pieces).await?;
    let sent = counted(count, "record");
    let speed = speed(count, began.elapsed());
    say(global, &format!("{sent} sent to {}{speed}", options.topic));
    Ok(())
}

/// The number of the topic's partitions. Tells the user if this created the topic.
async fn find_or_create(global: &Global, cluster: &Cluster, topic: &str) -> Result<i32, Failure> {
    if let Some(found) = cluster.find_topic(topic).await? {
        return Ok(i32::try_from(found.partitions.len()).unwrap_or(i32::MAX));
    }
    match cluster.auto_create_topic(topic).await {
        Ok(count) => {
            let partitions = counted(i64::from(count), "partition");
            let text = format!("topic {topic} did not exist, so it was created with {partitions}");
            say(global, &text);
            Ok(count)
        }
        // The cluster doesn't create topics automatically.
        Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
            let topic = existing_topic(cluster, topic).await?;
            Ok(i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX))
        }
        Err(error) => Err(error.into()),
    }
}

fn producer_options(global: &Global, options: &ProduceOptions) -> ProducerOptions {
    let acks = match options.acks.as_str() {
        "0" => 0,
        "1" => 1,
        _ => -1,
    };
    ProducerOptions {
        acks,
        codec: codec(options.codec),
        idempotent: acks == -1,
        delivery_timeout: global.timeout,
        stop_at_failure: true, // so that the user can continue after the last record that was sent
        ..ProducerOptions::default()
    }
}

fn codec(name: CodecName) -> Codec {
    match name {
        CodecName::None => Codec::None,
        CodecName::Gzip => Codec::Gzip,
        CodecName::Snappy => Codec::Snappy,
        CodecName::Lz4 => Codec::Lz4,
        CodecName::Zstd => Codec::Zstd,
    }
}

type Headers = Vec<(Vec<u8>, Option<Vec<u8>>)>;

fn headers(options: &ProduceOptions) -> Headers {
    let headers = options.header.iter().cloned();
    headers
        .map(|(name, value)| (name.into_bytes(), value.map(String::into_bytes)))
        .collect()
}

/// The largest batch that the topic accepts.
struct SizeLimit {
    topic: String,
    batch_bytes: usize,
    codec: Codec,
}

impl SizeLimit {
    /// Reads `max.message.bytes`. If the user isn't allowed to, the broker checks the size later.
    async fn of_topic(cluster: &Cluster, options: &ProduceOptions) -> Self {
        let configs = cluster.topic_config(&options.topic).await;
        let configs = configs.unwrap_or_default();
        let found = configs
            .iter()
            .find(|config| config.0 == "max.message.bytes");
        Self {
            topic: options.topic.clone(),
            batch_bytes: found
                .and_then(|(_, value, _)| value.parse().ok())
                .unwrap_or(LINE_BYTES_MAX),
            codec: codec(options.codec),
        }
    }

    /// The size of the longest piece of input that may fit.
    fn input_bytes(&self) -> usize {
        match self.codec {
            Codec::None => self.batch_bytes.min(LINE_BYTES_MAX),
            _ => LINE_BYTES_MAX,
        }
    }

    /// Fails if the record is too large for the topic even in its own batch.
    fn check(&self, record: &InputRecord, headers: HeaderSlices<'_>) -> Result<(), Failure> {
        let length = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, Vec::len);
        let headers_length: usize = headers
            .iter()
            .map(|(name, value)| name.len() + value.map_or(0, <[u8]>::len))
            .sum();
        let least = length(&record.key) + length(&record.value) + headers_length;
        if least < self.batch_bytes / 2 {
            return Ok(()); // batch headers are small
        }
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.options_mut().codec = self.codec;
        batch.append(0, record.key.as_deref(), record.value.as_deref(), headers);
        let mut size = batch.size_estimate();
        if size > self.batch_bytes && self.codec != Codec::None {
            size = batch.build().map_or(size, |bytes| bytes.len());
        }
        if size > self.batch_bytes {
            return Err(self.too_large(record.line, Some(size)));
        }
        Ok(())
    }

    /// `size` is `None` if the line wasn't read to its end.
    fn too_large(&self, line: u64, size: Option<usize>) -> Failure {
        let number = |bytes: usize| thousands(i64::try_from(bytes).unwrap_or(i64::MAX));
        let topic = &self.topic;
        let limit = number(self.batch_bytes);
        let size_text = match size {
            Some(size) => format!("{} bytes, and the limit is {limit}", number(size)),
            None => format!("more than {} bytes", number(self.input_bytes())),
        };
        let hint = match size {
            None if self.input_bytes() == LINE_BYTES_MAX => {
                "no node takes a request of that size; split the line".to_owned()
            }
            _ => format!("raise the limit: mainstem topic alter {topic} --set max.message.bytes=N"),
        };
        let code = ErrorCode::MessageTooLarge;
        let message = format!("line {line} is too large for topic {topic}: {size_text} [{code}]");
        Failure::with_hint(message, hint)
    }
}

/// Sends records to one topic.
struct Sender {
    topic: Str,
    partition: Option<i32>,
    headers: Headers,
    #[cfg(feature = "products")]
    encoder: encoder::Encoder,
    producer: Producer,
    deliveries: Deliveries,
    limit: SizeLimit,
    progress: ProgressBar,
}

impl Sender {
    /// Sends the whole input and returns the number of records. If that fails, the error says how many were sent.
    async fn send_all(
        mut self,
        converter: Converter,
        pieces: mpsc::Receiver<Waiting>,
    ) -> Result<i64, Failure> {
        let mut result = self.send_input(converter, pieces).await;
        // Send the valid records before an invalid line.
        self.producer.flush();
        while let Err(error) = self.deliveries.settle().await {
            result = result.and(Err(self.failure(error.into())));
        }
        self.progress.finish_and_clear();
        let sent = i64::try_from(self.deliveries.stored()).unwrap_or(i64::MAX);
        let Err(failure) = result else {
            return Ok(sent);
        };
        let in_doubt = i64::try_from(self.deliveries.in_doubt()).unwrap_or(i64::MAX);
        Err(failure.after(&match sent {
            _ if in_doubt > 0 => format!(
                "{} acknowledged, and {} more may be stored; read the topic before you send them again",
                counted(sent, "record"), thousands(in_doubt)
            ),
            0 => "no record was sent".to_owned(),
            1 => "1 record was sent before that".to_owned(),
            _ => format!("{} records were sent before that", thousands(sent)),
        }))
    }

    async fn send_input(
        &mut self,
        mut converter: Converter,
        mut pieces: mpsc::Receiver<Waiting>,
    ) -> Result<(), Failure> {
        let mut out = Output::default();
        let mut waiting_since = None;
        loop {
            let next = tokio::time::timeout(PAUSE, pieces.recv()).await;
            // After an error, the pieces that wait aren't sent: the user can correct a small CSV file and send all of it again.
            match next {
                Ok(Some(Ok((piece, _room)))) => converter.take(piece, &mut out)?,
                Ok(Some(Err(SplitError::TooLong { line }))) => {
                    return Err(self.limit.too_large(line, None));
                }
                Ok(Some(Err(SplitError::Failed(failure)))) => return Err(failure),
                Ok(None) => {
                    converter.settle(true, &mut out)?;
                    return self.send(&mut out).await;
                }
                Err(_) => {}
            }
            if converter.is_waiting() {
                let since = *waiting_since.get_or_insert_with(Instant::now);
                if since.elapsed() >= SAMPLE_WAIT {
                    converter.settle(false, &mut out)?;
                }
            }
            self.send(&mut out).await?;
            let stored = self.deliveries.check();
            stored.map_err(|error| self.failure(error.into()))?;
        }
    }

    async fn send(&mut self, out: &mut Output) -> Result<(), Failure> {
        while !out.warnings.is_empty() {
            self.progress.suspend(|| warn(&out.warnings.remove(0)));
        }
        let headers: Vec<(&[u8], Option<&[u8]>)> = self
            .headers
            .iter()
            .map(|(name, value)| (name.as_slice(), value.as_deref()))
            .collect();
        for record in out.records.drain(..) {
            #[cfg(feature = "products")]
            let record = self.encoder.encode(record)?;
            self.limit.check(&record, &headers)?;
            let record = NewRecord {
                partition: self.partition,
                headers: &headers,
                ..NewRecord::new(&self.topic, record.key.as_deref(), record.value.as_deref())
            };
            let sent = self.producer.send(record).await;
            let delivery = sent.map_err(|error| self.failure(error.into()))?;
            self.deliveries.push(delivery);
            self.progress.inc(1);
        }
        Ok(())
    }

    fn failure(&self, error: ClientError) -> Failure {
        let topic = &self.topic;
        match error.code() {
            // The topic existed when the command started, so it was deleted.
            Some(ErrorCode::UnknownTopicOrPartition) => Failure::with_hint(
                format!("topic \"{topic}\" was deleted while records were sent to it"),
                format!("create it again: mainstem topic create {topic}"),
            ),
            _ => Failure::of_request(&error, &Asked::topic(topic)),
        }
    }
}

/// A piece of the input with its share of the memory for pieces, or the reason why the input ended.
type Waiting = Result<(Piece, OwnedSemaphorePermit), SplitError>;

/// Reads standard input on its own thread, because reading blocks.
fn read_input(options: ProduceOptions, limit: usize) -> mpsc::Receiver<Waiting> {
    let (sender, receiver) = mpsc::channel(WAITING_PIECES);
    let room = Arc::new(Semaphore::new(WAITING_BYTES));
    let runtime = tokio::runtime::Handle::current();
    tokio::task::spawn_blocking(move || {
        let read = split(&options, limit, std::io::stdin(), |piece| {
            let bytes = u32::try_from(piece.len().min(WAITING_BYTES)).unwrap_or(u32::MAX);
            let permit = match room.clone().try_acquire_many_owned(bytes) {
                Ok(permit) => Ok(permit),
                Err(_) => runtime.block_on(room.clone().acquire_many_owned(bytes)),
            };
            permit.is_ok_and(|permit| sender.blocking_send(Ok((piece, permit))).is_ok())
        });
        if let Err(error) = read {
            let _ = sender.blocking_send(Err(error)); // the producer may have failed already
        }
    });
    receiver
}

fn speed(count: i64, took: Duration) -> String {
    if count <= 1_000 {
        return String::new();
    }
    #[allow(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        reason = "a rate for people"
    )]
    let rate = (count as f64 / took.as_secs_f64().max(0.001)) as i64;
    format!(" ({} a second)", thousands(rate))
}

/// Shown on a terminal, unless the records are typed there.
fn progress(global: &Global) -> ProgressBar {
    let is_typed = std::io::stdin().is_terminal();
    if global.quiet || global.json || is_typed || !stderr_is_terminal() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("{spinner} records: {human_pos} · {elapsed}");
    let bar = ProgressBar::new_spinner();
    bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));
    bar
}
