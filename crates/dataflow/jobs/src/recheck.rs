//! Compares a job's ends again and again, on a thread of its own. The job's status has the last outcome.

use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::limits::{FIRST_RECONCILE, RECHECK_REST};
use crate::reconcile::{ReconcileOutcome, ReconcileVerdict};
use crate::runtime::background;
use crate::status::JobStatus;

/// One comparison.
type Compare = Box<dyn Fn() -> Pin<Box<dyn Future<Output = ReconcileOutcome>>> + Send>;

/// Runs `compare` after each `pause`, until the job ends. Call it within the job's runtime.
///
/// Without a pause, it compares once the job has caught up, and repeats that only while there are differences. The status then shows nothing else.
pub fn schedule(name: &str, pause: Option<Duration>, status: &Arc<JobStatus>, compare: Compare) {
    let (job, watched) = (name.to_owned(), status.clone());
    let runtime = tokio::runtime::Handle::current();
    let started = background::spawn_low("reconcile", move || {
        let repeat = async {
            match pause {
                Some(pause) => tokio::time::sleep(pause.min(FIRST_RECONCILE)).await,
                None => watched.catch_up().await,
            }
            loop {
                watched.resumed().await;
                let (began, mut outcome) = (Instant::now(), compare().await);
                if outcome.verdict == ReconcileVerdict::Different {
                    tracing::warn!(
                        job,
                        keys = outcome.differences,
                        "the copy differs from its source"
                    );
                }
                // Keys are the user's data, and more people may see a status.
                outcome.listed.clear();
                // Somebody may repair it, and the alert should end soon after that.
                let soon = FIRST_RECONCILE.max(began.elapsed() * RECHECK_REST);
                let is_settled =
                    outcome.has_compared_without_difference() || watched.reconciled().is_none();
                let rest = match (pause, outcome.verdict) {
                    (Some(pause), ReconcileVerdict::Equal) => pause,
                    (Some(pause), _) => pause.min(soon),
                    (None, ReconcileVerdict::Different) => soon,
                    (None, _) if is_settled => return watched.set_reconciled(None),
                    (None, _) => soon,
                };
                watched.set_reconciled(Some(outcome));
                tokio::time::sleep(rest).await;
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
