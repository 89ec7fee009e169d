//! Sends the records of files or standard input to a topic.

mod checks;
#[cfg(feature = "products")]
pub mod columns;
#[cfg(feature = "products")]
mod encoder;
#[cfg(feature = "products")]
mod folder;
mod outgoing;
#[cfg(feature = "products")]
pub mod printed;
mod queue;
mod replacement;
mod size;
mod source;
pub mod topic;
mod whole;

use std::pin::Pin;
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use mainstem_client::{ClientError, Cluster, Deliveries, Producer, ProducerOptions};
use mainstem_protocol::ErrorCode;
use mainstem_protocol::compress::Codec;

use crate::error::TerminalError;
use crate::input::{ChunkConverter, InputChunk, InputRecord, Output};
use crate::limits::{GROUP_PIECES, SAMPLE_WAIT};
use crate::options::{CodecName, InputFormat, ProduceOptions};
use crate::streams::warn;
use crate::topics::chosen_partitions;
use crate::words::thousands;
#[cfg(feature = "products")]
pub use encoder::{SchemaEncoder, SchemaTarget};
use outgoing::Outgoing;
use replacement::Replacement;
use size::SizeLimit;
pub use source::{InputSource, progress};
use whole::WholeInput;
pub use whole::fits_one_batch;

/// After this time without input, errors are reported, so that users who type see them at once.
const PAUSE: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Pass {
    Check,
    Send,
    /// The check has shown the warnings already.
    SendChecked,
}

/// Sends records to one topic.
pub struct Sender<'a> {
    timeout: Duration,
    say: &'a dyn Fn(&str),
    options: &'a ProduceOptions,
    cluster: Cluster,
    outgoing: Outgoing<'a>,
    /// The number of the topic's partitions, once it exists.
    partitions: Option<i32>,
    /// `Some` until the old records are deleted.
    replacement: Option<Replacement>,
    /// The id of the topic that has replaced the old one.
    replacement_id: Option<String>,
    /// See [`topic::expires_before`]. Only saved records need it.
    expires_before: Option<i64>,
    #[cfg(feature = "products")]
    pub encoder: SchemaEncoder,
    #[cfg(feature = "products")]
    columns: columns::Columns,
    /// The warnings that were shown.
    pub warnings: usize,
    /// `None` until the topic exists. An input that is refused must not create it.
    producer: Option<Producer>,
    pub deliveries: Deliveries,
    /// `Some` if the records are stored all or none.
    whole: Option<WholeInput>,
    /// True once the default retention of the topic was lifted, or that has failed.
    is_kept: bool,
    /// True if every input is a file.
    has_files: bool,
    limit: SizeLimit,
    /// True if a compacted topic is replaced. Its broker would refuse a record without a key only after the deletion.
    needs_keys: bool,
    pub progress: ProgressBar,
    /// The records that this pass has skipped, checked or given to the producer.
    pub done: u64,
}

impl<'a> Sender<'a> {
    /// `say` prints a message that isn't data. `timeout` limits the retries of a record.
    pub async fn new(
        cluster: Cluster,
        options: &'a ProduceOptions,
        timeout: Duration,
        say: &'a dyn Fn(&str),
    ) -> Result<Self, TerminalError> {
        let found = cluster.find_topic(&options.topic).await?;
        let exists = found.is_some();
        let partitions = found.map(|it| i32::try_from(it.partitions.len()).unwrap_or(i32::MAX));
        let mut dry_run = None;
        if let Some(count) = partitions.filter(|_| options.replace) {
            chosen_partitions(&options.topic, count, options.partition)?;
            dry_run =
                topic::prepare_replacement(&cluster, &options.topic, codec(options.codec)).await?;
        }
        #[cfg(feature = "products")]
        let stored = match exists && !options.replace {
            true => columns::Columns::stored(&cluster, &options.topic).await,
            false => None,
        };
        let mut sender = Self {
            timeout,
            say,
            options,
            outgoing: Outgoing::new(options),
            partitions,
            replacement: dry_run.map(Replacement::new),
            replacement_id: None,
            expires_before: None,
            #[cfg(feature = "products")]
            encoder: SchemaEncoder::default(),
            #[cfg(feature = "products")]
            columns: columns::Columns::new(stored),
            warnings: 0,
            producer: None,
            deliveries: Deliveries::default(),
            whole: None,
            is_kept: false,
            has_files: false,
            limit: SizeLimit::of_topic(&cluster, options, exists).await,
            needs_keys: exists
                && options.replace
                && topic::is_compacted(&cluster, &options.topic).await,
            cluster,
            progress: ProgressBar::hidden(),
            done: 0,
        };
        // An input that is refused must not empty the topic either.
        if exists && !options.replace {
            sender.open_topic().await?;
        }
        Ok(sender)
    }

