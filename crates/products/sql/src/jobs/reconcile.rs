//! Compares a sink with its table, or a view with its query.

use std::sync::Arc;
use std::time::Duration;

use mainstem_access::Rights;
use mainstem_client::{Cluster, ClusterOptions};
use mainstem_exec::secret::hide_passwords;
use mainstem_exec::view_ends::ViewEnds;
use mainstem_jobs::Status;
use mainstem_jobs::reconcile::{self, Ends, Excused, Outcome, Request, has_lost_records};
use mainstem_jobs::redrive::{Mailbox, Owner, Progress, RedriveError, StoredProgress};
use mainstem_plugin::Error;
use mainstem_registry::Registry;
use mainstem_security::Files;

use super::subject::Subject;
use super::view::View;
use crate::query;

#[derive(Clone)]
pub(crate) struct Comparison {
    pub(crate) name: String,
    pub(crate) subject: Subject,
    /// The process's own login.
    pub(crate) cluster: ClusterOptions,
    /// Limits what it reads of the topics.
    pub(crate) rights: Rights,
    pub(crate) files: Files,
}

impl Comparison {
    /// Repeats the comparison while the job runs, if its options ask for that.
    pub(crate) fn schedule(self, status: &Arc<Status>) {
        let pause: Option<Duration> = match &self.subject {
            Subject::View(view) => view.reconcile,
            Subject::Sink(sink) => sink.reconcile,
        };
        let name = self.name.clone();
        let compare = move || {
            let comparison = self.clone();
            Box::pin(async move { comparison.run(&Request::default()).await }) as _
        };
        if let Some(pause) = pause {
            mainstem_jobs::recheck::schedule(&name, pause, status, Box::new(compare));
        }
    }

    pub(crate) async fn run(&self, request: &Request) -> Outcome {
        let outcome = self.compare(request).await;
        outcome
            .unwrap_or_else(Outcome::unknown)
            .hiding(&hide_passwords)
    }

    async fn compare(&self, request: &Request) -> Result<Outcome, Error> {
        let cluster = Cluster::connect(self.cluster.clone())
            .await
            .map_err(Error::retry)?;
        let registry = Registry::new(self.cluster.clone()).with_rights(&self.rights);
        let (mut ends, excused) = match &self.subject {
            Subject::View(view) => (
                self.of_view(view, &cluster, registry).await?,
                Excused::new(),
            ),
            Subject::Sink(sink) => (
                sink.ends(registry, &self.files).await?,
                self.excused(&cluster, &sink.dead_letters)
                    .await
                    .map_err(Error::retry)?,
            ),
        };
        Ok(reconcile::run(&cluster, &mut *ends, &excused, request).await)
    }

    async fn excused(&self, cluster: &Cluster, letters: &str) -> Result<Excused, RedriveError> {
        let Some(mut mailbox) = Mailbox::open(cluster, letters).await? else {
            return Ok(Excused::new());
        };
        let owner = Owner::Job(&self.name);
        let until = StoredProgress::new(cluster.clone(), owner, &mailbox)
            .read()
            .await?;
        Ok(mailbox.excused(owner, &until).await?)
    }

    async fn of_view<'a>(
        &'a self,
        view: &'a View,
        cluster: &Cluster,
        registry: Registry,
    ) -> Result<Box<dyn Ends + 'a>, Error> {
        let (body, result) = view.plan().map_err(|error| Error::fatal(error.message))?;
        let job = view.job(&body);
        let obstacles = [
            (view.into.is_some(), "others may write to its target too"),
            (view.flink.is_some(), "it runs on Flink"),
            (
                view.ttl.is_some() || !body.is_timeless(),
                "its rows depend on time, or on the order in which records arrive, so no query repeats them",
            ),
            (result.has_hidden_key, "its key isn't among its columns"),
            (
                has_lost_records(cluster, &[&job.tables[..], &job.streams].concat()).await?,
                "its inputs have lost records that it has used",
            ),
        ];
        if let Some((_, why)) = obstacles.into_iter().find(|(applies, _)| *applies) {
            return Err(Error::fatal(why));
        }
        let start = move || {
            let user = (&self.cluster, &self.rights);
            let rows = query::start(
                view.query.clone(),
                &view.topics,
                Vec::new(),
                user,
                (Arc::new(()), false),
            );
            Box::pin(async { rows.await.map_err(Error::fatal) }) as _
        };
        Ok(Box::new(ViewEnds::new(
            (cluster.clone(), registry),
            job,
            result,
            Box::new(start),
        )))
    }
}
