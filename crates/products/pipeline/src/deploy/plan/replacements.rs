//! Finds the definitions that SQL can replace while their old versions serve, and the order of their changes. Pure.
//!
//! Definitions that start over and are connected form a [`Group`]. SQL plans its replacements, and the steps of a pipeline only show and run them.
//!
//! Example: the files change the view `a`, add `m` that reads it, and let `b` read `m` instead of `a`. The group replaces `a`, adds `m`, and then
//! replaces `b`. Without `m`, both would switch at once.

use std::collections::BTreeSet;

use mainstem_sql::{Defined, DefinitionChange, ObjectKind, ReplaceEffect, ReplacedDefinition};

use super::definitions::{fresh, name_inserts};
use super::sinks::needs_refill;
use crate::deploy::manifest::{Applied, Manifest, ResourceKind, find, result_topic};
use crate::deploy::observed::Observed;

/// What becomes of some connected definitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::deploy) struct Group {
    /// In the order in which they are made.
    pub(super) stages: Vec<Stage>,
    /// The definitions that the files no longer have, but the old versions read. They go after the last switch.
    pub(super) retired: Vec<Defined>,
    /// For each replacement among the stages, as SQL has planned it.
    pub(in crate::deploy) effects: Vec<Vec<ReplacedDefinition>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// A new definition, or one whose old version is removed at the start.
    Define(Box<Defined>),
    /// One switch. Only some of them may have a new statement.
    Replace(Vec<Defined>),
}

impl Group {
    /// The groups that may be replaceable. They have no effects yet.
    pub(in crate::deploy) fn all(wanted: &Manifest, cluster: &Observed) -> Vec<Self> {
        let Some(applied) = cluster.pipelines.get(&wanted.name) else {
            return Vec::new();
        };
        let wanted = &name_inserts(wanted, applied, cluster);
        let (fresh, mut groups) = (fresh(wanted, cluster), Vec::new());
        let mut left = Vec::from_iter(wanted.definitions.iter());
        left.retain(|it| fresh.contains(&*it.name) && !it.is_function() && !it.is_database());
        let search = Search {
            wanted,
            cluster,
            applied,
        };
        while !left.is_empty() && !cluster.lacks_workers {
            let names = search.connected(&left);
            let members = Vec::from_iter(left.extract_if(.., |it| names.contains(&*it.name)));
            groups.extend(search.group(&members));
        }
        groups
    }

    /// The definitions that keep running until a switch.
    pub(super) fn carried(&self) -> impl Iterator<Item = &Defined> {
        self.stages.iter().flat_map(|stage| match stage {
            Stage::Define(_) => &[][..],
            Stage::Replace(all) => all,
        })
    }

    /// What SQL must plan.
    pub(in crate::deploy) fn changes(
        &self,
        wanted: &Manifest,
        cluster: &Observed,
    ) -> Vec<DefinitionChange> {
        let stays = |name: &str| {
            self.carried()
                .chain(&self.retired)
                .any(|it| it.name == name)
        };
        let mut removed = BTreeSet::new();
        // The plan refuses to remove a reader that isn't the pipeline's, so it needn't be told from the others here.
        for old in cluster.definitions.iter().filter(|it| !stays(&it.name)) {
            let new = find(&wanted.definitions, &old.name);
            let is_reader = || old.uses().any(|it| stays(it) || removed.contains(it));
            if new.map_or_else(is_reader, |it| self.has(it)) {
                removed.insert(&*old.name);
            }
        }
        let removals = removed
            .into_iter()
            .map(|it| DefinitionChange::Remove(it.to_owned()));
        let extensions = cluster.extended.iter().filter_map(|(name, is_unwritten)| {
            let new = find(&wanted.definitions, name)?.clone();
            Some(DefinitionChange::Extend(new, *is_unwritten))
        });
        let stages = self.stages.iter().filter_map(|stage| match stage {
            // No view reads a sink or an INSERT.
            Stage::Define(new) => {
                (new.schema.is_some()).then(|| DefinitionChange::Add(Defined::clone(new)))
            }
            Stage::Replace(all) => Some(DefinitionChange::Replace(changed(all, cluster))),
        });
        removals.chain(extensions).chain(stages).collect()
    }

    pub(super) fn has(&self, new: &Defined) -> bool {
        self.stages.iter().any(|stage| match stage {
            Stage::Define(it) => it.name == new.name,
            Stage::Replace(all) => find(all, &new.name).is_some(),
        })
    }

    /// The most that any of its replacements does to a definition. `None` if it isn't carried over.
    pub(super) fn effect(&self, name: &str) -> Option<ReplaceEffect> {
        self.carried().find(|it| it.name == name)?;
        let own = self.effects.iter().flatten().filter(|it| it.name == name);
        own.map(|it| it.effect).max()
    }

    /// True if the replacements cover exactly the definitions that stay.
    pub(in crate::deploy) fn is_covered(&self) -> bool {
        let mut replaced = self.effects.iter().flatten();
        replaced
            .all(|it| self.effect(&it.name).is_some() || find(&self.retired, &it.name).is_some())
            && self.carried().all(|it| self.effect(&it.name).is_some())
    }
}

