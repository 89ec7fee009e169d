//! Finds the records that the topic would reject or lose, before they are sent.

use super::{Pass, Sender, topic};
use crate::error::TerminalError;
use crate::input::InputRecord;

impl Sender<'_> {
    pub(super) fn check(&self, record: &InputRecord) -> Result<(), TerminalError> {
        let own_headers = self.outgoing.own_headers(std::slice::from_ref(record));
        self.limit
            .check(record, self.outgoing.headers_of(&own_headers))?;
        if self.needs_keys && record.key.is_none() {
            let (line, topic) = (record.line, &self.options.topic);
            return Err(TerminalError::at_line(
                line,
                format!(" has no key, but topic {topic} is compacted"),
                "give each record a key, with --key FIELD or --key-separator TEXT",
            ));
        }
        let kept = record
            .original
            .as_ref()
            .filter(|_| self.options.keep_partitions);
        // A topic that is created automatically may have only one partition.
        match (kept, self.partitions.unwrap_or(1)) {
            (Some(original), count) if !(0..count).contains(&original.partition) => {
                let (line, topic, index) = (record.line, &self.options.topic, original.partition);
                Err(TerminalError::at_line(
                    line,
                    format!(" is from partition {index}, which topic {topic} doesn't have"),
                    "create or alter the topic with --partitions N   ·   or leave out --keep-partitions",
                ))
            }
            _ => Ok(()),
        }
    }

    /// Warns once if retention will delete a saved record at once. A replacement fails instead.
    pub(super) async fn check_age(
        &mut self,
        (timestamp, line): (i64, u64),
        pass: Pass,
    ) -> Result<(), TerminalError> {
        if self.partitions.is_none() {
            if pass == Pass::Check {
                return Ok(());
            }
            self.open_topic().await?;
        }
        let topic = &self.options.topic;
        if self.expires_before.is_none() {
            // A replacement copies the setting.
            self.keep_records().await;
            self.expires_before = Some(topic::expires_before(&self.cluster, topic).await);
        }
        if Some(timestamp) >= self.expires_before {
            return Ok(());
        }
        let message =
            format!(" is older than the retention of topic {topic}, so it may be deleted at once");
        let hint = format!("to keep it: mainstem topic alter {topic} --retention forever");
        if self.replacement.is_some() {
            return Err(TerminalError::at_line(line, message, hint));
        }
        self.expires_before = Some(i64::MIN);
        self.warn(&format!("line {line}{message}\n  {hint}"));
        Ok(())
    }
}
