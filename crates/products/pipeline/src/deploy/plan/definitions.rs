//! Steps for SQL definitions. One that changes is [replaced](super::replacements), or else removed and created again, with everything that depends on it.
//!
//! A function changes in place, and so does a source that gains columns, so that their jobs keep their positions.

use std::collections::BTreeSet;

use mainstem_sql::{Defined, ObjectKind, ReplaceEffect, hide_passwords};

use super::replacements::{Group, Stage, changed};
use super::sinks::needs_refill;
use super::{Goal, Planner, Risk, Time};
use crate::deploy::manifest::{Applied, Manifest, ResourceKind, find, label, noun, result_topic};
use crate::deploy::observed::Observed;
use crate::deploy::step::{Action, Operation, Switch};

/// An `INSERT` has no name in the files. One that runs keeps its name, so removing another one doesn't restart it.
pub(super) fn name_inserts(wanted: &Manifest, applied: &Applied, cluster: &Observed) -> Manifest {
    let stays = |old: &&Defined| {
        !applied
            .claims
            .contains(&ResourceKind::Definition.named(&old.name))
            || wanted.definitions.iter().any(|new| new.is_same(old))
    };
    let named = wanted
        .definitions
        .iter()
        .filter(|new| new.kind != ObjectKind::Insert);
    let taken = cluster.definitions.iter().filter(stays).chain(named);
    let mut taken: BTreeSet<String> = taken.map(|definition| definition.name.clone()).collect();
    let mut manifest = wanted.clone();
    for insert in &mut manifest.definitions {
        let Some(target) = &insert.writes else {
            continue;
        };
        insert.name = match cluster.definitions.iter().find(|old| old.is_same(insert)) {
            Some(running) => running.name.clone(),
            None => mainstem_sql::free_insert_name(target, |name| taken.contains(name)),
        };
        taken.insert(insert.name.clone());
    }
    manifest
}

/// The definitions that are new, changed or without their topic, and all that depend on them.
pub(super) fn fresh<'a>(wanted: &'a Manifest, cluster: &Observed) -> BTreeSet<&'a str> {
    let (mut names, mut topics) = (BTreeSet::new(), BTreeSet::new());
    loop {
        let count = names.len();
        for new in &wanted.definitions {
            let is_intact = find(&cluster.definitions, &new.name).is_some_and(|old| {
                old.is_same(new) || cluster.extended.iter().any(|it| it.0 == new.name)
            }) && result_topic(new)
                .is_none_or(|topic| cluster.topics.contains_key(topic))
                && !needs_refill(new, wanted, cluster);
            let has_fresh_input = new.uses().any(|name| names.contains(name))
                || new.topic().is_some_and(|topic| topics.contains(topic));
            if !is_intact || has_fresh_input {
                names.insert(new.name.as_str());
                topics.extend(result_topic(new));
            }
        }
        if names.len() == count {
            return names;
        }
    }
}

