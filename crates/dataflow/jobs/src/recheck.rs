//! Compares a job's ends again and again, on a thread of its own. The job's status has the last outcome.

use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::limits::{FIRST_RECONCILE, REBUILD_SHOWN, RECHECK_REST};
use crate::reconcile::{ReconcileOutcome, ReconcileVerdict};
use crate::runtime::background;
use crate::status::JobStatus;

/// One comparison, or one [`crate::reconcile::rebuild`]. It returns `None` if there was nothing to compare.
pub type Compare = Box<dyn Fn() -> Pin<Box<dyn Future<Output = Option<ReconcileOutcome>>>> + Send>;

/// Makes a [`Compare`] that runs `compare` with a clone of `subject`.
pub fn with<T: Clone + Send + 'static, F: Future<Output = Option<ReconcileOutcome>> + 'static>(
    subject: T,
    compare: impl Fn(T) -> F + Send + 'static,
) -> Compare {
    Box::new(move || Box::pin(compare(subject.clone())))
}

/// What a job compares. Both may be missing.
pub struct ReconcileSchedule {
    /// Runs first, and again until it ends without a difference.
    pub rebuild: Option<Compare>,
    /// True if that must wait until the job has caught up with its input topics.
    pub has_inputs: bool,
    /// Runs afterwards, with this pause between two runs.
    pub scheduled: Option<(Duration, Compare)>,
}

/// Runs them until the job ends. Call it within the job's runtime.
pub fn schedule(name: &str, status: &Arc<JobStatus>, planned: ReconcileSchedule) {
    if planned.rebuild.is_none() && planned.scheduled.is_none() {
        return;
    }
    let (job, watched) = (name.to_owned(), status.clone());
    let runtime = tokio::runtime::Handle::current();
    let started = background::spawn_low("reconcile", move || {
        let repeat = async {
            if let Some(rebuild) = &planned.rebuild {
                if planned.has_inputs {
                    watched.catch_up().await;
                }
                loop {
                    let (outcome, soon) = publish(&job, &watched, rebuild).await;
                    if outcome.is_none_or(|it| it.has_compared_without_difference()) {
                        break;
                    }
                    tokio::time::sleep(soon).await;
                }
                // The statement that has asked for it reads the outcome meanwhile.
                tokio::time::sleep(REBUILD_SHOWN).await;
                watched.set_reconciled(None);
            }
            let Some((pause, compare)) = &planned.scheduled else {
                return;
            };
            tokio::time::sleep(FIRST_RECONCILE.min(*pause)).await;
            loop {
                let (outcome, soon) = publish(&job, &watched, compare).await;
                let is_equal = outcome.is_none_or(|it| it.verdict == ReconcileVerdict::Equal);
                tokio::time::sleep(if is_equal { *pause } else { soon.min(*pause) }).await;
            }
        };
        runtime.block_on(async {
            tokio::select! {
                () = watched.stopped() => {}
                () = watched.end() => {}
                () = repeat => {}
            }
        });
    });
    if let Err(error) = started {
        let cause = format!("it got no thread: {error}");
        status.set_reconciled(Some(ReconcileOutcome::unknown(cause)));
    }
}

/// Compares, and puts the outcome into the status. Also returns the pause after a difference: somebody may repair it, and the alert should end soon.
async fn publish(
    job: &str,
    status: &JobStatus,
    compare: &Compare,
) -> (Option<ReconcileOutcome>, Duration) {
    status.resumed().await;
    let (began, mut outcome) = (Instant::now(), compare().await);
    if let Some(outcome) = &mut outcome {
        if outcome.verdict == ReconcileVerdict::Different {
            tracing::warn!(
                job,
                keys = outcome.differences,
                "the copy differs from its source"
            );
        }
        // Keys are the user's data, and more people may see a status.
        outcome.listed.clear();
    }
    status.set_reconciled(outcome.clone());
    (outcome, FIRST_RECONCILE.max(began.elapsed() * RECHECK_REST))
}
