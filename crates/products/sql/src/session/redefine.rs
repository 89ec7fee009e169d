//! Replacements for a pipeline. It has planned the changes and got consent itself, and can change a definition together with its readers.

use mainstem_dialect::computed::parse;
use mainstem_rows::schema::Fallback;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{ObjectKind, ReplaceConsent, Statement};

use super::beside::Initiator;
use super::declared::unplaced;
use super::keep_states::keep_states;
use super::replace::{changed_meanwhile, check_undisturbed};
use super::undeclared::Inferred;
use super::{Defined, Session};
use crate::catalog::definitions::Catalog;
use crate::catalog::definitions::next::Phase;
use crate::define::rebuild::{self, Readers, Step};
use crate::jobs::traces;

/// What a replacement does to one of its definitions. A later variant does more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReplaceEffect {
    /// Its job, if it has one, goes on where it is.
    Continued,
    KeepsState,
    /// A view is computed again, and a sink refills its table.
    Rebuilt,
}

impl Session {
    /// The names that a replacement of `root` would cover, once the `added` definitions exist and the `removed` ones are gone. It writes nothing.
    ///
    /// Returns none if the replacement can't be planned, involves Flink, or would wait for a paused job.
    pub async fn replaceable(
        &mut self,
        root: &str,
        changed: &[Defined],
        (added, removed): (&[&Defined], &[&str]),
    ) -> Result<Vec<(String, ReplaceEffect)>, SqlError> {
        let mut all = self.catalog().await?.without(|it| removed.contains(&it));
        match self.add_drafts(&mut all, added).await {
            Err(error) if error.cluster.is_some() => return Err(error),
            Ok(trials) if trials.is_empty() => {}
            _ => return Ok(Vec::new()),
        }
        let mut steps = plan(root, changed, &all, None).unwrap_or_default();
        let inputs = steps.iter().flat_map(|it| it.new.reads.clone());
        let outside = inputs.filter(|input| steps.iter().all(|it| it.name != *input));
        let is_paused = |name: &String| all.get(name).is_some_and(|it| it.is_paused);
        let has_flink = |it: &Step| it.old.is_on_flink() || it.new.is_on_flink();
        if all.origins(outside).iter().any(is_paused) || steps.iter().any(has_flink) {
            return Ok(Vec::new());
        }
        keep_states(&self.connected().await?.cluster, &mut steps, &all).await?;
        let treatment = |step: &Step| match (step.starts_over(), step.keeps_state()) {
            (false, _) => ReplaceEffect::Continued,
            (_, true) => ReplaceEffect::KeepsState,
            _ => ReplaceEffect::Rebuilt,
        };
        Ok(Vec::from_iter(
            steps.iter().map(|it| (it.name.clone(), treatment(it))),
        ))
    }

    /// Builds the new versions of `root` and its readers beside the old ones, and returns after the switch.
    pub async fn redefine(
        &mut self,
        root: &str,
        changed: &[Defined],
        allows_loss: bool,
    ) -> Result<(), SqlError> {
        let all = self.catalog().await?;
        let mut steps = plan(root, changed, &all, None)?;
        keep_states(&self.connected().await?.cluster, &mut steps, &all).await?;
        let initiator = Initiator::Pipeline(match allows_loss {
            true => ReplaceConsent::Force,
            false => ReplaceConsent::Confirmed,
        });
        let views = steps
            .iter()
            .filter(|it| it.query.is_some() && !it.keeps_state());
        let views = Vec::from_iter(views.map(|it| (it.name.clone(), it.new.dead_letters.clone())));
        let inferred = Inferred::default();
        Box::pin(self.rebuild(root, steps, (&all, &inferred), initiator)).await?;
        let cluster = self.connected().await?.cluster.clone();
        for (name, topic) in views {
            if let count @ 1.. = traces::waiting_letters(&cluster, &name, &topic).await? {
                let warning =
                    format!("{name} has rejected {count} of its records; see topic {topic}");
                self.warnings.push(warning);
            }
        }
        Ok(())
    }

    /// True if a source only gains columns, and all its readers can go on where they are. `is_unwritten` says that no record has the new fields yet.
    pub async fn can_extend(
        &mut self,
        new: &Defined,
        is_unwritten: bool,
    ) -> Result<bool, SqlError> {
        Ok(extension(new, is_unwritten, &self.catalog().await?).is_some())
    }

    /// Gives such a source its new columns.
    pub async fn extend(&mut self, new: &Defined, is_unwritten: bool) -> Result<(), SqlError> {
        let all = self.catalog().await?;
        let steps =
            extension(new, is_unwritten, &all).ok_or_else(|| changed_meanwhile(&new.name))?;
        let (inferred, initiator) = (
            Inferred::default(),
            Initiator::Pipeline(ReplaceConsent::Confirmed),
        );
        Box::pin(self.rebuild(&new.name, steps, (&all, &inferred), initiator))
            .await
            .map(drop)
    }

    /// Ends the replacements of these names. It cancels those that aren't switching yet, and waits for the others.
    pub async fn end_replacements(&mut self, names: &[&str]) -> Result<(), SqlError> {
        for root in names {
            let all = self.catalog().await?;
            match all.replaced(root).first().map(|(.., next)| next.phase) {
                Some(Phase::Switching) => drop(self.await_switch(root).await?),
                Some(_) => self.abandon(root).await?,
                None => {}
            }
        }
        Ok(())
    }
}

/// The steps that give a source more columns. `None` if one of them would rebuild something, or leave rows without their values.
fn extension(new: &Defined, is_unwritten: bool, all: &Catalog) -> Option<Vec<Step>> {
    let (old, rows) = (all.get(&new.name)?.schema.as_ref()?, new.schema.as_ref()?);
    if new.is_job() || !old.only_gains(rows) {
        return None;
    }
    let has_no_default = |(name, fallback): (&String, &Fallback)| {
        let is_null = fallback.aliases.is_empty()
            && fallback.default.as_deref().is_none_or(|it| it == "null");
        is_null || old.columns.iter().any(|it| it.name == *name)
    };
    let are_null = is_unwritten && rows.fallbacks.iter().all(has_no_default);
    let readers = if are_null {
        Readers::Extended
    } else {
        Readers::Continued
    };
    let steps = plan(&new.name, std::slice::from_ref(new), all, Some(readers)).ok()?;
    let misses_values = |it: &Step| {
        !are_null && it.old.kind() == ObjectKind::Sink && it.old.reads.contains(&new.name)
    };
    steps
        .iter()
        .all(|it| !it.starts_over() && !misses_values(it))
        .then_some(steps)
}

/// Without `readers`, the new statement of the root decides.
fn plan(
    root: &str,
    changed: &[Defined],
    all: &Catalog,
    readers: Option<Readers>,
) -> Result<Vec<Step>, SqlError> {
    check_undisturbed(root, all)?;
    let mut statements = Vec::new();
    for new in changed {
        let statement = match new.schema.clone().filter(|_| !new.is_job()) {
            Some(schema) => {
                let name = unplaced(&new.name);
                Some(Statement::CreateTopic { name, schema })
            }
            None => parse(&new.text)?.pop().map(|it| it.statement),
        };
        statements.extend(statement.map(|it| (new, it)));
    }
    let own = statements
        .iter()
        .find(|it| it.0.name == root)
        .zip(all.get(root));
    let own = own.map_or(Readers::Rebuilt, |((_, new), old)| Readers::after(new, old));
    let statements = (statements.iter()).map(|(new, it)| (&*new.name, (it, &*new.text)));
    Ok(rebuild::plan(&[root], &statements.collect(), all, readers.unwrap_or(own))?.0)
}
