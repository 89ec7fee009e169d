//! `mainstem produce`: sends files or standard input as records.
//!
//! A topic can't take records back. So files are read twice: first without sending, to find their mistakes.

#[cfg(feature = "products")]
mod encoder;
mod size;
mod source;

use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use mainstem_client::{ClientError, Cluster, Deliveries, NewRecord, Producer, ProducerOptions};
use mainstem_protocol::compress::Codec;
use mainstem_protocol::{ErrorCode, Str};

use super::{chosen_partitions, connect, existing_topic};
use crate::advice::Asked;
use crate::cli::{CodecName, Global, InputFormat, ProduceOptions};
use crate::failure::Failure;
use crate::input::{Converter, Output, Piece, SplitError};
use crate::limits::SAMPLE_WAIT;
use crate::output::{counted, say, thousands, warn};
use size::SizeLimit;
use source::{Source, progress};

/// After this time without input, errors are reported, so that users who type see them at once.
const PAUSE: Duration = Duration::from_millis(20);
/// The progress bar gets a new count after this many records, and after each pause.
const COUNT_STEP: u64 = 1_000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    Check,
    Send,
    /// The check has shown the warnings already.
    SendChecked,
}

/// Sends records to one topic.
struct Sender<'a> {
    global: &'a Global,
    options: &'a ProduceOptions,
    cluster: Cluster,
    topic: Str,
    headers: Vec<(&'a [u8], Option<&'a [u8]>)>,
    #[cfg(feature = "products")]
    encoder: encoder::Encoder,
    /// `None` until the topic exists. An input that is refused must not create it.
    producer: Option<Producer>,
    deliveries: Deliveries,
    limit: SizeLimit,
    progress: ProgressBar,
    /// The records that this pass has skipped, checked or given to the producer.
    done: u64,
}

pub(crate) async fn run(global: &Global, options: &ProduceOptions) -> Result<(), Failure> {
    Converter::new(options)?; // wrong options need no cluster
    let sources = Source::all(options)?;
    let cluster = connect(global).await?;
    let exists = cluster.find_topic(&options.topic).await?.is_some();
    let headers = options.header.iter();
    let headers =
        headers.map(|(name, value)| (name.as_bytes(), value.as_ref().map(String::as_bytes)));
    let mut sender = Sender {
        global,
        options,
        topic: Str::from(&options.topic),
        headers: headers.collect(),
        #[cfg(feature = "products")]
        encoder: encoder::Encoder::new(global, options).await?,
        producer: None,
        deliveries: Deliveries::default(),
        limit: SizeLimit::of_topic(&cluster, options, exists).await,
        cluster,
        progress: ProgressBar::hidden(),
        done: 0,
    };
    if exists {
        sender.open_topic().await?;
    }
    if sources.iter().any(Source::is_typed) {
        say(global, "each line that you type is a record; Ctrl-D ends");
    }
    let began = Instant::now();
    let result = sender.send_all(&sources).await;
    let count = sender.finish(result).await?;
    let sent = counted(count, "record");
    let speed = speed(count, began.elapsed());
    say(global, &format!("{sent} sent to {}{speed}", options.topic));
    Ok(())
}

