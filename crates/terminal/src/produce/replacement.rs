//! Checks the records of `--replace` before the topic is emptied.
//!
//! Files are read twice for that. A pipe can't be, so its records wait here until it ends. An endless pipe must still work, so the wait has limits.

use std::time::Instant;

use mainstem_client::DryRun;

use crate::input::InputRecord;
use crate::limits::{HELD_BYTES_MAX, HELD_TIME_MAX};

pub(super) struct Replacement {
    pub(super) dry_run: DryRun,
    pub(super) held: Vec<InputRecord>,
    held_bytes: usize,
    first_held: Option<Instant>,
}

impl Replacement {
    pub(super) fn new(dry_run: DryRun) -> Self {
        Self {
            dry_run,
            held: Vec::new(),
            held_bytes: 0,
            first_held: None,
        }
    }

    /// Returns false once the records can't wait any longer.
    pub(super) fn hold(&mut self, records: Vec<InputRecord>) -> bool {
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
