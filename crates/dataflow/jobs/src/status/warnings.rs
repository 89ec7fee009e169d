//! The problems in a job's status that don't end the job.

use mainstem_problem::{Problem, ProblemKind, describe};
use mainstem_stdx::lock;

use super::JobStatus;

impl JobStatus {
    /// All open problems. Interruptions and warnings come first, with the newest of them last.
    pub fn problems(&self) -> Vec<Problem> {
        lock(&self.problems).all().cloned().collect()
    }

    /// The text of the last interruption or warning, even if it is over.
    pub fn problem(&self) -> Option<String> {
        describe(&lock(&self.problems).last)
    }

    /// One line about the problems that need attention first.
    pub fn open_problem(&self) -> Option<String> {
        lock(&self.problems).summary()
    }

    /// [`Self::open_problem`] without the [`Self::doubts`], which don't hinder the job.
    pub fn trouble(&self) -> Option<String> {
        lock(&self.problems).trouble()
    }

    /// True from an interruption until the job works again.
    pub fn is_retrying(&self) -> bool {
        lock(&self.problems).all().any(Problem::is_interruption)
    }

    /// Reports a problem that ends with the job's recovery, or with its restart.
    pub fn report(&self, problem: Problem) {
        let text = problem.to_string();
        let is_new = lock(&self.problems).add(problem);
        // A job that retries would otherwise flood the log.
        if is_new {
            tracing::warn!("{text}");
        }
    }

    /// Takes what the job has stored of its warning about lost records, and returns what it must store now. So the warning outlasts the process.
    pub fn keep_loss(&self, stored: Option<&str>) -> Option<String> {
        let (kept, repeated) = lock(&self.problems).merge_loss(stored);
        if let Some(cause) = repeated {
            self.report(Problem::new(ProblemKind::RecordsLost, cause));
        }
        kept
    }

    /// Names the start that the user has asked for. Call it before the job runs.
    pub fn set_run(&self, run: u64) {
        lock(&self.problems).run = run;
    }

    /// Why the job's results may be wrong, although it can process the records. See [`ProblemKind::is_doubt`].
    pub fn doubts(&self) -> Vec<Problem> {
        lock(&self.problems).doubts().cloned().collect()
    }

    /// Replaces or ends the doubts.
    pub fn set_doubts(&self, doubts: &[Problem]) {
        let old = lock(&self.problems).replace(ProblemKind::is_doubt, doubts);
        if old != doubts
            && let Some(text) = describe(doubts)
        {
            tracing::warn!("{text}");
        }
    }

    /// Reports why the offsets of the job's group can't be committed, or that they can. Only the first failure in a row is logged.
    pub(crate) fn set_unpublished(&self, cause: Option<String>) {
        const KIND: ProblemKind = ProblemKind::OffsetsUnpublished;
        let problem = cause.map(|cause| Problem::new(KIND, cause));
        let old = lock(&self.problems).replace(|kind| kind == KIND, problem.as_slice());
        if let Some(problem) = problem.filter(|_| old.is_empty()) {
            tracing::warn!("{problem}");
        }
    }

    /// Called when the job works, possibly after an interruption.
    pub fn recover(&self) {
        lock(&self.problems).recover();
    }
}
