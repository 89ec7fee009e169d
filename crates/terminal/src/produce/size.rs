//! Refuses a record that is too large for its topic, and names its line.

use mainstem_client::{Cluster, ConfigTarget, HeaderSlices};
use mainstem_protocol::ErrorCode;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::compress::Codec;

use super::codec;
use crate::error::TerminalError;
use crate::input::{InputRecord, SplitError, rows_advice};
use crate::limits::LINE_BYTES_MAX;
use crate::options::ProduceOptions;
use crate::words::thousands;

/// The largest batch that the topic accepts.
pub(super) struct SizeLimit {
    topic: String,
    pub(super) batch_bytes: usize,
    codec: Codec,
    /// False for the limit that the topic will get.
    pub(super) exists: bool,
}

impl SizeLimit {
    /// Reads `max.message.bytes`, or what a new topic would get. If the user isn't allowed to, the broker checks the size later.
    pub(super) async fn of_topic(
        cluster: &Cluster,
        options: &ProduceOptions,
        exists: bool,
    ) -> Self {
        let found = async {
            let (target, name) = match exists {
                true => (
                    ConfigTarget::Topic(options.topic.clone()),
                    "max.message.bytes",
                ),
                false => {
                    let node = cluster.describe().await.ok()?.nodes.first()?.id;
                    (ConfigTarget::Broker(node), "message.max.bytes")
                }
            };
            let configs = cluster.configs(&target, Some(name)).await.ok()?;
            let config = configs.into_iter().find(|config| config.name == name)?;
            config.value?.parse::<usize>().ok()
        };
        Self {
            topic: options.topic.clone(),
            batch_bytes: found.await.unwrap_or(LINE_BYTES_MAX),
            codec: codec(options.codec),
            exists,
        }
    }

    /// The size of the longest piece of input that may fit.
    pub(super) fn input_bytes(&self) -> usize {
        match self.codec {
            Codec::None => self.batch_bytes.min(LINE_BYTES_MAX),
            _ => LINE_BYTES_MAX,
        }
    }

    /// Fails if the record is too large for the topic even in its own batch.
    pub(super) fn check(
        &self,
        record: &InputRecord,
        headers: HeaderSlices<'_>,
    ) -> Result<(), TerminalError> {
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

    pub(super) fn mistake(&self, error: SplitError) -> TerminalError {
        match error {
            SplitError::TooLong { line } => self.too_large(line, None),
            SplitError::HasRows { line, path } => {
                self.too_large(line, None).or_else(&rows_advice(&path))
            }
            SplitError::Failed(failure) => failure,
        }
    }

    /// `size` is `None` if the line wasn't read to its end.
    fn too_large(&self, line: u64, size: Option<usize>) -> TerminalError {
        let number = |bytes: usize| thousands(i64::try_from(bytes).unwrap_or(i64::MAX));
        let topic = &self.topic;
        let limit = number(self.batch_bytes);
        let size_text = match size {
            Some(size) => format!("{} bytes, and the limit is {limit}", number(size)),
            None => format!("more than {} bytes", number(self.input_bytes())),
        };
        let verb = if self.exists { "alter" } else { "create" };
        let hint = match size {
            None if self.input_bytes() == LINE_BYTES_MAX => {
                "no node takes a request of that size; split the line".to_owned()
            }
            _ => {
                format!("raise the limit: mainstem topic {verb} {topic} --set max.message.bytes=N")
            }
        };
        let code = ErrorCode::MessageTooLarge;
        let message = format!(" is too large for topic {topic}: {size_text} [{code}]");
        TerminalError::at_line(line, message, hint)
    }
}
