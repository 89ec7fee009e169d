//! Compares a sink with its table, or a view with its query.

use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::datatypes::{DataType, Field};
use mainstem_access::Permissions;
use mainstem_client::{Cluster, ClusterOptions};
use mainstem_exec::secret::hide_passwords;
use mainstem_exec::sink::Destination;
use mainstem_exec::view_ends::ViewEnds;
use mainstem_jobs::JobStatus;
use mainstem_jobs::recheck::{self, ReconcileSchedule};
use mainstem_jobs::reconcile::{
    self, ReconcileContext, ReconcileOutcome, ReconcileRequest, ReconcileVerdict,
    ResolvedDeadLetters, shortened,
};
use mainstem_jobs::redrive::{
    DeadLetterOwner, Mailbox, RedriveError, RedriveProgress, StoredProgress,
};
use mainstem_plugin::Error;
use mainstem_registry::Registry;
use mainstem_security::Files;
use mainstem_syntax::statement::ObjectKind;

use super::stored_sink::stored_sink;
use super::subject::Subject;
use super::view::View;
use crate::catalog::definitions::{Catalog, Definition, Definitions, SinkDetails};
use crate::query;

/// Parts of a query whose results may depend on the order of its rows.
const SUMS: &[&str] = &[
    "sum(",
    "avg(",
    "stddev",
    "variance(",
    "var_",
    "corr(",
    "regr_",
];
const SEQUENCES: &[&str] = &["agg(", "collect("];
const RANKINGS: &[&str] = &[
    " limit ",
    " fetch ",
    "row_number(",
    "distinct on",
    "first_value(",
    "last_value(",
    "any_value(",
];

#[derive(Clone)]
pub(crate) struct Comparison {
    pub(crate) name: String,
    pub(crate) subject: Subject,
    /// The process's own login.
    pub(crate) cluster: ClusterOptions,
    /// Limits what it reads of the topics.
    pub(crate) rights: Permissions,
    pub(crate) files: Files,
    /// See [`ReconcileContext::sharer`].
    pub(crate) sharer: Option<String>,
    /// See [`uncopied`].
    pub(crate) uncopied: Option<String>,
}

impl Comparison {
    /// Repeats the comparison while the job runs, if its options ask for that. A sink first does what its definition requests.
    pub(crate) fn schedule(self, status: &Arc<JobStatus>, definition: &Definition) {
        let pause: Option<Duration> = match &self.subject {
            Subject::View(view) => view.reconcile,
            Subject::Sink(sink) => sink.reconcile,
        };
        let request = definition
            .sink()
            .filter(|it| it.needs_repair() || !it.earlier.is_empty());
        let (name, run) = (self.name.clone(), definition.run());
        let rebuild = request.map(SinkDetails::needs_repair);
        let rebuild = rebuild
            .map(|repairs| recheck::with(self.clone(), move |own| own.rebuild(run, repairs)));
        let compare = recheck::with(self, async |own: Self| {
            Some(own.run(&ReconcileRequest::default()).await)
        });
        let scheduled = pause.map(|pause| (pause, compare));
        recheck::schedule(
            &name,
            status,
            ReconcileSchedule {
                rebuild,
                has_inputs: true,
                scheduled,
            },
        );
    }

    /// Ends the requests of a sink that has caught up, after the repair that they may need.
    async fn rebuild(self, run: (u64, u64), repairs: bool) -> Option<ReconcileOutcome> {
        let Subject::Sink(sink) = &self.subject else {
            return None;
        };
        let mut outcome = None;
        if repairs && sink.has_table() {
            outcome = Some(reconcile::rebuild(async |request| self.run(request).await).await);
        }
        let is_right = outcome
            .as_ref()
            .is_none_or(ReconcileOutcome::has_compared_without_difference);
        let decide = async |catalog: &Catalog| {
            let sink = catalog
                .get(&self.name)
                .filter(|it| it.run() == run && it.next.is_none())
                .cloned();
            Ok(Vec::from_iter(sink.and_then(|mut sink| {
                let details = sink.sink_mut()?;
                (details.earlier, details.switched_at) = Default::default();
                if is_right {
                    details.settle();
                }
                Some((self.name.clone(), Some(sink)))
            })))
        };
        sink.settle();
        let stored = async {
            let cluster = Cluster::connect(self.cluster.clone()).await?;
            Definitions::new(cluster).change(decide).await
        };
        match Box::pin(stored).await {
            Ok(()) => outcome,
            Err(error) => Some(ReconcileOutcome::unknown(error.message)),
        }
    }

    pub(crate) async fn run(&self, request: &ReconcileRequest) -> ReconcileOutcome {
        let mut outcome = self
            .compare(request)
            .await
            .unwrap_or_else(ReconcileOutcome::unknown);
        if let Some(cause) = &self.uncopied {
            outcome.unchecked.push(cause.clone());
            if outcome.verdict == ReconcileVerdict::Equal {
                outcome.verdict = ReconcileVerdict::Unknown;
            }
        }
        outcome.hiding(&hide_passwords)
    }

