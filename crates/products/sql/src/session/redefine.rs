//! Replacements for a pipeline. It has planned the changes and got consent itself, and can change a definition together with its readers.

use mainstem_dialect::computed::parse;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{ReplaceConsent, Statement};

use super::beside::Initiator;
use super::declared::unplaced;
use super::replace::check_undisturbed;
use super::undeclared::Inferred;
use super::{Defined, Session};
use crate::catalog::definitions::Catalog;
use crate::catalog::definitions::next::Phase;
use crate::define::rebuild::{self, Readers, Step};
use crate::jobs::traces;

impl Session {
    /// The names that a replacement of `root` would rebuild, once the `removed` ones are gone. It writes nothing.
    ///
    /// Returns none if the replacement can't be planned, involves Flink, or would wait for a paused job.
    pub async fn replaceable(
        &mut self,
        root: &str,
        changed: &[Defined],
        removed: &[&str],
    ) -> Result<Vec<String>, SqlError> {
        let all = self.catalog().await?.without(|it| removed.contains(&it));
        let steps = plan(root, changed, &all).unwrap_or_default();
        let inputs = steps.iter().flat_map(|it| it.new.reads.clone());
        let outside = inputs.filter(|input| steps.iter().all(|it| it.name != *input));
        let is_paused = |name: &String| all.get(name).is_some_and(|it| it.is_paused);
        let has_flink = |it: &Step| it.old.is_on_flink || it.new.is_on_flink;
        if all.origins(outside).iter().any(is_paused) || steps.iter().any(has_flink) {
            return Ok(Vec::new());
        }
        Ok(Vec::from_iter(steps.into_iter().map(|it| it.name)))
    }

    /// Builds the new versions of `root` and its readers beside the old ones, and returns after the switch.
    pub async fn redefine(
        &mut self,
        root: &str,
        changed: &[Defined],
        allows_loss: bool,
    ) -> Result<(), SqlError> {
        let all = self.catalog().await?;
        let steps = plan(root, changed, &all)?;
        let initiator = Initiator::Pipeline(match allows_loss {
            true => ReplaceConsent::Force,
            false => ReplaceConsent::Confirmed,
        });
        let views = steps.iter().filter(|it| it.query.is_some());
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

fn plan(root: &str, changed: &[Defined], all: &Catalog) -> Result<Vec<Step>, SqlError> {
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
    let statements = (statements.iter()).map(|(new, it)| (&*new.name, (it, &*new.text)));
    Ok(rebuild::plan(root, &statements.collect(), all, Readers::Rebuilt)?.0)
}
