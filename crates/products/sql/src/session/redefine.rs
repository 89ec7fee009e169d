//! Replacements for a pipeline. It shows their effects and gets consent itself, and can change several definitions in one switch.

use mainstem_dialect::computed::parse;
use mainstem_rows::schema::Fallback;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{ObjectKind, ReplaceConsent, Statement};

use super::beside::{Initiator, gaps};
use super::declared::unplaced;
use super::keep_states::keep_states;
use super::replace::{changed_meanwhile, check_undisturbed};
use super::undeclared::Inferred;
use super::{Defined, Session};
use crate::catalog::definitions::next::Phase;
use crate::catalog::definitions::{Catalog, Definition};
use crate::define::rebuild::{self, Readers, Step};
use crate::jobs::traces;

/// One change of a pipeline's definitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DefinitionChange {
    Remove(String),
    Add(Defined),
    /// See [`Session::extend`].
    Extend(Defined, bool),
    /// These get new statements, and switch together with all that depend on them.
    Replace(Vec<Defined>),
}

/// What a replacement does to one of its definitions. A later variant does more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReplaceEffect {
    /// Its job, if it has one, goes on where it is.
    Continued,
    KeepsState,
    /// A view is computed again, and a sink's target gets the new rows.
    Rebuilt,
}

/// One definition of a replacement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplacedDefinition {
    pub name: String,
    pub effect: ReplaceEffect,
    /// The topic of a view, if the switch empties it. Otherwise it gets only the rows that differ.
    pub renewed: Option<String>,
    /// True if the switch soft-deletes the earlier schemas of an Avro view.
    pub renews_subjects: bool,
}

impl From<&Step> for ReplacedDefinition {
    fn from(step: &Step) -> Self {
        Self {
            name: step.name.clone(),
            effect: match (step.starts_over(), step.keeps_state()) {
                (false, _) => ReplaceEffect::Continued,
                (_, true) => ReplaceEffect::KeepsState,
                _ => ReplaceEffect::Rebuilt,
            },
            renewed: step.renewed().map(str::to_owned),
            renews_subjects: step.changes_avro_columns(),
        }
    }
}

impl Session {
    /// What each replacement among these changes would do, if they were made in this order. It writes nothing.
    ///
    /// `None` if one can't be planned, involves Flink, or would wait for a paused job.
    pub async fn plan_changes(
        &mut self,
        changes: &[DefinitionChange],
    ) -> Result<Option<Vec<Vec<ReplacedDefinition>>>, SqlError> {
        // An apply first ends the replacements that an interrupted one has left.
        let (mut all, mut replacements) =
            (self.catalog().await?.without_replacements(), Vec::new());
        for change in changes {
            let after = match change {
                DefinitionChange::Remove(name) => Some(all.without(|it| it == name)),
                DefinitionChange::Add(new) => match self.add_drafts(&mut all, &[new]).await {
                    Err(error) if error.cluster.is_some() => return Err(error),
                    trials => trials.is_ok_and(|it| it.is_empty()).then_some(all),
                },
                DefinitionChange::Extend(new, is_unwritten) => {
                    extension(new, *is_unwritten, &all).map(|it| it.1)
                }
                DefinitionChange::Replace(changed) => match plan(changed, &all, None) {
                    Ok((mut steps, after)) if can_switch(&steps, &all) => {
                        keep_states(&self.connected().await?.cluster, &mut steps, &all).await?;
                        replacements.push(steps.iter().map(ReplacedDefinition::from).collect());
                        Some(after)
                    }
                    _ => None,
                },
            };
            let Some(after) = after else {
                return Ok(None);
            };
            all = after;
        }
        Ok(Some(replacements))
    }

