//! A replacement while it is in progress: each definition that it affects carries its next version. Pure.
//!
//! Invariant: all definitions of one replacement have the same phase, and they become their next versions in one change.
//! See `docs/adr/0054-replacing-a-view.md`.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_access::own_names::PREFIX;
use mainstem_client::Renewal;
use mainstem_exec::handover::HandoverSide;
use mainstem_jobs::Job;
use mainstem_syntax::error::SqlError;
use serde::{Deserialize, Serialize};

use super::{Catalog, Change, Definition, Details, OWN_RESTART};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Next {
    /// The name in the statement, and a number that no other replacement has.
    pub(crate) root: (String, u64),
    pub(crate) definition: Definition,
    pub(crate) phase: Phase,
    /// When the phase began.
    pub(crate) since_ms: i64,
    /// For a view: where its next version is computed.
    pub(crate) built: Option<Built>,
    /// True once that job has read everything that the old one has.
    pub(crate) is_drained: bool,
    /// True once all jobs of the replacement have read that much, and must stop after a common epoch of their group.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) ends_together: bool,
    /// The topics that are emptied at the switch, each with the settings that change.
    pub(crate) emptied: BTreeMap<String, Vec<(String, String)>>,
    /// The same, once the old job has stopped.
    pub(crate) renewals: Vec<Renewal>,
    /// True for a sink whose input gets a new topic.
    pub(crate) refills: bool,
    /// The switch touches users' topics with this user's rights. `None` if the statement's connection could change any definition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) author: Option<String>,
    /// True for a view that can't take over what was built. It starts again at the switch, and the build only proves that it works.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) starts_anew: bool,
    /// True for a view whose next version starts with the old state. The old job is held from the start, so no record is processed twice,
    /// and its dead letters stay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) keeps_state: bool,
    /// True if that state only saves work. If it can't be used, the view is computed from its inputs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) may_recompute: bool,
    /// True for an Avro view whose new schemas needn't be compatible. Its next version has subjects of its own, and the switch starts the view's anew.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) renews_subjects: bool,
    /// True while a cancellation waits for Flink to stop a next version.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_cancelled: bool,
    /// True if the next version must not reject a record that the old one has processed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) must_process_all: bool,
    /// True if its inputs had all their records when it was planned, and nobody has agreed to lose some.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) must_read_all: bool,
    /// The switch stores this, and goes no further. The waiting statement then cancels the replacement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) shortfall: Option<Shortfall>,
    /// For a `RENAME`: the id of the topic that a dropped view has left under the new name. The switch deletes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) displaces: Option<String>,
}

/// Why a next version lacks rows that the old one has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Shortfall {
    #[error("has no rows, because it can't process its records")]
    Empty,
    #[error("rejects {records} of the records that the old one has processed: {cause}")]
    Rejected { records: u64, cause: String },
    #[error("may lack rows, because records of topic {topic} have expired during its backfill")]
    Expired { topic: String },
    #[error("can't continue with the state of the old one: {cause}")]
    State { cause: String },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Phase {
    /// The topics for the next versions are created.
    Preparing,
    /// Both versions run.
    Building,
    /// The old jobs are held, and the new ones stop.
    Draining,
    /// The views get their new rows and states. There is no way back.
    Switching,
}

/// The names of the job that computes a next version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Built {
    pub(crate) job: String,
    pub(crate) rows: String,
    pub(crate) dead_letters: String,
}

/// What a job does for a replacement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// It computes the next version of this view.
    Builds(String),
    /// It takes this replacement through its phases.
    Switches(String, u64),
}

impl Built {
    pub(crate) fn beside(view: &str) -> Self {
        Self {
            job: format!("{view}.next"),
            rows: format!("{PREFIX}{view}.next.rows"),
            dead_letters: format!("{PREFIX}{view}.next.dlq"),
        }
    }

    /// The names of a stored view.
    pub(crate) fn of(name: &str, view: &Definition) -> Self {
        Self {
            job: name.to_owned(),
            rows: view
                .schema
                .as_ref()
                .map(|it| it.topic.clone())
                .unwrap_or_default(),
            dead_letters: view.dead_letters.clone(),
        }
    }

