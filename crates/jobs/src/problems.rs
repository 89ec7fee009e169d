//! The problems that didn't end a job.
//!
//! Invariant: a recovery ends only interruptions. It never hides a warning, which may report lost records.

use crate::limits::OPEN_PROBLEMS;

/// How long a problem stays open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lasts {
    /// An interruption, such as an unreachable database.
    UntilRecovery,
    /// A warning.
    UntilRestart,
}

#[derive(Debug, Default)]
pub(crate) struct Problems {
    last: Option<String>,
    /// Oldest first, without duplicates.
    open: Vec<(String, Lasts)>,
}

impl Problems {
    /// The newest problem, even if it is over.
    pub(crate) fn last(&self) -> Option<&str> {
        self.last.as_deref()
    }

    pub(crate) fn newest_open(&self) -> Option<&str> {
        self.open.last().map(|(problem, _)| problem.as_str())
    }

    pub(crate) fn is_open(&self, problem: &str) -> bool {
        self.open.iter().any(|(open, _)| open == problem)
    }

    pub(crate) fn add(&mut self, problem: String, lasts: Lasts) {
        self.open.retain(|(open, _)| *open != problem);
        if self.open.len() == OPEN_PROBLEMS {
            // Evict interruptions before warnings.
            let is_interruption = |(_, lasts): &(_, Lasts)| *lasts == Lasts::UntilRecovery;
            let oldest = self.open.iter().position(is_interruption);
            self.open.remove(oldest.unwrap_or(0));
        }
        self.last = Some(problem.clone());
        self.open.push((problem, lasts));
    }

    pub(crate) fn recover(&mut self) {
        self.open.retain(|(_, lasts)| *lasts == Lasts::UntilRestart);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alternating_problems_stay_open_until_the_job_recovers() {
        let mut problems = Problems::default();
        for problem in ["refused", "timed out", "refused"] {
            problems.add(problem.to_owned(), Lasts::UntilRecovery);
        }
        assert!(problems.is_open("timed out"));
        assert_eq!(problems.newest_open(), Some("refused"));
        problems.recover();
        assert!(!problems.is_open("timed out"));
        assert_eq!(problems.newest_open(), None);
        assert_eq!(problems.last(), Some("refused"));
    }

    #[test]
    fn a_warning_outlasts_any_number_of_interruptions() {
        let mut problems = Problems::default();
        problems.add("records were deleted".to_owned(), Lasts::UntilRestart);
        for attempt in 0..2 * OPEN_PROBLEMS {
            problems.add(format!("attempt {attempt}"), Lasts::UntilRecovery);
        }
        assert_eq!(problems.open.len(), OPEN_PROBLEMS);
        problems.recover();
        assert_eq!(problems.newest_open(), Some("records were deleted"));
    }
}
