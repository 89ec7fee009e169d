//! A connector's part in a trial: it shows what a task would stumble over, before the connector exists.
//!
//! Invariant: a trial changes nothing in the other system.

use crate::{BadRecord, Origin, Record};

/// A few records for a sink, converted and transformed. It is empty for a source.
pub type Sample = Vec<(Origin, Record)>;

/// The result of a trial.
#[derive(Debug, Default)]
pub struct Tried {
    pub findings: Vec<Finding>,
    /// One for each record that a sink refuses.
    pub refused: Vec<BadRecord>,
    /// The first records of a source.
    pub records: Vec<Record>,
}

/// A problem that would stop a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub message: String,
    /// Options and values that solve it. Empty if the user has to decide.
    pub fix: Vec<(String, String)>,
}

impl Tried {
    /// Passes each record to a sink's buffer or encoder.
    pub fn putting(
        sample: Sample,
        mut put: impl FnMut(Origin, Record) -> Result<(), BadRecord>,
    ) -> Self {
        let results = sample
            .into_iter()
            .map(|(origin, record)| put(origin, record));
        Self {
            refused: results.filter_map(Result::err).collect(),
            ..Self::default()
        }
    }
}

impl Finding {
    pub fn new(message: impl ToString) -> Self {
        Self {
            message: message.to_string(),
            fix: Vec::new(),
        }
    }

    #[must_use]
    pub fn fixed_by(mut self, option: &str, value: &str) -> Self {
        self.fix.push((option.to_owned(), value.to_owned()));
        self
    }
}