impl Sender<'_> {
    async fn send_all(&mut self, sources: &[Source]) -> Result<(), Failure> {
        let mut pass = Pass::Send;
        if !self.options.no_check && sources.iter().all(Source::is_file) {
            self.read_all(sources, Pass::Check).await?;
            pass = Pass::SendChecked;
        }
        self.read_all(sources, pass).await?;
        // An empty input creates the topic, too.
        self.open_topic().await
    }

    /// Returns the number of records that were sent. An error says it, too.
    async fn finish(mut self, mut result: Result<(), Failure>) -> Result<i64, Failure> {
        // Send the valid records before an invalid line.
        if let Some(producer) = &self.producer {
            producer.flush();
        }
        while let Err(error) = self.deliveries.settle().await {
            result = result.and(Err(self.failure(error.into())));
        }
        self.progress.finish_and_clear();
        let stored = self.deliveries.stored();
        let sent = i64::try_from(stored).unwrap_or(i64::MAX);
        let failure = match result {
            Ok(()) => return Ok(sent),
            // An option may fit one file and not the next.
            Err(Failure::Use { message, hint }) if sent > 0 => Failure::No { message, hint },
            Err(failure) => failure,
        };
        let in_doubt = i64::try_from(self.deliveries.in_doubt()).unwrap_or(i64::MAX);
        // If a batch has failed, later records may be in other partitions.
        let rest = match self.done.checked_sub(stored) == Some(self.skipped()) {
            true => format!("; to send only the rest, add --skip-records {}", self.done),
            false => String::new(),
        };
        Err(failure.after(&match sent {
            _ if in_doubt > 0 => format!(
                "{} acknowledged, and {} more may be stored; read the topic before you send them again",
                counted(sent, "record"), thousands(in_doubt)
            ),
            0 => "no record was sent".to_owned(),
            1 => format!("1 record was sent before that{rest}"),
            _ => format!("{} records were sent before that{rest}", thousands(sent)),
        }))
    }

    async fn read_all(&mut self, sources: &[Source], pass: Pass) -> Result<(), Failure> {
        let verb = if pass == Pass::Check {
            "checking"
        } else {
            "sending"
        };
        self.progress.finish_and_clear();
        (self.progress, self.done) = (progress(self.global, sources, verb), 0);
        for source in sources {
            let mut converter = Converter::new(self.options)?;
            let before = self.done;
            let read = self.read(source, &mut converter, pass).await;
            read.map_err(|failure| source.blame(failure, converter.input))?;
            if self.done == before && source.is_file() && pass != Pass::SendChecked {
                self.progress
                    .suspend(|| warn(&source.about("the file has no records")));
            }
        }
        Ok(())
    }

    async fn read(
        &mut self,
        source: &Source,
        converter: &mut Converter<'_>,
        pass: Pass,
    ) -> Result<(), Failure> {
        let mut pieces = source.read(self.options, self.limit.input_bytes(), &self.progress)?;
        let mut out = Output::default();
        let (mut waiting_since, mut has_ended) = (None, false);
        while !has_ended {
            // After an error, the pieces that wait aren't sent: the user can correct a small CSV file and send all of it again.
            match tokio::time::timeout(PAUSE, pieces.recv()).await {
                Ok(Some(Ok((piece, _room)))) => {
                    if let Piece::Format {
                        format,
                        is_guess: true,
                    } = piece
                        && pass != Pass::SendChecked
                    {
                        let text =
                            format!("read as {}; --format chooses another format", format.name());
                        self.progress
                            .suspend(|| say(self.global, &source.about(&text)));
                    }
                    converter.take(piece, &mut out)?;
                }
                Ok(Some(Err(SplitError::TooLong { line }))) => {
                    return Err(self.limit.too_large(line, None));
                }
                Ok(Some(Err(SplitError::Failed(failure)))) => return Err(failure),
                Ok(None) => {
                    converter.settle(true, &mut out)?;
                    has_ended = true;
                }
                Err(_) => self.show_count(),
            }
            // The types of a file's columns don't depend on the speed of its disk.
            if converter.is_waiting() && !source.is_file() {
                let since = *waiting_since.get_or_insert_with(Instant::now);
                if since.elapsed() >= SAMPLE_WAIT {
                    converter.settle(false, &mut out)?;
                }
            }
            for warning in out.warnings.drain(..).filter(|_| pass != Pass::SendChecked) {
                self.progress.suspend(|| warn(&source.about(&warning)));
            }
            self.send(&mut out, converter.input, pass).await?;
            let stored = self.deliveries.check();
            stored.map_err(|error| self.failure(error.into()))?;
        }
        Ok(())
    }

    #[cfg_attr(
        not(feature = "products"),
        expect(unused_variables, reason = "only schemas need the format")
    )]
    async fn send(
        &mut self,
        out: &mut Output,
        format: InputFormat,
        pass: Pass,
    ) -> Result<(), Failure> {
        for record in out.records.drain(..) {
            if self.done < self.skipped() {
                self.done += 1;
                continue;
            }
            #[cfg(feature = "products")]
            let record = self.encoder.encode(record, format)?;
            self.limit.check(&record, &self.headers)?;
            if pass != Pass::Check {
                if self.producer.is_none() {
                    Box::pin(self.open_topic()).await?;
                }
                let record = NewRecord {
                    partition: self.options.partition,
                    headers: &self.headers,
                    ..NewRecord::new(&self.topic, record.key.as_deref(), record.value.as_deref())
                };
                let sent = self
                    .producer
                    .as_ref()
                    .expect("the topic is open")
                    .send(record)
                    .await;
                let delivery = sent.map_err(|error| self.failure(error.into()))?;
                self.deliveries.push(delivery);
            }
            self.done += 1;
            if self.done.is_multiple_of(COUNT_STEP) {
                self.show_count();
            }
        }
        Ok(())
    }

    async fn open_topic(&mut self) -> Result<(), Failure> {
        if self.producer.is_some() {
            return Ok(());
        }
        let (cluster, options) = (&self.cluster, self.options);
        let tell = |text: &str| self.progress.suspend(|| say(self.global, text));
        let count = find_or_create(cluster, &options.topic, tell).await?;
        chosen_partitions(&options.topic, count, options.partition)?;
        if !self.limit.exists {
            self.limit = SizeLimit::of_topic(cluster, options, true).await;
        }
        let mut settings = producer_options(self.global, options);
        settings.batch_bytes = settings.batch_bytes.min(self.limit.batch_bytes);
        self.producer = Some(Producer::new(cluster, settings));
        Ok(())
    }

    fn skipped(&self) -> u64 {
        self.options.skip_records.unwrap_or(0)
    }

    fn show_count(&self) {
        let count = i64::try_from(self.done).unwrap_or(i64::MAX);
        self.progress.set_message(thousands(count));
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

/// The number of the topic's partitions. Tells the user if this created the topic.
async fn find_or_create(
    cluster: &Cluster,
    topic: &str,
    tell: impl Fn(&str),
) -> Result<i32, Failure> {
    if let Some(found) = cluster.find_topic(topic).await? {
        return Ok(i32::try_from(found.partitions.len()).unwrap_or(i32::MAX));
    }
    match cluster.auto_create_topic(topic).await {
        Ok(count) => {
            let partitions = counted(i64::from(count), "partition");
            let text = format!("topic {topic} did not exist, so it was created with {partitions}");
            tell(&text);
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