    /// Checks or sends one input. The future is boxed, so its loop is compiled here, with optimisation.
    pub fn read<'b>(
        &'b mut self,
        source: &'b InputSource,
        converter: &'b mut ChunkConverter<'_>,
        pass: Pass,
    ) -> Pin<Box<dyn Future<Output = Result<(), TerminalError>> + 'b>> {
        Box::pin(self.read_pieces(source, converter, pass))
    }

    /// Waits for the responses to all records. Returns the first failure.
    pub async fn settle(&mut self) -> Result<(), TerminalError> {
        if let Some(producer) = &self.producer {
            producer.flush();
        }
        let mut result = Ok(());
        while let Err(error) = self.deliveries.settle().await {
            result = result.and(Err(self.failure(error.into())));
        }
        self.check_not_replaced_again().await.and(result)
    }

    async fn read_pieces(
        &mut self,
        source: &InputSource,
        converter: &mut ChunkConverter<'_>,
        pass: Pass,
    ) -> Result<(), TerminalError> {
        let mut pieces = source.read(self.options, self.limit.input_bytes(), &self.progress)?;
        let mut out = Output::default();
        let (mut waiting_since, mut has_ended) = (None, false);
        while !has_ended {
            let mut taken = Ok(());
            // After an error, the pieces that wait aren't sent: the user can correct a small CSV file and send all of it again.
            match tokio::time::timeout(PAUSE, pieces.next()).await {
                Ok(Some(Ok(group))) => {
                    taken = self.convert(group, (source, pass), converter, &mut out);
                }
                Ok(Some(Err(error))) => return Err(self.limit.mistake(error)),
                Ok(None) => {
                    converter.settle(true, &mut out)?;
                    has_ended = true;
                }
                Err(_) => {}
            }
            // The types of a file's columns don't depend on the speed of its disk.
            if taken.is_ok() && converter.is_waiting() && !source.is_file() {
                let since = *waiting_since.get_or_insert_with(Instant::now);
                if since.elapsed() >= SAMPLE_WAIT {
                    converter.settle(false, &mut out)?;
                }
            }
            for warning in out.warnings.drain(..).filter(|_| pass != Pass::SendChecked) {
                self.warn(&source.about(&warning));
            }
            #[cfg(feature = "products")]
            if pass != Pass::SendChecked {
                self.columns.add(&mut out, converter.input, self.options);
            }
            self.send(&mut out, converter.input, pass).await?;
            let stored = self.deliveries.check();
            stored.map_err(|error| self.failure(error.into()))?;
            taken?;
        }
        Ok(())
    }

    /// After an error, `out` has what the pieces before it have given.
    fn convert(
        &self,
        group: Vec<InputChunk>,
        (source, pass): (&InputSource, Pass),
        converter: &mut ChunkConverter<'_>,
        out: &mut Output,
    ) -> Result<(), TerminalError> {
        for piece in group {
            if let InputChunk::Format {
                format,
                is_guess: true,
            } = piece
                && pass != Pass::SendChecked
            {
                let text = format!("read as {}; --format chooses another format", format.name());
                self.progress.suspend(|| (self.say)(&source.about(&text)));
            }
            let (records, warnings) = (out.records.len(), out.warnings.len());
            converter.take(piece, out).inspect_err(|_| {
                out.records.truncate(records);
                out.warnings.truncate(warnings);
            })?;
        }
        Ok(())
    }

    /// Sends the records before the first that is refused.
    #[cfg_attr(
        not(feature = "products"),
        expect(unused_variables, reason = "only schemas need the format")
    )]
    async fn send(
        &mut self,
        out: &mut Output,
        format: InputFormat,
        pass: Pass,
    ) -> Result<(), TerminalError> {
        let mut ready = Vec::with_capacity(out.records.len());
        let checked = out.records.drain(..).try_for_each(|record| {
            if self.done < self.skipped() {
                self.done += 1;
                return Ok(());
            }
            #[cfg(feature = "products")]
            let record = self.encoder.encode(record, format)?;
            self.check(&record)?;
            ready.push(record);
            Ok(())
        });
        self.done += ready.len() as u64;
        let saved = ready
            .iter()
            .filter_map(|it| Some((it.original.as_ref()?.timestamp, it.line)));
        // A negative timestamp means that the record has none.
        if let Some(oldest) = saved.filter(|it| it.0 >= 0).min() {
            Box::pin(self.check_age(oldest, pass)).await?;
        }
        if self.replacement.is_some() {
            Box::pin(self.validate(ready, pass, checked.is_ok())).await?;
        } else if pass != Pass::Check && !ready.is_empty() {
            self.hand_over(ready).await?;
        }
        self.show_count();
        checked
    }

    async fn hand_over(&mut self, records: Vec<InputRecord>) -> Result<(), TerminalError> {
        if self.producer.is_none() {
            Box::pin(self.open_topic()).await?;
            // Only now are the limit and the partitions of a new topic known.
            records.iter().try_for_each(|it| self.check(it))?;
        }
        if self.has_files {
            Box::pin(self.keep_records()).await;
        }
        match self.whole {
            Some(_) => Box::pin(self.add_to_whole(records))
                .await
                .map_err(|error| self.failure(error)),
            None => self.produce(&records).await,
        }
    }

    /// Keeps the default retention from deleting what is loaded.
    async fn keep_records(&mut self) {
        if !std::mem::replace(&mut self.is_kept, true)
            && let Some(warning) = topic::keep_forever(&self.cluster, &self.options.topic).await
        {
            self.warn(&warning);
        }
    }

    fn producer_options(&self) -> ProducerOptions {
        let mut settings = producer_options(self.timeout, self.options);
        settings.batch_bytes = settings.batch_bytes.min(self.limit.batch_bytes);
        settings
    }

    async fn produce(&mut self, records: &[InputRecord]) -> Result<(), TerminalError> {
        let own_headers = self.outgoing.own_headers(records);
        let records = self.outgoing.records(records, &own_headers);
        let producer = self.producer.as_ref().expect("the topic is open");
        let sent = producer.send_all(&records, &mut self.deliveries).await;
        sent.map_err(|error| self.failure(error.into()))
    }

    async fn open_topic(&mut self) -> Result<(), TerminalError> {
        if self.producer.is_some() {
            return Ok(());
        }
        let held = self.replace_topic().await?;
        let (cluster, options) = (&self.cluster, self.options);
        let tell = |text: &str| self.progress.suspend(|| (self.say)(text));
        let count = topic::find_or_create(cluster, &options.topic, tell, |text| {
            if !self.has_files {
                tell(text);
            }
        })
        .await?;
        chosen_partitions(&options.topic, count, options.partition)?;
        self.partitions = Some(count);
        if !self.limit.exists {
            self.limit = SizeLimit::of_topic(cluster, options, true).await;
        }
        self.producer = Some(Producer::new(cluster, self.producer_options()));
        let mut held = held.into_iter();
        while held.len() > 0 {
            Box::pin(self.hand_over(held.by_ref().take(GROUP_PIECES).collect())).await?;
        }
        Ok(())
    }

    pub fn warn(&mut self, warning: &str) {
        self.warnings += 1;
        self.progress.suspend(|| warn(warning));
    }

    /// Fails if the checked input would change the meaning of a column of the topic.
    pub fn check_columns(&self) -> Result<(), TerminalError> {
        #[cfg(feature = "products")]
        self.columns.check(self.options)?;
        Ok(())
    }

    /// Says which columns the input has. For standard input it does so only if SQL needs to be told.
    pub fn report_columns(&mut self) {
        #[cfg(feature = "products")]
        if self.columns.is_needed() || !self.options.files.is_empty() {
            if let Some(line) = self.columns.line() {
                self.progress.suspend(|| (self.say)(&line));
            }
            self.columns.warnings().iter().for_each(|it| self.warn(it));
        } else if let Some(warning) = self.columns.left_out() {
            self.warn(&warning);
        }
    }

    /// Opens the topic, and stores the columns with it. The records don't depend on that, so a failure is only a warning.
    pub async fn store_columns(&mut self) -> Result<(), TerminalError> {
        self.open_topic().await?;
        #[cfg(feature = "products")]
        if self.columns.is_needed() || !self.options.files.is_empty() {
            let topic = &self.options.topic;
            let cause = match self.columns.property() {
                Ok(Some(new)) => columns::store(&self.cluster, topic, new)
                    .await
                    .err()
                    .map(|it| it.to_string()),
                other => other.err().map(str::to_owned),
            };
            if let Some(cause) = cause.filter(|_| self.columns.is_needed()) {
                self.warn(&columns::not_stored(topic, &cause));
            }
        }
        Ok(())
    }

    pub fn skipped(&self) -> u64 {
        self.options.skip_records.unwrap_or(0)
    }

    fn show_count(&self) {
        let count = i64::try_from(self.done).unwrap_or(i64::MAX);
        self.progress.set_message(thousands(count));
    }

    fn failure(&self, error: ClientError) -> TerminalError {
        let topic = &self.options.topic;
        match error.code() {
            // The topic existed when the command started, so it was deleted.
            Some(ErrorCode::UnknownTopicOrPartition) => TerminalError::with_hint(
                format!("topic \"{topic}\" was deleted while records were sent to it"),
                format!("create it again: mainstem topic create {topic}"),
            ),
            _ => TerminalError::Request {
                error,
                topic: Some(topic.clone()),
            },
        }
    }
}

fn producer_options(timeout: Duration, options: &ProduceOptions) -> ProducerOptions {
    let acks = match options.acks.as_str() {
        "0" => 0,
        "1" => 1,
        _ => -1,
    };
    ProducerOptions {
        acks,
        codec: codec(options.codec),
        idempotent: acks == -1,
        delivery_timeout: timeout,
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
