//! Runs a job whose inputs have guessed columns. At a record that needs wider ones, the job waits until they are.

use futures::future::LocalBoxFuture;
use mainstem_client::ClusterOptions;
use mainstem_jobs::{JobError, JobStatus};
use mainstem_problem::{Problem, ProblemKind, Subject};
use mainstem_rows::schema::{ColumnType, TopicSchema, identifier};
use mainstem_syntax::error::{SqlError, Unavailable};
use mainstem_syntax::statement::kind_of;
use mainstem_views::decode::SchemaWidening;

use crate::catalog::definitions::next::Role;
use crate::catalog::definitions::{Catalog, Definition};
use crate::limits::WIDENING_RETRY;

/// Gives a source with the first columns the second ones. That is the work of a session.
pub(crate) type Widen =
    fn(ClusterOptions, &(TopicSchema, TopicSchema)) -> LocalBoxFuture<'_, Result<(), SqlError>>;

/// What a job does at such a record.
pub(crate) enum Growth {
    /// It makes a dead letter.
    None,
    /// It is a next version for wider columns already. So it fails, and the replacement starts again with the new record.
    Fails,
    Widens(Box<ClusterOptions>, Widen),
}

impl Growth {
    pub(crate) fn of(
        job: &Definition,
        catalog: &Catalog,
        cluster: &ClusterOptions,
        widen: Widen,
    ) -> Self {
        let is_guessed = |name: &String| catalog.get(name).is_some_and(|it| it.is_inferred());
        let next = |view: &str| catalog.get(view)?.next.as_ref();
        match job.role() {
            Some(Role::Builds(view)) if next(view).is_some_and(|it| is_guessed(&it.root.0)) => {
                Self::Fails
            }
            None if job.reads.iter().any(is_guessed) => Self::Widens(cluster.clone().into(), widen),
            _ => Self::None,
        }
    }

    /// `start` runs the job until it is stopped or fails.
    pub(crate) async fn run<'a>(
        self,
        status: &JobStatus,
        start: &dyn Fn(Option<SchemaWidening>) -> LocalBoxFuture<'a, Result<(), JobError>>,
    ) -> Result<(), JobError> {
        let (cluster, widen) = match self {
            Self::None => return start(None).await,
            Self::Fails => return start(Some(SchemaWidening::default())).await,
            Self::Widens(cluster, widen) => (*cluster, widen),
        };
        loop {
            let outgrowth = SchemaWidening::default();
            let ended = start(Some(outgrowth.clone())).await;
            let Some(both @ (narrow, wide)) = outgrowth.get().filter(|_| ended.is_err()) else {
                return ended;
            };
            let (source, changes) = (identifier(&narrow.topic), changes(narrow, wide));
            let report = |kind, cause: String| {
                status.report(Problem::new(kind, cause).about(Subject::topic(&narrow.topic)));
            };
            report(
                ProblemKind::WaitsForWidening,
                format!("waiting until {source} has wider columns: {changes}"),
            );
            let widened = status.unless_stopped(widen(cluster.clone(), both)).await;
            if let Some(Err(error)) = widened
                && error.cluster != Some(Unavailable::Unreachable)
            {
                let has_dates = narrow
                    .changed_types(wide)
                    .any(|(it, _)| it.column_type == ColumnType::Date);
                let or_cut = if has_dates {
                    ", or lose their time of day"
                } else {
                    ""
                };
                let remedy = match narrow.format.is_debezium() {
                    true => format!(
                        "REBUILD {source} for a table of CREATE SOURCE, or else CREATE OR REPLACE TABLE"
                    ),
                    false => format!("CREATE OR REPLACE {}", kind_of(narrow)),
                };
                report(
                    ProblemKind::ColumnsTooNarrow,
                    format!(
                        "records that need {changes} are dead letters{or_cut}; {source} can't get that by itself, because {}; to change it: {remedy}",
                        error.message
                    ),
                );
                status.recover();
                return start(None).await;
            }
            // Otherwise the worker is about to stop the job.
            status
                .unless_stopped(tokio::time::sleep(WIDENING_RETRY))
                .await;
        }
    }
}

/// The declarations of the columns that differ.
fn changes(narrow: &TopicSchema, wide: &TopicSchema) -> String {
    let (old, mut new) = (narrow.declarations(), wide.declarations());
    new.retain(|it| !old.contains(it));
    new.join(", ")
}
