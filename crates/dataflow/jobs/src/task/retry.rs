//! The pauses between the starts of a task, after failures that may pass.

use std::time::Duration;

use mainstem_problem::Problem;
use mainstem_stdx::Backoff;

use crate::limits::RESTART;
use crate::log::JobLog;
use crate::status::JobStatus;

/// Pauses that grow while a task keeps failing. The task decides which failures may pass, and when to give up.
pub struct Retry<'a> {
    name: String,
    status: &'a JobStatus,
    backoff: Backoff,
}

impl<'a> Retry<'a> {
    pub fn new(name: String, status: &'a JobStatus, longest: Duration) -> Self {
        Self {
            name,
            status,
            backoff: Backoff::new(RESTART.0, longest.max(RESTART.0)),
        }
    }

    /// Call it if the task has worked since its last failure.
    pub fn reset(&mut self) {
        self.backoff.reset();
    }

    /// Reports the interruption, and waits until the task should start again or is stopped.
    pub async fn pause(&mut self, log: &mut impl JobLog, problem: Problem) {
        let Self {
            name,
            status,
            backoff,
        } = self;
        status.report(problem.reported_by(name));
        status.unless_stopped(log.sleep(backoff.next(0))).await;
    }
}
