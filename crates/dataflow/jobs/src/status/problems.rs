//! The problems that didn't end a job.
//!
//! Invariant: a recovery ends only interruptions. It never hides a warning, which may report lost records.

use mainstem_problem::{EndCondition, Problem, ProblemKind, describe};

use crate::limits::OPEN_PROBLEMS;

#[derive(Debug, Default)]
pub(crate) struct Problems {
    /// The newest interruption or warning, even if it is over.
    pub(crate) last: Option<Problem>,
    /// The interruptions and warnings. Oldest first, without duplicates.
    open: Vec<Problem>,
    /// The problems that last as long as their cause. The job replaces them whenever it looks.
    standing: Vec<Problem>,
    /// Changes when the user restarts the job.
    pub(crate) run: u64,
}

impl Problems {
    pub(crate) fn all(&self) -> impl DoubleEndedIterator<Item = &Problem> {
        self.open.iter().chain(&self.standing)
    }

    pub(crate) fn doubts(&self) -> impl Iterator<Item = &Problem> {
        self.standing.iter().filter(|it| it.kind.is_doubt())
    }

    /// The newest problem, and all standing ones. None may hide another: the first can be that records are lost.
    pub(crate) fn summary(&self) -> Option<String> {
        joined([self.trouble(), describe(self.doubts())])
    }

    /// The summary without the doubts.
    pub(crate) fn trouble(&self) -> Option<String> {
        let others = self.standing.iter().filter(|it| !it.kind.is_doubt());
        joined([self.newest(), describe(others)])
    }

    /// The newest interruption, or else the newest warning. It counts the other warnings, so that none goes unnoticed.
    fn newest(&self) -> Option<String> {
        let mut warnings = self.open.iter().filter(|it| !it.is_interruption());
        let interruption = self.open.iter().rfind(|it| it.is_interruption());
        let newest = interruption.or_else(|| warnings.next_back())?;
        Some(match warnings.count() {
            0 => newest.to_string(),
            1 => format!("{newest} (and 1 warning in the log)"),
            more => format!("{newest} (and {more} warnings in the log)"),
        })
    }

    /// Adds an interruption or a warning. Returns false if it was open already.
    pub(crate) fn add(&mut self, problem: Problem) -> bool {
        assert_ne!(
            problem.ends,
            EndCondition::CauseGone,
            "nothing would end it"
        );
        let is_new = !self.open.contains(&problem);
        self.open.retain(|open| *open != problem);
        if self.open.len() == OPEN_PROBLEMS {
            // Evict interruptions first, and losses last.
            let weight =
                |it: &Problem| (!it.is_interruption(), it.kind == ProblemKind::RecordsLost);
            let oldest = (0..OPEN_PROBLEMS).min_by_key(|at| weight(&self.open[*at]));
            self.open.remove(oldest.unwrap_or(0));
        }
        self.last = Some(problem.clone());
        self.open.push(problem);
        is_new
    }

    /// Replaces the standing problems of some kinds. Returns the old ones.
    pub(crate) fn replace(
        &mut self,
        is_replaced: fn(ProblemKind) -> bool,
        new: &[Problem],
    ) -> Vec<Problem> {
        assert!(
            new.iter().all(|it| is_replaced(it.kind)),
            "nothing would end it"
        );
        let old = self
            .standing
            .extract_if(.., |it| is_replaced(it.kind))
            .collect();
        self.standing.extend_from_slice(new);
        old
    }

    /// The stored form of the warning about lost records: the run, a space and the text. Also returns the text if only `stored` has it.
    pub(crate) fn merge_loss<'a>(
        &self,
        stored: Option<&'a str>,
    ) -> (Option<String>, Option<&'a str>) {
        let run = format!("{} ", self.run);
        let old = stored.and_then(|stored| stored.strip_prefix(&run));
        let loss = self
            .open
            .iter()
            .rfind(|it| it.kind == ProblemKind::RecordsLost);
        let text = loss.map(Problem::to_string).or(old.map(str::to_owned));
        (text.map(|text| run + &text), old.filter(|_| loss.is_none()))
    }

    pub(crate) fn recover(&mut self) {
        self.open.retain(|it| !it.is_interruption());
    }
}

fn joined(problems: [Option<String>; 2]) -> Option<String> {
    let all = problems.into_iter().flatten();
    all.reduce(|first, next| format!("{first}; {next}"))
}

#[cfg(test)]
mod tests {
    use ProblemKind::{OffsetsUnpublished, QuotaSpent, RecordsLost, SinkSlow, StepWarning};

    use super::*;

    #[test]
    fn alternating_problems_stay_open_until_the_job_recovers() {
        let mut problems = Problems::default();
        for (cause, is_new) in [("refused", true), ("timed out", true), ("refused", false)] {
            assert_eq!(problems.add(Problem::new(SinkSlow, cause)), is_new);
        }
        assert_eq!(problems.all().count(), 2);
        assert_eq!(problems.summary().as_deref(), Some("refused"));
        problems.recover();
        assert_eq!(problems.all().count(), 0);
        assert_eq!(problems.summary(), None);
        assert_eq!(problems.last.unwrap().cause, "refused");
    }

    #[test]
    fn a_warning_outlasts_any_number_of_interruptions() {
        let mut problems = Problems::default();
        problems.add(Problem::new(StepWarning, "a key is large"));
        for attempt in 0..2 * OPEN_PROBLEMS {
            problems.add(Problem::new(SinkSlow, format!("attempt {attempt}")));
        }
        assert_eq!(problems.open.len(), OPEN_PROBLEMS);
        problems.recover();
        assert_eq!(problems.summary().as_deref(), Some("a key is large"));
    }

    #[test]
    fn a_loss_outlasts_any_number_of_warnings() {
        let mut problems = Problems::default();
        problems.add(Problem::new(RecordsLost, "lost"));
        for key in 0..2 * OPEN_PROBLEMS {
            problems.add(Problem::new(StepWarning, format!("key {key}")));
        }
        assert_eq!(problems.merge_loss(None).0.as_deref(), Some("0 lost"));
    }

    #[test]
    fn standing_problems_end_only_with_their_own_kinds() {
        let mut problems = Problems::default();
        problems.replace(ProblemKind::is_doubt, &[Problem::new(QuotaSpent, "spent")]);
        let stale = [Problem::new(OffsetsUnpublished, "stale")];
        problems.replace(|kind| kind == OffsetsUnpublished, &stale);
        problems.recover();
        assert_eq!(
            problems.summary().as_deref(),
            Some("stale; retrying; spent")
        );
        problems.replace(ProblemKind::is_doubt, &[]);
        assert_eq!(problems.summary().as_deref(), Some("stale; retrying"));
    }

    #[test]
    fn the_summary_counts_the_warnings_that_it_leaves_out() {
        let mut problems = Problems::default();
        for (cause, kind, summary) in [
            ("a", StepWarning, "a"),
            ("b", StepWarning, "b (and 1 warning in the log)"),
            ("c", SinkSlow, "c (and 2 warnings in the log)"),
            ("d", StepWarning, "c (and 3 warnings in the log)"),
        ] {
            problems.add(Problem::new(kind, cause));
            assert_eq!(problems.summary().as_deref(), Some(summary));
            assert_eq!(
                problems.all().any(Problem::is_interruption),
                summary.starts_with('c')
            );
        }
    }
}