    pub(crate) fn side(&self, view: &Definition) -> HandoverSide {
        let job = Job {
            dead_letters: (&self.dead_letters).into(),
            ..Job::new(&self.job, &[])
        };
        HandoverSide {
            job,
            rows: (&self.rows).into(),
            has_late_topic: view.has_late_topic(),
        }
    }
}

impl Next {
    pub(crate) fn new(root: (String, u64), definition: Definition, now_ms: i64) -> Self {
        Self {
            root,
            definition,
            phase: Phase::Preparing,
            since_ms: now_ms,
            built: None,
            is_drained: false,
            ends_together: false,
            emptied: BTreeMap::new(),
            renewals: Vec::new(),
            refills: false,
            author: None,
            starts_anew: false,
            keeps_state: false,
            may_recompute: false,
            renews_subjects: false,
            is_cancelled: false,
            must_process_all: false,
            must_read_all: false,
            shortfall: None,
            displaces: None,
        }
    }

    /// True while the old job must not run.
    pub(super) fn holds_old_job(&self) -> bool {
        self.phase >= Phase::Draining || self.keeps_state
    }

    /// Why the switch goes no further.
    pub(crate) fn objection(&self, name: &str) -> Option<SqlError> {
        let shortfall = self.shortfall.as_ref()?;
        let message = format!("the new version of {name} {shortfall}");
        Some(SqlError::new(message))
    }

    /// True while the view's topic has neither version of its rows.
    pub(crate) fn hides_rows(&self) -> bool {
        let topic = self.definition.schema.as_ref().map(|it| &it.topic);
        self.phase == Phase::Switching && topic.is_some_and(|it| self.emptied.contains_key(it))
    }
}

impl Definition {
    /// This definition in another phase of its replacement. Without one, the replacement has ended, and the old version stays.
    pub(crate) fn in_phase(&self, phase: Option<Phase>, now_ms: i64) -> Self {
        let next = self.next.clone().zip(phase).map(|(next, phase)| Next {
            phase,
            since_ms: now_ms,
            is_drained: phase == Phase::Switching,
            ends_together: false,
            ..*next
        });
        self.with_next(next)
    }

    /// This definition with another next version. Its job starts again if that holds or releases it.
    pub(crate) fn with_next(&self, next: Option<Next>) -> Self {
        let mut new = Self {
            next: next.map(Box::new),
            ..self.clone()
        };
        new.restarts += OWN_RESTART * u64::from(new.waits_for() != self.waits_for());
        new
    }
}

impl Catalog {
    /// The definitions of the replacement of this name. Inputs come before their readers.
    pub(crate) fn replaced(&self, root: &str) -> Vec<(&str, &Definition, &Next)> {
        let all = self.definitions.iter();
        let all = all.filter_map(|(name, old)| Some((&**name, old, &**old.next.as_ref()?)));
        let mut steps = Vec::from_iter(all.filter(|(.., next)| next.root.0 == root));
        steps.sort_unstable_by_key(|(.., next)| next.definition.number);
        steps
    }

    /// The changes that end a replacement with the new versions.
    pub(crate) fn switched(&self, root: &str) -> Vec<Change> {
        let steps = self.replaced(root).into_iter().map(|(name, old, next)| {
            let mut new = Definition {
                // Somebody may have changed these since.
                is_paused: if name == root {
                    next.definition.is_paused
                } else {
                    old.is_paused
                },
                is_held: old.is_held && next.definition.reaches_outside(),
                ..next.definition.clone()
            };
            if let Some(sink) = new.sink_mut() {
                sink.home = old.home().cloned();
            }
            (name.to_owned(), Some(new))
        });
        steps.collect()
    }

    /// The catalog after a replacement.
    pub(crate) fn after(&self, root: &str) -> Self {
        let new = self.switched(root).into_iter();
        let mut definitions = BTreeMap::clone(&self.definitions);
        definitions.extend(new.filter_map(|(name, new)| Some((name, new?))));
        self.with(definitions)
    }

