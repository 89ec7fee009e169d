//! Checks the records of `--replace` before the topic is emptied.
//!
//! Files are read twice for that. A pipe can't be, so its records wait here until it ends. An endless pipe must still work, so the wait has limits.

use std::time::Instant;

use mainstem_client::DryRun;

use super::{Pass, Sender, topic};
use crate::error::TerminalError;
use crate::input::InputRecord;
use crate::limits::{HELD_BYTES_MAX, HELD_TIME_MAX};

pub(super) struct Replacement {
    dry_run: DryRun,
    has_warned: bool,
    /// True while all records were saved from this topic, so that its stored column types still describe them.
    is_restore: bool,
    held: Vec<InputRecord>,
    held_bytes: usize,
    first_held: Option<Instant>,
}

impl Replacement {
    pub(super) fn new(dry_run: DryRun) -> Self {
        Self {
            dry_run,
            has_warned: false,
            is_restore: true,
            held: Vec::new(),
            held_bytes: 0,
            first_held: None,
        }
    }

    /// Returns false once the records can't wait any longer.
    fn hold(&mut self, records: Vec<InputRecord>) -> bool {
        for record in records {
            let headers = record.original.iter().flat_map(|it| &it.headers);
            let headers = headers.flat_map(|(key, value)| value.iter().chain([key]));
            let parts = record.key.iter().chain(&record.value).chain(headers);
            self.held_bytes += size_of::<InputRecord>() + parts.map(Vec::capacity).sum::<usize>();
            self.first_held.get_or_insert_with(Instant::now);
            self.held.push(record);
        }
        let is_recent = |it: Instant| it.elapsed() < HELD_TIME_MAX;
        self.held_bytes <= HELD_BYTES_MAX && self.first_held.is_none_or(is_recent)
    }
}

impl Sender<'_> {
    /// True if `--replace` would leave the topic empty, because the input has no records.
    pub fn replaces_with_nothing(&self) -> bool {
        self.replacement.is_some() && self.done == 0
    }

    /// Lets the broker judge records while the topic still has its old ones. `is_intact` is false if an invalid record follows them.
    pub(super) async fn validate(
        &mut self,
        records: Vec<InputRecord>,
        pass: Pass,
        is_intact: bool,
    ) -> Result<(), TerminalError> {
        let Some(replacement) = &mut self.replacement else {
            return Ok(());
        };
        let mut sources = records
            .iter()
            .map(|it| it.original.as_ref().map(|it| &it.topic));
        replacement.is_restore &= sources.all(|it| it == Some(&self.options.topic));
        let own_headers = self.outgoing.own_headers(&records);
        for record in self.outgoing.records(&records, &own_headers) {
            if let Err(error) = replacement.dry_run.add(&record).await {
                return Err(self.failure(error));
            }
        }
        if pass == Pass::Check {
            return Ok(());
        }
        let may_wait = replacement.hold(records);
        let is_unchecked = self.options.no_check && !replacement.held.is_empty();
        if is_intact && (is_unchecked || !may_wait) {
            if !is_unchecked {
                self.warn("the input is too long to wait for its end, so the old records are deleted before the rest is checked");
            }
            self.open_topic().await?;
        }
        Ok(())
    }

    /// Shows the broker's verdict on the records so far, while the user can still cancel.
    pub async fn conclude_check(&mut self) -> Result<(), TerminalError> {
        let Some(replacement) = &mut self.replacement else {
            return Ok(());
        };
        let warning = topic::conclude(&mut replacement.dry_run, &self.options.topic).await?;
        if let Some(warning) = warning.filter(|_| !replacement.has_warned) {
            replacement.has_warned = true;
            self.warn(&warning);
        }
        Ok(())
    }

    /// Empties the topic for `--replace`. Returns the records that have waited for that.
    pub(super) async fn replace_topic(&mut self) -> Result<Vec<InputRecord>, TerminalError> {
        self.conclude_check().await?;
        let (replacement, topic) = (self.replacement.take(), &self.options.topic);
        let keeps_columns = self.done > 0 && replacement.as_ref().is_some_and(|it| it.is_restore);
        let options = self.producer_options();
        if let Some(whole) = self.whole.as_mut().filter(|_| replacement.is_some()) {
            whole.replace(&self.cluster, topic, options).await?;
        }
        if self.options.replace && topic::empty(&self.cluster, topic, keeps_columns).await? {
            let text = format!("the old records of topic {topic} are deleted");
            self.progress.suspend(|| (self.say)(&text));
            self.replacement_id = self.cluster.find_topic(topic).await?.map(|it| it.id);
        }
        Ok(replacement.map(|it| it.held).unwrap_or_default())
    }

    /// A second `--replace` deletes our first records, and mixes the others with its own.
    pub(super) async fn check_not_replaced_again(&self) -> Result<(), TerminalError> {
        let (Some(id), topic) = (&self.replacement_id, &self.options.topic) else {
            return Ok(());
        };
        // Any other problem of the topic shows in the responses to the records.
        match self.cluster.find_topic(topic).await {
            Ok(Some(now)) if now.id != *id => Err(TerminalError::with_hint(
                format!(
                    "another client replaced topic {topic} while records were sent, so it has parts of both inputs"
                ),
                "run only one of the two loads again, with --replace",
            )),
            _ => Ok(()),
        }
    }
}