    async fn compare(&self, request: &ReconcileRequest) -> Result<ReconcileOutcome, Error> {
        let cluster = Cluster::connect(self.cluster.clone())
            .await
            .map_err(Error::retry)?;
        let registry = Registry::new(self.cluster.clone()).with_rights(&self.rights);
        let sink = match &self.subject {
            Subject::View(view) => return self.of_view(view, (&cluster, registry), request).await,
            Subject::Sink(sink) => sink,
        };
        let mut ends = sink.ends(registry, &self.files).await?;
        let context = ReconcileContext {
            name: format!("sink {}", self.name),
            rights: None,
            excused: self
                .excused(&cluster, &sink.dead_letters)
                .await
                .map_err(Error::retry)?,
            sharer: self.sharer.clone(),
        };
        Ok(reconcile::run(&cluster, &mut *ends, &context, request).await)
    }

    async fn excused(
        &self,
        cluster: &Cluster,
        letters: &str,
    ) -> Result<ResolvedDeadLetters, RedriveError> {
        let Some(mut mailbox) = Mailbox::open(cluster, letters).await? else {
            return Ok(ResolvedDeadLetters::new());
        };
        let owner = DeadLetterOwner::Job(&self.name);
        let until = StoredProgress::new(cluster.clone(), owner, &mailbox)
            .read()
            .await?;
        Ok(mailbox.excused(owner, &until).await?)
    }

    async fn of_view(
        &self,
        view: &View,
        (cluster, registry): (&Cluster, Registry),
        request: &ReconcileRequest,
    ) -> Result<ReconcileOutcome, Error> {
        let (body, result) = view.plan().map_err(|error| Error::fatal(error.message))?;
        let job = view.job(&body);
        let blockers = [
            (view.into.is_some(), "others may write to its target too"),
            (view.flink.is_some(), "it runs on Flink"),
            (
                view.ttl.is_some() || !body.is_timeless(),
                "its rows depend on time, or on the order in which records arrive, so a query can't verify them",
            ),
            (
                !shortened(cluster, &[&job.tables[..], &job.streams].concat())
                    .await?
                    .is_empty(),
                "its inputs have lost records that it has used",
            ),
        ];
        if let Some((_, why)) = blockers.into_iter().find(|(applies, _)| *applies) {
            return Err(Error::fatal(why));
        }
        let start = move || {
            let user = (&self.cluster, &self.rights);
            let rows = query::start(
                view.query.clone(),
                &view.topics,
                Vec::new(),
                user,
                (Arc::new(()), false, None),
                query::Notes {
                    has_raw_keys: view.surroundings.has_raw_keys,
                    ..query::Notes::default()
                },
            );
            Box::pin(async { rows.await.map_err(Error::fatal) }) as _
        };
        let (all, text) = (result.arrow(), view.query.to_string().to_lowercase());
        let has = |parts: &[&str]| parts.iter().any(|part| text.contains(part));
        let is_loose = |name: &String| match all.field_with_name(name).map(Field::data_type) {
            Ok(it) if it.is_floating() => has(SUMS) || has(SEQUENCES),
            Ok(it) => has(SEQUENCES) && (it.is_nested() || *it == DataType::Utf8),
            Err(_) => false,
        };
        let mut ends = ViewEnds::new(
            (cluster.clone(), registry),
            job,
            (result, has(SUMS)),
            Box::new(start),
        );
        let outcome =
            reconcile::run(cluster, &mut ends, &ReconcileContext::default(), request).await;
        Ok(match has(RANKINGS) {
            true => outcome.doubting("the query may choose other rows among ties", |_| true),
            false => outcome.doubting("their aggregates may depend on the order of rows", |it| {
                !it.columns.is_empty() && it.columns.iter().all(is_loose)
            }),
        })
    }
}

/// The fields of its records that a sink doesn't copy, although nobody has chosen to leave them out.
pub(crate) fn uncopied(job: &Definition, catalog: &Catalog) -> Option<String> {
    let input = job
        .reads
        .first()
        .filter(|_| job.kind() == ObjectKind::Sink)?;
    catalog.get(input)?.missing_columns(input)
}

/// Another sink that writes to a table of the same name in the same kind of system.
pub(crate) fn sharer(name: &str, catalog: &Catalog) -> Option<String> {
    let table = |sink: &Definition| match stored_sink(sink, catalog).ok()?.destination() {
        Destination::Table { system, table, .. } => Some((system, table)),
        Destination::Topic(_) => None,
    };
    let is_sink = |job: &&Definition| job.kind() == ObjectKind::Sink;
    let own = Some(table(catalog.get(name).filter(is_sink)?)?);
    let mut jobs = catalog.jobs().into_iter();
    let (other, _) =
        jobs.find(|(other, job)| *other != name && is_sink(job) && table(job) == own)?;
    Some(format!("sink {other}"))
}