    /// The catalog if all replacements were cancelled.
    pub(crate) fn without_replacements(&self) -> Self {
        let mut definitions = BTreeMap::clone(&self.definitions);
        definitions.values_mut().for_each(|it| it.next = None);
        self.with(definitions)
    }

    /// Adds the jobs of all replacements, in memory only.
    pub(crate) fn with_next_jobs(mut self) -> Self {
        let mut jobs = Vec::new();
        for (name, old) in &*self.definitions {
            let Some(next) = &old.next else {
                continue;
            };
            let (new, (root, number)) = (&next.definition, next.root.clone());
            let job = |role, number, is_on_flink| Definition {
                number,
                owner: new.owner.clone().or(next.author.clone()),
                ..Definition::new(Details::Replacement { role, is_on_flink })
            };
            jobs.push((
                switch_job(&root),
                job(Role::Switches(root, number), number, false),
            ));
            // A job on Flink ends only if its supervisor stays, and is paused.
            let is_needed = match next.phase {
                Phase::Preparing | Phase::Switching => false,
                Phase::Building | Phase::Draining => !next.is_drained || new.is_on_flink(),
            };
            if let Some(built) = next.built.as_ref().filter(|_| is_needed) {
                let job = Definition {
                    restarts: new.restarts,
                    is_paused: next.is_drained || next.is_cancelled,
                    is_held: new.is_on_flink() && old.is_held,
                    ..job(Role::Builds(name.clone()), new.number, new.is_on_flink())
                };
                jobs.push((built.job.clone(), job));
            }
        }
        // If any part has an owner, a node makes the switch.
        jobs.sort_by_key(|(_, job)| job.owner.is_some());
        let mut definitions = Arc::unwrap_or_clone(std::mem::take(&mut self.definitions));
        definitions.extend(jobs);
        self.with(definitions)
    }

    /// Fails if a replacement in progress would be disturbed by a change of this name, or by a new reader of these.
    pub(crate) fn check_settled<'a>(
        &self,
        names: impl Iterator<Item = &'a str>,
    ) -> Result<(), SqlError> {
        let nexts = self
            .definitions
            .iter()
            .filter_map(|(name, it)| Some((name, it.next.as_deref()?)));
        let nexts = Vec::from_iter(nexts);
        for name in names.filter(|_| !nexts.is_empty()) {
            let is_used = |(own, next): &(&String, &Next)| {
                *own == name
                    || switch_job(&next.root.0) == name
                    || next.built.as_ref().is_some_and(|it| it.job == name)
            };
            if nexts.iter().any(is_used) {
                let hint =
                    "SHOW JOBS shows its progress; wait for it, or end it with CANCEL and its name";
                return Err(SqlError::new(format!(
                    "{name} is part of a replacement that is in progress"
                ))
                .hint(hint));
            }
        }
        Ok(())
    }
}

/// The name of the job that takes a replacement through its phases.
pub(crate) fn switch_job(root: &str) -> String {
    format!("{root}.switch")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::definitions::{Unfinished, ViewDetails};

    #[test]
    fn a_cancelled_replacement_is_no_restart_by_the_user() {
        let mut old = Definition::new(Details::View(ViewDetails::default()));
        old.restarts = 3;
        old.next = Some(Next::new(("v".to_owned(), 1), old.clone(), 0).into());
        let held = old.in_phase(Some(Phase::Draining), 0);
        let back = held.in_phase(None, 0);
        assert_ne!(held.run(), old.run());
        assert_ne!(back.run(), held.run());
        assert_eq!((held.asked_restarts(), back.asked_restarts()), (3, 3));
    }

    #[test]
    fn a_job_that_an_earlier_release_has_cleared_stays_held() {
        let mut old = Definition::new(Details::View(ViewDetails::default()));
        old.next = Some(Next::new(("v".to_owned(), 1), old.clone(), 0).into());
        old.unfinished = Some(Unfinished::Replace("v".to_owned()));
        for phase in [Some(Phase::Building), None] {
            assert!(old.in_phase(phase, 0).hold().is_some());
        }
    }
}
