//! Rebuilds the views of earlier releases whose results differ from those of their query, such as a quotient with too few digits. Nobody confirms that, so it
//! must lose nothing, and change no text.
//!
//! Any other such view keeps its rules, and reports that as its problem.

use mainstem_dialect::computed::parse;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{ObjectKind, ReplaceConsent, makes_text};

use super::Session;
use super::beside::Initiator;
use super::outgrown::OtherInputs;
use super::replace::check_undisturbed;
use super::undeclared::Inferred;
use super::widen::check_lossless;
use crate::catalog::definitions::Definition;
use crate::define::rebuild::Readers;
use crate::jobs::subject::Subject;

fn is_candidate(view: &Definition) -> bool {
    view.kind() == ObjectKind::View
        && !view.is_paused
        && view.query().is_some_and(|it| !it.conventions.is_exact)
}

impl Session {
    /// Fails only if the cluster does. Several workers may run it at once.
    pub(super) async fn upgrade_views(&mut self) -> Result<(), SqlError> {
        let all = self.connected().await?.definitions.catalog().await?;
        for (name, _) in all.in_order().into_iter().filter(|it| is_candidate(it.1)) {
            match Box::pin(self.upgrade_view(name)).await {
                Err(error) if error.cluster.is_some() => return Err(error),
                Err(error) => tracing::info!(
                    view = name,
                    cause = error.message,
                    "it keeps the rules of the release that created it"
                ),
                Ok(()) => {}
            }
        }
        Ok(())
    }

    async fn upgrade_view(&mut self, name: &str) -> Result<(), SqlError> {
        let cluster = self.connected().await?.cluster.clone();
        let mut all = self.connected().await?.definitions.catalog().await?;
        // Another worker has started a replacement, or this one did before its restart.
        while let Some(root) = all
            .get(name)
            .and_then(|it| Some(it.next.as_ref()?.root.0.clone()))
        {
            self.await_switch(&root).await?;
            all = self.connected().await?.definitions.catalog().await?;
        }
        let Some(old) = all.get(name).filter(|it| is_candidate(it)) else {
            return Ok(());
        };
        if Subject::of((name, old), &all)?
            .into_view()?
            .doubt()
            .is_none()
        {
            return Ok(());
        }
        check_undisturbed(&[name], &all)?;
        let create = parse(&old.statement)?.pop();
        let create = create.ok_or_else(|| SqlError::new("its statement is empty"))?;
        let mut exact = old.clone();
        if let Some(query) = exact.query_mut() {
            query.conventions.is_exact = true;
        }
        let root = (name, (&create.statement, &*old.statement));
        let (mut steps, after) =
            OtherInputs::default().plan(root, &all.replacing(name, exact), Readers::Rebuilt)?;
        steps[0].old = old.clone();
        steps[0].new.owner.clone_from(&old.owner);
        let mut queries = steps.iter().filter_map(|it| it.query.as_ref());
        if let Some(query) = queries.find(|it| makes_text(&it.view.query)) {
            return Err(SqlError::new(format!(
                "{} computes texts, which may be in keys",
                query.view.name
            )));
        }
        check_lossless(&cluster, &steps, &after).await?;
        let initiator = Initiator::Statement(ReplaceConsent::Confirmed);
        self.build_beside(name, steps, (&all, &Inferred::default()), initiator)
            .await?;
        self.await_switch(name).await?;
        tracing::info!(view = name, "it is rebuilt with the rules of this release");
        Ok(())
    }
}
