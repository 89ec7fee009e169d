//! Repairs the topics that a source reports as drifted, on a thread of its own. The warning ends once a comparison finds them equal.

use std::sync::Mutex;

use mainstem_jobs::background;
use mainstem_jobs::reconcile::{ReconcileRequest, ReconcileVerdict};
use mainstem_problem::{Problem, ProblemKind};
use mainstem_stdx::{Backoff, lock};

use super::reconcile::Comparison;
use super::{Notes, Task};
use crate::limits::{DRIFT_LOOK, REPAIR_RETRY};

/// Call it within the task's runtime.
pub(crate) fn schedule(task: &Task, comparison: Comparison) {
    let (status, notes) = (task.status.clone(), task.notes.clone());
    let repairs_all = task.plan.repairs_drift();
    let runtime = tokio::runtime::Handle::current();
    let started = background::spawn_low("repair", move || {
        runtime.block_on(async {
            tokio::select! {
                () = status.stopped() => {}
                () = status.end() => {}
                () = repair(comparison, &notes, repairs_all) => {}
            }
        });
    });
    if let Err(error) = started {
        let cause = format!("the repair of drifted topics got no thread: {error}");
        task.status.report(Problem::new(ProblemKind::Other, cause));
    }
}

async fn repair(mut comparison: Comparison, notes: &Mutex<Notes>, repairs_all: bool) {
    let request = ReconcileRequest {
        repairs: true,
        ..ReconcileRequest::default()
    };
    // A drift with a cause that lasts stays after its repair.
    let mut repaired = Vec::new();
    let mut backoff = Backoff::new(REPAIR_RETRY.0, REPAIR_RETRY.1);
    loop {
        tokio::time::sleep(DRIFT_LOOK).await;
        let drifts = lock(notes).drifts.clone();
        repaired.retain(|it| drifts.contains(it));
        let mut waiting = drifts.clone();
        waiting.retain(|it| {
            (repairs_all || it.is_recovery()) && !it.is_final && !repaired.contains(it)
        });
        let mut has_failed = false;
        // One by one, so that a table that can't be compared doesn't keep the warnings of the others.
        for drift in waiting {
            comparison.only = Some(drift.topic.clone());
            let outcome = comparison.run(None, &request).await;
            tracing::info!(
                connector = comparison.name,
                topic = drift.topic,
                rows = outcome.repaired,
                unchecked = outcome.unchecked.first(),
                "compared a drifted topic with its table"
            );
            match outcome.verdict {
                ReconcileVerdict::Equal => repaired.push(drift),
                _ => has_failed |= outcome.repaired == 0,
            }
        }
        if !has_failed {
            backoff.reset();
            continue;
        }
        let until = tokio::time::Instant::now() + backoff.next(0);
        while tokio::time::Instant::now() < until && lock(notes).drifts == drifts {
            tokio::time::sleep(DRIFT_LOOK).await;
        }
    }
}
