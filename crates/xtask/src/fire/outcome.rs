//! What a run has done and found.

use std::ops::Range;
use std::time::Duration;

use super::schedule::Fault;
use super::steady::Wait;

/// Times count from the start of the run.
pub type Span = Range<Duration>;

/// A fault that has happened.
#[derive(Debug)]
pub struct Strike {
    pub fault: Fault,
    pub span: Span,
    /// The longest pauses of librdkafka's producer and consumer. The end of the round measures them.
    pub pauses: Option<[Duration; 2]>,
    pub pause_limit: Option<Duration>,
}

#[derive(Debug, Default)]
pub struct Outcome {
    pub hosts: usize,
    pub elapsed: Duration,
    /// Without the start and the checks of each round.
    pub under_fire: Duration,
    pub strikes: Vec<Strike>,
    /// The faults whose victim had a tail.
    pub on_tails: u64,
    /// The probe's batches, from the first attempt to the acknowledgement.
    pub writes: Vec<Span>,
    pub acknowledged: u64,
    pub probed: u64,
    pub committed: u64,
    pub demos: u64,
    pub problems: Vec<String>,
}

impl Strike {
    pub fn is_over_limit(&self) -> bool {
        let both = self.pauses.zip(self.pause_limit);
        both.is_some_and(|(pauses, limit)| pauses.iter().any(|it| *it > limit))
    }
}

/// The longest read or write that overlaps a time. What was waited before that time doesn't count.
pub fn longest(waits: &[Wait], is_read: bool, time: &Span) -> Duration {
    let waits = waits
        .iter()
        .filter(|it| it.is_read == is_read && it.span.start < time.end);
    let lengths = waits.map(|it| it.span.end.saturating_sub(it.span.start.max(time.start)));
    lengths.max().unwrap_or_default()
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

    pub fn figures(&self) -> [(u64, &'static str); 8] {
        [
            (self.under_fire.as_secs(), "seconds under fire"),
            (self.strikes.len() as u64, "faults"),
            (self.on_tails, "of them on tails"),
            (self.acknowledged, "records of verify"),
            (self.probed, "of the probe"),
            (self.committed, "transactions"),
            (self.demos, "demos reconciled"),
            (self.problems.len() as u64, "problems"),
        ]
    }
}

#[cfg(test)]
mod tests {
    //! Tests which waits count for a fault.

    use super::*;

    #[test]
    fn a_pause_counts_from_the_fault_until_the_client_resumes() {
        let span = |from, to| Duration::from_secs(from)..Duration::from_secs(to);
        for (from, to, seconds) in [
            (0, 9, 0),
            (0, 12, 2),
            (11, 14, 3),
            (19, 50, 31),
            (20, 50, 0),
        ] {
            let waits = [Wait {
                is_read: true,
                partition: 0,
                span: span(from, to),
                leader_epoch: 0,
            }];
            assert_eq!(longest(&waits, true, &span(10, 20)).as_secs(), seconds);
            assert_eq!(longest(&waits, false, &span(10, 20)).as_secs(), 0);
        }
    }
}
