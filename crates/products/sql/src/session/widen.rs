//! Gives a source with guessed columns wider ones. That is a replacement which nobody confirms, so it must lose nothing.
//!
//! See `docs/adr/0055-types-from-files.md`.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Instant;

use mainstem_client::{Cluster, ClusterOptions};
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::SqlError;

use super::Session;
use super::beside::{Initiator, losses};
use super::outgrown::{OtherInputs, cover, statement_for};
use super::replace::check_undisturbed;
use super::undeclared::Inferred;
use crate::catalog::definitions::{Catalog, Definition};
use crate::define::rebuild::{Readers, Step};
use crate::jobs::report::replaced_inputs;
use crate::jobs::worker::{SqlWorker, WorkerOptions};
use crate::limits::{WIDENING_RETRY, WIDENING_WAIT_MAX};

impl SqlWorker {
    /// Starts a worker in a thread of its own.
    pub fn start(options: WorkerOptions) -> std::io::Result<Self> {
        fn session(cluster: ClusterOptions) -> Session {
            let mut session = Session::new(cluster, PathBuf::new());
            session.may_work = false;
            session
        }
        Self::start_with(
            options,
            |cluster, both| Box::pin(async move { session(cluster).widen(both).await }),
            |cluster| Box::pin(async move { session(cluster).upgrade_views().await }),
            |cluster, sources| {
                Box::pin(async move { session(cluster).follow_types(&sources).await })
            },
        )
    }
}

impl Session {
    /// Returns once the source no longer has the `narrow` columns. Several jobs may ask at once.
    pub(super) async fn widen(
        &mut self,
        (narrow, wide): &(TopicSchema, TopicSchema),
    ) -> Result<(), SqlError> {
        let (name, began) = (&narrow.topic, Instant::now());
        let cluster = self.connected().await?.cluster.clone();
        // The statements of a replacement that has failed.
        let mut failed: Option<(BTreeSet<String>, SqlError)> = None;
        let mut unstarted = None;
        loop {
            let all = self.connected().await?.definitions.catalog().await?;
            let old = all.get(name).and_then(|it| Some((it, it.schema.clone()?)));
            let is_narrow = |it: &TopicSchema| {
                it.changed_types(narrow).count() == 0
                    && it.spellings == narrow.spellings
                    && it.columns.len() == narrow.columns.len()
            };
            let Some((old, mut rows)) = old.filter(|(_, it)| is_narrow(it)) else {
                return Ok(());
            };
            let refusal = unstarted.take();
            if let Some(next) = &old.next {
                let steps = all.replaced(&next.root.0).into_iter();
                let tried = steps.map(|it| it.2.definition.statement.clone()).collect();
                let error = self.await_switch(&next.root.0).await.err();
                match error {
                    Some(error) if error.cluster.is_some() => return Err(error),
                    error => failed = error.map(|it| (tried, it)),
                }
                continue;
            }
            // This comes after the look at the catalog: while one job reads large topics, another may start the same replacement.
            if let Some(error) = refusal.filter(|_| began.elapsed() > WIDENING_WAIT_MAX) {
                return Err(error);
            }
            let started = match check_undisturbed(&[name], &all) {
                Ok(()) => {
                    rows.columns.clone_from(&wide.columns);
                    rows.primary_key.clone_from(&wide.primary_key);
                    rows.spellings.clone_from(&wide.spellings);
                    // A refusal comes before the whole topic is read.
                    let mut others = OtherInputs::default();
                    plan(&cluster, (old, &rows), &others, &all).await?;
                    cover(&cluster, &mut rows, narrow).await?;
                    let steps = loop {
                        let steps = plan(&cluster, (old, &rows), &others, &all).await?;
                        if !self.find_outgrown(&mut others, &steps, &all).await? {
                            break steps;
                        }
                    };
                    let planned = steps.iter().map(|it| it.new.statement.clone()).collect();
                    if let Some((_, error)) = failed.take_if(|it| it.0 == planned) {
                        return Err(error);
                    }
                    self.build_beside(
                        name,
                        steps,
                        (&all, &Inferred::default()),
                        Initiator::Widening,
                    )
                    .await
                }
                disturbed => disturbed,
            };
            unstarted = started.err();
            if unstarted.is_some() {
                tokio::time::sleep(WIDENING_RETRY).await;
            }
        }
    }
}

/// The steps that give a source these rows. Fails if they would need the user's consent.
async fn plan(
    cluster: &Cluster,
    (old, rows): (&Definition, &TopicSchema),
    others: &OtherInputs,
    all: &Catalog,
) -> Result<Vec<Step>, SqlError> {
    let source = &rows.topic;
    if !old.is_inferred() {
        return Err(SqlError::new(format!("{source} is declared now")));
    }
    let (statement, text) = statement_for(old, rows);
    let (mut steps, after) = others.plan((source, (&statement, &text)), all, Readers::Continued)?;
    steps[0].new.follow(old);
    check_lossless(cluster, &steps, &after)
        .await
        .map(|()| steps)
}

/// Fails unless each view that is rebuilt depends on nothing but input that is still there, and keeps its topic.
pub(super) async fn check_lossless(
    cluster: &Cluster,
    steps: &[Step],
    after: &Catalog,
) -> Result<(), SqlError> {
    let replaced = replaced_inputs(cluster).await?;
    for step @ Step { name, .. } in steps {
        let refuse = |cause: String| Err(SqlError::new(cause));
        if step.old.is_on_flink() {
            return refuse("a view on Flink reads it".to_owned());
        }
        if let Some(cause) = step.old.hold() {
            return refuse(cause);
        }
        let Some(query) = &step.query else {
            continue;
        };
        if let Some(topic) = step.renewed() {
            return refuse(format!("topic {topic} would be deleted and filled again"));
        }
        if !query.body.is_timeless() {
            return refuse(format!(
                "{name} depends on time, so a rebuild could change its rows"
            ));
        }
        if let Some(loss) = losses(cluster, step, (steps, after), &replaced)
            .await?
            .first()
        {
            return refuse(format!("a rebuild would {loss}"));
        }
    }
    Ok(())
}