/// Those that have a new statement.
pub(super) fn changed(all: &[Defined], cluster: &Observed) -> Vec<Defined> {
    let is_same =
        |new: &Defined| find(&cluster.definitions, &new.name).is_some_and(|it| it.is_same(new));
    all.iter().filter(|it| !is_same(it)).cloned().collect()
}

/// True if `reader` gets rows from `input`, by its name or through the topic of a view.
fn reads(reader: &Defined, input: &Defined) -> bool {
    let shares_topic = result_topic(input).is_some_and(|it| reader.topic() == Some(it));
    reader.uses().any(|it| it == input.name) || (shares_topic && !reader.is_job())
}

struct Search<'a> {
    wanted: &'a Manifest,
    cluster: &'a Observed,
    applied: &'a Applied,
}

impl<'a> Search<'a> {
    /// The pipeline's present version of a name.
    fn old(&self, name: &str) -> Option<&'a Defined> {
        let is_owned = (self.applied.claims).contains(&ResourceKind::Definition.named(name));
        find(&self.cluster.definitions, name).filter(|_| is_owned)
    }

    /// The definitions of the pipeline that the files no longer have.
    fn removed(&self) -> impl DoubleEndedIterator<Item = &'a Defined> {
        let all = self.cluster.definitions.iter();
        all.filter(|it| {
            find(&self.wanted.definitions, &it.name).is_none() && self.old(&it.name).is_some()
        })
    }

    /// The name of the first definition, and of all that are connected to it in the files or in the cluster.
    fn connected(&self, all: &[&'a Defined]) -> BTreeSet<&'a str> {
        let olds = all.iter().filter_map(|it| self.old(&it.name));
        let mut left = Vec::from_iter(all.iter().copied().chain(olds).chain(self.removed()));
        let (mut names, mut next) = (BTreeSet::new(), vec![left.remove(0)]);
        while let Some(one) = next.pop() {
            names.insert(&*one.name);
            let is_near =
                |it: &mut &Defined| it.name == one.name || reads(it, one) || reads(one, it);
            next.extend(left.extract_if(.., is_near));
        }
        names
    }

    /// True if a replacement can turn the old version into this one.
    fn is_carried(&self, new: &Defined) -> bool {
        let Some(old) = self.old(&new.name).filter(|it| it.kind == new.kind) else {
            return false;
        };
        let exists = |it: &Defined| {
            it.topic()
                .is_some_and(|it| self.cluster.topics.contains_key(it))
        };
        match new.kind {
            ObjectKind::Source | ObjectKind::Table => !old.is_database(),
            // A view that moves needs a new topic.
            ObjectKind::View => exists(old) && exists(new) == (old.topic() == new.topic()),
            ObjectKind::Sink => old.is_same(new) && !needs_refill(new, self.wanted, self.cluster),
            ObjectKind::Insert | ObjectKind::PlainView => false,
        }
    }

    /// `None` if no view would keep serving, or if an old version needs something that must go first.
    fn group(&self, members: &[&Defined]) -> Option<Group> {
        let (carried, others): (Vec<&Defined>, Vec<_>) =
            members.iter().partition(|it| self.is_carried(it));
        let mut serving = Vec::from_iter(carried.iter().filter_map(|it| self.old(&it.name)));
        for old in self.removed().rev() {
            if serving.iter().any(|it| reads(it, old)) {
                serving.push(old);
            }
        }
        let is_needed = |old: &Defined| serving.iter().any(|it| reads(it, old));
        let takes_topic = |new: &Defined| {
            let mut others = serving.iter().filter(|it| it.name != new.name);
            result_topic(new).is_some_and(|topic| others.any(|it| result_topic(it) == Some(topic)))
        };
        let is_possible = carried.iter().any(|it| it.kind == ObjectKind::View)
            && !others
                .iter()
                .filter_map(|it| self.old(&it.name))
                .any(is_needed)
            && !self.wanted.definitions.iter().any(takes_topic);
        is_possible.then(|| Group {
            stages: self.stages(members),
            retired: serving[carried.len()..].iter().copied().cloned().collect(),
            effects: Vec::new(),
        })
    }

    /// Each switch is as late as possible, so that it covers as many definitions as it can.
    fn stages(&self, members: &[&Defined]) -> Vec<Stage> {
        let (mut stages, mut switching, mut waiting) = (Vec::new(), Vec::new(), Vec::new());
        for &new in members {
            let reads_any = |all: &[Defined]| all.iter().any(|it| reads(new, it));
            if self.is_carried(new) {
                if reads_any(&waiting) {
                    stages.push(Stage::Replace(std::mem::take(&mut switching)));
                    stages.extend(waiting.drain(..).map(Box::new).map(Stage::Define));
                }
                switching.push(new.clone());
            } else if reads_any(&switching) || reads_any(&waiting) {
                waiting.push(new.clone());
            } else {
                stages.push(Stage::Define(Box::new(new.clone())));
            }
        }
        stages.push(Stage::Replace(switching));
        stages.extend(waiting.into_iter().map(Box::new).map(Stage::Define));
        stages
    }
}