    /// Builds the new versions beside the old ones, and returns after the switch. Fails if that would lose more than was `planned`.
    pub async fn redefine(
        &mut self,
        changed: &[Defined],
        planned: &[ReplacedDefinition],
        allows_loss: bool,
    ) -> Result<(), SqlError> {
        let (all, cluster) = (
            self.catalog().await?,
            self.connected().await?.cluster.clone(),
        );
        let mut steps = plan(changed, &all, None)?.0;
        keep_states(&cluster, &mut steps, &all).await?;
        let root = steps[0].name.clone();
        let is_planned = |now: ReplacedDefinition| {
            let mut own = planned.iter().filter(|it| it.name == now.name);
            own.any(|it| now.effect <= it.effect && now.renewed == it.renewed)
        };
        if !steps.iter().map(ReplacedDefinition::from).all(is_planned)
            && !gaps(&cluster, &steps, &all).await?.is_empty()
        {
            return Err(changed_meanwhile(&root));
        }
        let initiator = Initiator::Pipeline(match allows_loss {
            true => ReplaceConsent::Force,
            false => ReplaceConsent::Confirmed,
        });
        let views = steps
            .iter()
            .filter(|it| it.query.is_some() && !it.keeps_state());
        let views = Vec::from_iter(views.map(|it| (it.name.clone(), it.new.dead_letters.clone())));
        let inferred = Inferred::default();
        Box::pin(self.rebuild(&root, steps, (&all, &inferred), initiator)).await?;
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
        let (steps, _) =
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
fn extension(new: &Defined, is_unwritten: bool, all: &Catalog) -> Option<(Vec<Step>, Catalog)> {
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
    let (steps, after) = plan(std::slice::from_ref(new), all, Some(readers)).ok()?;
    let misses_values = |it: &Step| {
        !are_null && it.old.kind() == ObjectKind::Sink && it.old.reads.contains(&new.name)
    };
    steps
        .iter()
        .all(|it| !it.starts_over() && !misses_values(it))
        .then_some((steps, after))
}

/// False if the new versions would wait for a person, or for Flink.
fn can_switch(steps: &[Step], all: &Catalog) -> bool {
    let inputs = steps.iter().flat_map(|it| it.new.reads.clone());
    let outside = inputs.filter(|input| steps.iter().all(|it| it.name != *input));
    let is_paused = |name: &String| all.get(name).is_some_and(|it| it.is_paused);
    let has_flink = |it: &Step| it.old.is_on_flink() || it.new.is_on_flink();
    !all.origins(outside).iter().any(is_paused) && !steps.iter().any(has_flink)
}

/// Without `readers`, each new statement decides for its own.
fn plan(
    changed: &[Defined],
    all: &Catalog,
    readers: Option<Readers>,
) -> Result<(Vec<Step>, Catalog), SqlError> {
    let names = Vec::from_iter(changed.iter().map(|it| &*it.name));
    check_undisturbed(&names, all)?;
    let (mut statements, mut roots) = (Vec::new(), Vec::new());
    for new in changed {
        let statement = match new.schema.clone().filter(|_| !new.is_job()) {
            Some(schema) => {
                let name = unplaced(&new.name);
                Some(Statement::CreateTopic { name, schema })
            }
            None => parse(&new.text)?.pop().map(|it| it.statement),
        };
        let (statement, old) =
            (statement.zip(all.get(&new.name))).ok_or_else(|| changed_meanwhile(&new.name))?;
        roots.push((
            &*new.name,
            readers.unwrap_or(Readers::after(&statement, old)),
        ));
        statements.push((new, statement));
    }
    let statements = (statements.iter()).map(|(new, it)| (&*new.name, (it, &*new.text)));
    let order = inputs_first(rebuild::affected(&names, all), changed, all);
    rebuild::plan_in_order(&roots, &order, &statements.collect(), all)
}

/// A new statement may read a view that was created later.
fn inputs_first<'a>(
    mut left: Vec<(&'a str, &'a Definition)>,
    changed: &[Defined],
    all: &Catalog,
) -> Vec<(&'a str, &'a Definition)> {
    let mut ordered = Vec::new();
    while !left.is_empty() {
        let is_ready = |(name, old): &(&str, &Definition)| {
            let inputs = match changed.iter().find(|it| it.name == *name) {
                Some(new) => Vec::from_iter(new.uses()),
                None => Vec::from_iter(old.uses()),
            };
            let fills_topic = |other: &str, it: &Definition| {
                !old.is_job() && it.is_job() && all.topic_of(other) == all.topic_of(name)
            };
            !(left.iter()).any(|(other, it)| inputs.contains(other) || fills_topic(other, it))
        };
        // In a cycle, the planner names the input that it lacks.
        let next = left.iter().position(is_ready).unwrap_or(0);
        ordered.push(left.remove(next));
    }
    ordered
}
