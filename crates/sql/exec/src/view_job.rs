//! Runs the body of a view as a job.

use futures::future::LocalBoxFuture;
use mainstem_jobs::{ClusterLog, Job, JobError, Status};
use mainstem_views::body::ViewBody;

use crate::calls::{Calling, Services};

/// Runs until the job is stopped. `body` makes a new body for each start.
///
/// The future is boxed, so the loop over the records is compiled here, with optimisation.
pub fn run_view<'a>(
    log: &'a mut ClusterLog,
    job: &'a Job,
    body: &'a dyn Fn() -> ViewBody,
    services: &'a Services<'a>,
    status: &'a Status,
) -> LocalBoxFuture<'a, Result<(), JobError>> {
    let body = || Calling::new(body(), services);
    Box::pin(mainstem_jobs::run(log, job, body, status))
}