impl Planner<'_> {
    pub(super) fn remove_definitions(&mut self, time: Time) {
        let existing = &self.cluster.definitions;
        for old in existing.iter().rev() {
            let changes = old.is_function() && find(&self.wanted.definitions, &old.name).is_some();
            if !self.owns(ResourceKind::Definition, &old.name) || self.keeps(&old.name) || changes {
                continue;
            }
            let is_serving = self.serving().any(|it| it.name == old.name);
            if is_serving != (time == Time::Last) {
                continue;
            }
            if old.is_database() && !self.may_drop_database(old) {
                continue;
            }
            for user in existing
                .iter()
                .filter(|user| user.uses().any(|name| name == old.name))
            {
                if !self.owns(ResourceKind::Definition, &user.name) {
                    let cause = format!(
                        "{} uses {}, and isn't part of the pipeline",
                        label(user),
                        label(old)
                    );
                    self.plan.object(
                        Risk::Conflict,
                        cause,
                        format!("first: DROP {} {}", user.kind, user.name),
                    );
                }
            }
            if self.effect(&old.name).is_none() {
                self.step(Action::Delete, noun(old), &old.name, Operation::Undefine);
            }
        }
        // A new job would continue from the state that an interrupted removal has left.
        for job in (self.cluster.job_states.iter()).filter(|_| time == Time::First) {
            let is_ours =
                self.owns(ResourceKind::Definition, job) || self.fresh.contains(job.as_str());
            if is_ours && find(existing, job).is_none() {
                self.step(Action::Delete, "state of", job, Operation::Undefine);
            }
        }
    }

    /// Its topics go with it, and other pipelines may read them. So only a deletion with all data drops it.
    fn may_drop_database(&mut self, source: &Defined) -> bool {
        let (label, remedy) = (
            label(source),
            format!("DROP SOURCE {} CASCADE", source.name),
        );
        match self.goal {
            Goal::DeleteWithData => return true,
            Goal::Delete => self.plan.notes.push(format!(
                "{label} keeps capturing; to end that, and delete its topics: {remedy}"
            )),
            Goal::Apply => {
                let cause = format!("{label} can't change or go without the topics of its tables");
                self.plan
                    .object(Risk::Conflict, cause, format!("first: {remedy}"));
            }
        }
        false
    }

    pub(super) fn put_definitions(&mut self) {
        for new in &self.wanted.definitions {
            let old = find(&self.cluster.definitions, &new.name);
            if old.is_some() && !self.owns(ResourceKind::Definition, &new.name) {
                self.adopt(noun(new), &new.name, self.keeps(&new.name));
            } else if let Some(group) = self.groups.iter().copied().find(|it| it.has(new)) {
                // By then, all that the group reads exists.
                if self.wanted.definitions.iter().rfind(|it| group.has(it)) == Some(new) {
                    self.put_group(group);
                }
            } else if !self.keeps(&new.name) {
                self.define(new);
            } else if let Some((_, is_unwritten)) =
                self.cluster.extended.iter().find(|it| it.0 == new.name)
            {
                let operation = Operation::Extend(Box::new(new.clone()), *is_unwritten);
                self.step(Action::Change, noun(new), &new.name, operation)
                    .push("it gains columns, and its readers keep their state".to_owned());
            }
        }
    }

    fn define(&mut self, new: &Defined) {
        let old = find(&self.cluster.definitions, &new.name);
        if old.is_some() && new.kind == ObjectKind::View {
            let note = format!(
                "{} is empty or incomplete until it has caught up",
                label(new)
            );
            self.plan.notes.push(note);
        }
        let action = match old.is_some() && new.is_function() {
            true => Action::Change,
            false => Action::Create,
        };
        self.put_fresh(new, action, Operation::Define(Box::new(new.clone())));
    }

    /// Adds the step for a definition that starts over, and returns its details.
    fn put_fresh(
        &mut self,
        new: &Defined,
        action: Action,
        operation: Operation,
    ) -> &mut Vec<String> {
        self.check_inputs(new);
        self.check_replay(new);
        let old = find(&self.cluster.definitions, &new.name);
        let differences = old.map(|old| self.differences(old, new));
        let details = self.step(action, noun(new), &new.name, operation);
        details.extend(differences.into_iter().flatten());
        details
    }

    fn put_group(&mut self, group: &Group) {
        let mut effects = group.effects.iter().cloned();
        for stage in &group.stages {
            match stage {
                Stage::Define(new) => self.define(new),
                Stage::Replace(all) => {
                    let changed = changed(all, self.cluster);
                    let mut switch = effects.next().map(|planned| Switch { changed, planned });
                    all.iter().for_each(|new| self.replace(new, switch.take()));
                }
            }
        }
    }

    fn replace(&mut self, new: &Defined, switch: Option<Switch>) {
        let effect = self.effect(&new.name);
        if effect == Some(ReplaceEffect::KeepsState) {
            let note = format!(
                "{} keeps its state, and pauses until the switch",
                label(new)
            );
            self.plan.notes.push(note);
        }
        let operation = Operation::Redefine(Box::new(new.clone()), switch);
        let renews_subjects = (self.replaced()).any(|it| it.name == new.name && it.renews_subjects);
        let details = self.put_fresh(new, Action::Change, operation);
        details
            .extend(renews_subjects.then(|| "the switch deletes its earlier schemas".to_owned()));
        if new.kind == ObjectKind::View {
            details.push(match effect {
                Some(ReplaceEffect::Continued) => "it continues with its state".to_owned(),
                _ => "the old version serves until the new one has caught up".to_owned(),
            });
        }
    }

    pub(super) fn keeps(&self, name: &str) -> bool {
        find(&self.wanted.definitions, name).is_some() && !self.fresh.contains(name)
    }

    fn check_inputs(&mut self, job: &Defined) {
        let all = &self.wanted.definitions;
        for topic in job.reads.iter().filter_map(|name| find(all, name)?.topic()) {
            let writes = |writer: &Defined| {
                let target = writer
                    .writes
                    .as_ref()
                    .and_then(|name| find(all, name)?.topic());
                target.or(result_topic(writer)) == Some(topic) || writer.captures(topic)
            };
            let exists = self.cluster.topics.contains_key(topic) && !self.deleted.contains(topic);
            if !exists && !self.wanted.topics.contains_key(topic) && !all.iter().any(writes) {
                let remedy =
                    "apply the pipeline that owns it first, or declare it as a topic of this one";
                self.plan.object(
                    Risk::Conflict,
                    format!("topic {topic} doesn't exist"),
                    remedy,
                );
            }
        }
    }

    /// Why a definition is created again.
    fn differences(&self, old: &Defined, new: &Defined) -> Vec<String> {
        let only = |sign: char, one: &Defined, other: &Defined| -> Vec<String> {
            let [one, other] = [one, other].map(|definition| hide_passwords(&definition.text));
            let shared: BTreeSet<_> = other.lines().map(str::trim).collect();
            let lines = one
                .lines()
                .map(str::trim)
                .filter(|line| !shared.contains(line));
            lines.map(|line| format!("{sign} {line}")).collect()
        };
        if old.text != new.text && !old.is_same(new) {
            let lines = [only('-', old, new), only('+', new, old)].concat();
            return match hide_passwords(&old.text) == hide_passwords(&new.text) {
                true => {
                    vec!["because a hidden value changes, such as the path of a URL".to_owned()]
                }
                false => lines,
            };
        }
        vec![match new.uses().find(|name| self.fresh.contains(name)) {
            Some(input) if self.effect(input).is_some() => format!("because {input} changes"),
            Some(input) => format!("because {input} is created again"),
            None if old.is_same(new) => "because its topic is created again".to_owned(),
            None => "because its columns change with the schema".to_owned(),
        }]
    }
}
