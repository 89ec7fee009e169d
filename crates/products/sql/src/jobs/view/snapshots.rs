//! Holds back a view that looks rows up, until its captured tables are complete. A lookup or an outer join that finds nothing is never repeated.

use mainstem_jobs::limits::LOOK;
use mainstem_jobs::{Job, JobHost, JobLog, JobStatus};
use mainstem_problem::{Problem, ProblemKind, Subject};

/// Returns false if the job is stopped first. `origins` are the topics of the tables that its rows come from.
pub(super) async fn await_first(
    host: &JobHost,
    (job, origins): (&Job, &[String]),
    status: &JobStatus,
) -> bool {
    if job.tables.is_empty() || job.streams.is_empty() {
        return true;
    }
    let waiting = async {
        let mut log = host.log(Clone::clone);
        while let Err(error) = log.sync_points().await {
            status.report(Problem::new(error.problem_kind(), error.to_string()));
            tokio::time::sleep(LOOK).await;
        }
        let mut points = log.points();
        loop {
            let problem = origins.iter().find_map(|topic| {
                let connector = points.borrow().first_snapshot(topic)?.clone();
                let cause = format!("waiting for connector {connector} to complete the first snapshot of topic {topic}");
                Some(Problem::new(ProblemKind::WaitsForSnapshot, cause).about(Subject::topic(topic)))
            });
            match problem {
                Some(problem) => status.report(problem),
                None => return status.recover(),
            }
            // The reader of points may have ended, and only this starts it again.
            if tokio::time::timeout(LOOK, points.changed()).await.is_err() {
                let _ = log.sync_points().await;
            }
        }
    };
    status.unless_stopped(Box::pin(waiting)).await.is_some()
}
