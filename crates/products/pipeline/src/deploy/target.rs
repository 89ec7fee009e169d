//! A cluster with its registry and Connect, and the verbs that work on it.

mod execute;
mod observe;
mod review;
mod sample;
mod store;
mod watch;

use std::path::PathBuf;
use std::time::Duration;

use mainstem_client::{Cluster, ClusterOptions, Security};
use mainstem_monitor::connect::ConnectClient;
use mainstem_schema::client::{HttpSecurity, RegistryClient as Registry};
use mainstem_sql::Session;

use super::error::DeployError;
use super::guarantee;
use super::manifest::{Applied, Manifest};
use super::observed::Observed;
use super::plan::{Consent, Goal, Plan, UNFINISHED};
use super::step::{Operation, Step};
use crate::model::Pipeline;
use store::Lease;
pub use store::PIPELINES;

/// The registry and Connect are contacted only for pipelines that have schemas or connectors.
#[derive(Clone, Default)]
pub struct Endpoints {
    pub bootstrap: String,
    pub registry: Option<String>,
    pub connect: Option<String>,
    /// For the cluster.
    pub security: Security,
    /// For the registry and Connect.
    pub http: HttpSecurity,
}

/// What an apply reports while it runs.
#[derive(Clone, Copy, Debug)]
pub enum ApplyProgress<'a> {
    /// Another process is changing this pipeline.
    Waiting(&'a str),
    Done(&'a Step),
}

pub struct DeployTarget {
    options: ClusterOptions,
    cluster: Cluster,
    registry: Option<Registry>,
    connect_url: Option<String>,
    http: HttpSecurity,
}

impl DeployTarget {
    pub async fn connect(endpoints: Endpoints) -> Result<Self, DeployError> {
        Self::connect_with(endpoints, ClusterOptions::default().timeout).await
    }

    /// `timeout` applies to each request.
    pub async fn connect_with(
        endpoints: Endpoints,
        timeout: Duration,
    ) -> Result<Self, DeployError> {
        let options = ClusterOptions {
            bootstrap: endpoints.bootstrap,
            client_id: "mainstem-pipeline".to_owned(),
            timeout,
            security: endpoints.security,
            ..ClusterOptions::default()
        };
        let registry = endpoints
            .registry
            .as_deref()
            .map(|url| Registry::secured(url, &endpoints.http))
            .transpose()?;
        Ok(Self {
            cluster: Cluster::connect(options.clone()).await?,
            options,
            registry: registry.map(|registry| registry.with_timeout(timeout)),
            connect_url: endpoints.connect,
            http: endpoints.http,
        })
    }

    pub async fn has_pipeline(&self, name: &str) -> Result<bool, DeployError> {
        Ok(store::read(&self.cluster).await?.contains_key(name))
    }

    /// Finds out what [`Self::apply`] would do. It writes nothing.
    pub async fn plan(&self, pipeline: &Pipeline) -> Result<Plan, DeployError> {
        let manifest = Manifest::of(pipeline);
        let observed = self
            .observe(&manifest, store::read(&self.cluster).await?)
            .await?;
        let mut plan = Plan::new(Goal::Apply, &manifest, &observed);
        let connectors = self.review(&mut plan, &observed.directory).await?;
        plan.guarantees = guarantee::of_paths(pipeline, &connectors);
        plan.notes
            .extend(sample::key_findings(&self.cluster, &manifest).await?);
        Ok(plan)
    }

    /// Plans and runs the steps, then waits a moment for the jobs to start. The caller may stop waiting at any point.
    pub async fn apply(
        &self,
        pipeline: &Pipeline,
        consent: Consent,
        report: impl FnMut(ApplyProgress<'_>),
    ) -> Result<Plan, DeployError> {
        let mut plan = self
            .change(Goal::Apply, &Manifest::of(pipeline), consent, report)
            .await?;
        plan.notes.retain(|note| note != UNFINISHED);
        self.await_jobs(&mut plan).await?;
        Ok(plan)
    }

    /// Finds out what [`Self::delete`] would do. It writes nothing.
    pub async fn plan_deletion(&self, name: &str, with_data: bool) -> Result<Plan, DeployError> {
        let (manifest, pipelines) = (Manifest::empty(name), store::read(&self.cluster).await?);
        store::find(&pipelines, name)?;
        let observed = self.observe(&manifest, pipelines).await?;
        let mut plan = Plan::new(deletion(with_data), &manifest, &observed);
        self.review_deletions(&mut plan).await?;
        check_deletions(&plan, &observed)?;
        accepted(plan, Consent::default())
    }

    /// Removes a pipeline's definitions, connectors and alerts. Its topics and schemas go only `with_data`.
    pub async fn delete(
        &self,
        name: &str,
        with_data: bool,
        report: impl FnMut(ApplyProgress<'_>),
    ) -> Result<Plan, DeployError> {
        self.change(
            deletion(with_data),
            &Manifest::empty(name),
            Consent::default(),
            report,
        )
        .await
    }

    /// Plans under the lease, so that no other apply makes the plan stale.
    async fn change(
        &self,
        goal: Goal,
        manifest: &Manifest,
        consent: Consent,
        mut report: impl FnMut(ApplyProgress<'_>),
    ) -> Result<Plan, DeployError> {
        let mut lease = Lease::take(&self.cluster, &self.options, &manifest.name, |other| {
            report(ApplyProgress::Waiting(other));
        })
        .await?;
        let changed = Box::pin(async {
            let pipelines = lease.pipelines();
            let mut applied = match store::find(&pipelines, &manifest.name) {
                Err(DeployError::Unknown { .. }) if goal == Goal::Apply => Applied::default(),
                found => found?.clone(),
            };
            lease.during(self.end_trial(&manifest.name)).await?;
            lease.during(self.end_replacements(&applied)).await?;
            let observed = lease.during(self.observe(manifest, pipelines)).await?;
            applied.directory = observed.directory.display().to_string();
            let mut plan = Plan::new(goal, manifest, &observed);
            lease
                .during(self.review(&mut plan, &observed.directory))
                .await?;
            check_deletions(&plan, &observed)?;
            let mut plan = accepted(plan, consent)?;
            lease.during(self.try_on_flink(&mut plan)).await?;
            let mut plan = accepted(plan, consent)?;
            if goal != Goal::Apply || !plan.is_empty() {
                let run = self.run((goal, consent), &plan, applied, &mut lease, report);
                let warnings = run.await?;
                plan.notes.extend(warnings);
            }
            Ok(plan)
        });
        let changed = changed.await;
        lease.give_back().await;
        changed
    }

    /// Returns the warnings of SQL's statements.
    async fn run(
        &self,
        (goal, consent): (Goal, Consent),
        plan: &Plan,
        applied: Applied,
        lease: &mut Lease,
        mut report: impl FnMut(ApplyProgress<'_>),
    ) -> Result<Vec<String>, DeployError> {
        let total = plan.steps.len();
        let stopped = |done, step, cause| DeployError::Stopped {
            done,
            total,
            step,
            cause: Box::new(cause),
        };
        let intent = applied.begin(plan.manifest.clone());
        lease
            .record(Some(&intent))
            .await
            .map_err(|cause| stopped(0, "record the intent".to_owned(), cause))?;
        let mut session = self.session(PathBuf::from(&intent.directory));
        // A plan can't see that somebody has replaced a topic by hand.
        session.may_refill = consent.data_loss;
        let mut warnings = Vec::new();
        for (done, step) in plan.steps.iter().enumerate() {
            let executed = lease
                .during(self.execute(step, &mut session, consent))
                .await;
            executed.map_err(|cause| stopped(done, step.to_string(), cause))?;
            warnings.extend(session.take_warnings());
            report(ApplyProgress::Done(step));
        }
        let result = (goal == Goal::Apply).then(|| intent.finish());
        lease
            .record(result.as_ref())
            .await
            .map_err(|cause| stopped(total, "record the result".to_owned(), cause))?;
        Ok(warnings)
    }

    fn session(&self, directory: PathBuf) -> Session {
        let mut session = Session::new(self.options.clone(), directory);
        session.may_work = false;
        session.awaits_start = false;
        session
    }

    fn registry(&self) -> Result<&Registry, DeployError> {
        self.registry.as_ref().ok_or(DeployError::NoRegistry)
    }

    fn connect_client(&self) -> Result<ConnectClient, DeployError> {
        let url = self.connect_url.as_ref().ok_or(DeployError::NoConnect)?;
        Ok(ConnectClient::secured(
            url,
            self.options.timeout,
            &self.http,
        )?)
    }
}

/// A pipeline with an unreadable record may read any topic, so no plan may delete one.
fn check_deletions(plan: &Plan, observed: &Observed) -> Result<(), DeployError> {
    let deletes = |step: &Step| {
        !step.deleted_topics().is_empty() || matches!(step.operation, Operation::DeleteSubject)
    };
    match plan.steps.iter().any(deletes) {
        true => store::check_readable(observed.pipelines.values()),
        false => Ok(()),
    }
}

fn deletion(with_data: bool) -> Goal {
    if with_data {
        Goal::DeleteWithData
    } else {
        Goal::Delete
    }
}

fn accepted(mut plan: Plan, consent: Consent) -> Result<Plan, DeployError> {
    plan.accept(consent);
    match plan.blockers.is_empty() {
        true => Ok(plan),
        false => Err(DeployError::Refused(Box::new(plan))),
    }
}
