//! What a run has done and found.

use std::ops::Range;
use std::time::Duration;

use super::schedule::Fault;

/// Times count from the start of the run.
pub type Span = Range<Duration>;

#[derive(Debug, Default)]
pub struct Outcome {
    pub elapsed: Duration,
    /// Without the start and the checks of each round.
    pub under_fire: Duration,
    pub faults: Vec<(Fault, Span)>,
    /// The probe's batches, from the first attempt to the acknowledgement.
    pub writes: Vec<Span>,
    pub acknowledged: u64,
    pub probed: u64,
    pub committed: u64,
    pub demos: u64,
    pub problems: Vec<String>,
}

impl Outcome {
    /// Keeps an error as a problem.
    pub fn note(&mut self, result: anyhow::Result<()>) {
        self.problems
            .extend(result.err().map(|it| format!("{it:#}")));
    }

    pub fn verdict(&self) -> &'static str {
        if self.problems.is_empty() {
            "passed"
        } else {
            "failed"
        }
    }

    pub fn figures(&self) -> [(u64, &'static str); 7] {
        [
            (self.under_fire.as_secs(), "seconds under fire"),
            (self.faults.len() as u64, "faults"),
            (self.acknowledged, "records of verify"),
            (self.probed, "of the probe"),
            (self.committed, "transactions"),
            (self.demos, "demos reconciled"),
            (self.problems.len() as u64, "problems"),
        ]
    }
}
