//! Compares a job's ends on request.

use futures::future::LocalBoxFuture;
use mainstem_jobs::reconcile::{ReconcileOutcome, ReconcileRequest};
use mainstem_security::Files;
use mainstem_syntax::error::SqlError;

use super::Session;
use crate::jobs::reconcile::{Comparison, sharer, uncopied};
use crate::jobs::subject::Subject;

impl Session {
    /// Compares the ends of a view or a sink in this process. So that needs the sink's files and secrets.
    pub fn reconcile<'a>(
        &'a mut self,
        name: &'a str,
        request: &'a ReconcileRequest,
    ) -> LocalBoxFuture<'a, Result<ReconcileOutcome, SqlError>> {
        Box::pin(async move {
            let catalog = self.catalog().await?;
            let job = catalog.get(name).filter(|it| it.is_job());
            let job =
                job.ok_or_else(|| SqlError::new(format!("there is no view or sink \"{name}\"")))?;
            if request.repairs && job.is_held {
                return Err(SqlError::new(format!(
                    "a drill has paused \"{name}\", so it isn't repaired: its target may be production's"
                )));
            }
            let comparison = Comparison {
                name: name.to_owned(),
                subject: Subject::of((name, job), &catalog)?,
                cluster: self.options.with_rights(&self.rights),
                rights: self.rights.clone(),
                files: Files::Anywhere,
                sharer: sharer(name, &catalog),
                uncopied: uncopied(job, &catalog),
            };
            let secrets = match &comparison.subject {
                Subject::Sink(sink) => sink.secrets(),
                Subject::View(_) => Vec::new(),
            };
            let mut outcome = comparison.run(request).await;
            if let [cause] = &mut outcome.unchecked[..]
                && secrets.iter().any(|it| it.is_missing(&Files::Anywhere))
            {
                cause.push_str("; this comparison runs on your machine, so provide it there");
            }
            Ok(outcome)
        })
    }
}
