//! Turns the steps that delete views and create them again into replacements, so that the old versions serve during the backfill.
//!
//! A replacement covers one changed definition and all that depend on it. It is possible if no other step touches their inputs, topics or schemas.
//! The plan keeps its obstacles, because a replacement reads the same inputs and changes the same tables. Only a view that keeps its state loses nothing.

use std::path::PathBuf;

use mainstem_sql::{Defined, Kind};

use super::Target;
use crate::deploy::error::DeployError;
use crate::deploy::manifest::{Applied, ResourceKind, find, label, result_subjects, result_topic};
use crate::deploy::observed::Observed;
use crate::deploy::plan::Plan;
use crate::deploy::step::{Action, Operation, Step};

/// A definition that a plan deletes and creates again.
struct Versions<'a> {
    old: &'a Defined,
    new: Defined,
}

impl Target {
    /// It writes nothing.
    pub(super) async fn build_first(
        &self,
        plan: &mut Plan,
        observed: &Observed,
    ) -> Result<(), DeployError> {
        let rebuilt = rebuilt(&plan.steps, observed);
        let changed = rebuilt.iter().filter(|it| !it.old.is_same(&it.new));
        let changed = Vec::from_iter(changed.map(|it| it.new.clone()));
        let existing = observed.definitions.iter().map(|it| it.name.as_str());
        let removed = Vec::from_iter(existing.filter(|name| {
            plan.steps.iter().any(|it| undefines(it, name))
                && rebuilt.iter().all(|it| it.old.name != *name)
        }));
        let mut session = self.session(PathBuf::new());
        for root in changed.iter().filter(|_| !observed.lacks_workers) {
            let names = Box::pin(session.replaceable(&root.name, &changed, &removed)).await?;
            let group = Vec::from_iter(
                rebuilt
                    .iter()
                    .filter(|it| names.iter().any(|(name, _)| *name == it.old.name)),
            );
            if group.len() == names.len() && is_separate(&group, &plan.steps) {
                merge(&root.name, &group, &mut plan.steps);
                for view in group
                    .iter()
                    .filter(|it| names.contains(&(it.new.name.clone(), true)))
                {
                    plan.keep_state(&view.new);
                }
            }
        }
        for step in &plan.steps {
            if let Operation::Define(new) = &step.operation
                && new.kind == Kind::View
                && plan.steps.iter().any(|it| undefines(it, &new.name))
            {
                let note = "is empty or incomplete until it has caught up";
                plan.notes.push(format!("{} {note}", label(new)));
            }
        }
        Ok(())
    }

    /// Ends the replacements that an interrupted apply has left.
    pub(super) async fn end_replacements(&self, applied: &Applied) -> Result<(), DeployError> {
        let names = applied.claimed(ResourceKind::Definition);
        let names = Vec::from_iter(names.filter(|_| applied.previous.is_some()));
        let mut session = self.session(PathBuf::new());
        Ok(Box::pin(session.end_replacements(&names)).await?)
    }
}

fn undefines(step: &Step, name: &str) -> bool {
    matches!(step.operation, Operation::Undefine) && step.name == name
}

fn defines(step: &Step, name: &str) -> bool {
    matches!(step.operation, Operation::Define(_)) && step.name == name
}

fn deletes(step: &Step, topic: &str) -> bool {
    matches!(step.operation, Operation::DeleteTopic) && step.name == topic
}

/// The definitions that a replacement can carry over. It can't change a sink, a kind or a topic.
fn rebuilt<'a>(steps: &[Step], observed: &'a Observed) -> Vec<Versions<'a>> {
    let versions = steps.iter().filter_map(|step| {
        let Operation::Define(new) = &step.operation else {
            return None;
        };
        let old = find(&observed.definitions, &new.name)?;
        let fits = match new.kind {
            Kind::Source | Kind::Table | Kind::View => old.topic() == new.topic(),
            Kind::Sink => old.is_same(new),
            Kind::Insert | Kind::PlainView => false,
        };
        let new = (**new).clone();
        (fits && old.kind == new.kind).then_some(Versions { old, new })
    });
    versions.collect()
}

/// True if the group has a view, still has its steps, and needs no other step that deletes or defines something.
fn is_separate(group: &[&Versions<'_>], steps: &[Step]) -> bool {
    let results = Vec::from_iter(group.iter().filter_map(|it| result_topic(&it.new)));
    let is_member = |name: &str| group.iter().any(|it| it.new.name == name);
    let disturbs = |step: &Step, member: &Versions<'_>| {
        let (name, both) = (step.name.as_str(), [member.old, &member.new]);
        match &step.operation {
            Operation::Define(new) if new.is_function() => true,
            Operation::Define(_) | Operation::Undefine => {
                !is_member(name) && both.iter().any(|it| it.uses().any(|used| used == name))
            }
            Operation::CreateTopic(_) => member.new.topic() == Some(name),
            Operation::DeleteTopic => member.new.topic() == Some(name) && !results.contains(&name),
            Operation::DeleteSubject => result_subjects(member.old).contains(&step.name),
            _ => false,
        }
    };
    !results.is_empty()
        && (results.iter()).all(|topic| steps.iter().any(|it| deletes(it, topic)))
        && (group.iter()).all(|member| steps.iter().all(|it| !disturbs(it, member)))
}

/// Gives the work to the step of the root. The others only list what it changes.
fn merge(root: &str, group: &[&Versions<'_>], steps: &mut Vec<Step>) {
    let changed = group.iter().filter(|it| !it.old.is_same(&it.new));
    let changed = Vec::from_iter(changed.map(|it| it.new.clone()));
    // New readers of the group must come after the switch.
    let is_member = |step: &Step| group.iter().any(|it| defines(step, &it.new.name));
    let own = steps.iter().position(|it| defines(it, root));
    if let Some((first, own)) = steps.iter().position(is_member).zip(own) {
        steps[first..=own].rotate_right(1);
    }
    for Versions { new, .. } in group {
        let is_result = |step: &Step| result_topic(new).is_some_and(|it| deletes(step, it));
        steps.retain(|step| !undefines(step, &new.name) && !is_result(step));
        for step in steps.iter_mut().filter(|it| defines(it, &new.name)) {
            step.action = Action::Change;
            step.operation = match new.name == root {
                true => Operation::Redefine(changed.clone()),
                false => Operation::Record,
            };
            if new.kind == Kind::View {
                let detail = "the old version serves until the new one has caught up";
                step.details.push(detail.to_owned());
            }
        }
    }
}
