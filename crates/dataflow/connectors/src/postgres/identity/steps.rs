//! The statements that give each table the identity that it should have, and that take it back.
//!
//! Invariant: only an identity that [`Undo`] lists is ever reset. The list is the comment of the source's own publication, and changes in the
//! transaction that sets the identity. So no crash separates the two. A connector whose publication may be shared has the list in its offsets.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Survey, identity_error, old_row, present};
use crate::postgres::catalog::TableEntry;
use crate::postgres::session::{identifier, literal};

/// The identities that the source has replaced.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Undo {
    /// A restored dump has the comment, but other oids.
    publication: u32,
    /// By the oid of the table.
    replaced_identities: BTreeMap<u32, Replaced>,
}

/// The codes are those of `pg_class.relreplident`.
#[derive(Clone, Serialize, Deserialize)]
struct Replaced {
    old: char,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    index: String,
    new: char,
}

/// A statement that locks one table.
pub struct Step {
    pub table: u32,
    pub sql: String,
    effect: Effect,
}

enum Effect {
    Unpublish,
    Set(Replaced),
    Reset,
}

impl Step {
    /// True if its lock makes the application's reads and writes wait.
    pub fn is_exclusive(&self) -> bool {
        !matches!(self.effect, Effect::Unpublish)
    }
}

impl Undo {
    pub fn is_empty(&self) -> bool {
        self.replaced_identities.is_empty()
    }

    /// The list after a step.
    pub fn after(&self, step: &Step) -> Self {
        let mut next = self.clone();
        let all = &mut next.replaced_identities;
        match &step.effect {
            Effect::Unpublish => None,
            Effect::Set(replaced) => all.insert(step.table, replaced.clone()),
            Effect::Reset => all.remove(&step.table),
        };
        next
    }

    /// The statement that stores the list. Empty if others may share the publication.
    pub fn sql(&self, publication: &str) -> String {
        if self.publication == 0 {
            return String::new();
        }
        let text = literal(&serde_json::json!(self).to_string());
        let name = identifier(publication);
        format!("COMMENT ON PUBLICATION {name} IS {text}")
    }
}

impl Survey<'_> {
    /// It leaves out the tables that are gone, and those that somebody has given another identity since.
    pub fn undo(&self) -> Undo {
        let (publication, stored) = match self.settings.owns_publication() {
            true => {
                let comment = self.ours.comment.as_deref().unwrap_or_default();
                let stored = serde_json::from_str::<Undo>(comment).ok();
                (
                    self.ours.oid,
                    stored.filter(|it| it.publication == self.ours.oid),
                )
            }
            false => (0, Some(self.settings.undo.get())),
        };
        let mut all = stored.unwrap_or_default().replaced_identities;
        let kept = self.tables.iter().filter_map(|table| {
            let replaced = all.remove(&table.oid)?;
            (replaced.new == table.identity).then_some((table.oid, replaced))
        });
        Undo {
            publication,
            replaced_identities: kept.collect(),
        }
    }

    /// What is to change now. Without `tries_all`, it leaves out the tables of other owners.
    pub fn steps(&self, tries_all: bool) -> Vec<Step> {
        let (undo, mut steps) = (self.undo(), self.removals());
        for table in self.tables.iter().filter(|it| it.is_owned || tries_all) {
            let replaced = undo.replaced_identities.get(&table.oid);
            if let Some(Ok(wanted)) = self.autoset(table) {
                let mut indexes = table.keys.iter().filter(|key| key.is_chosen);
                let original = replaced.cloned().unwrap_or_else(|| Replaced {
                    old: table.identity,
                    index: indexes.next().map(|it| it.name.clone()).unwrap_or_default(),
                    new: wanted.code,
                });
                let new = wanted.code;
                let effect = Effect::Set(Replaced { new, ..original });
                steps.push(alter(table, &wanted.sql, effect));
            } else if let Some(replaced) = replaced {
                let original = old_row(table, replaced.old, |key| key.name == replaced.index);
                let is_needed =
                    table.is_chosen(self.settings) && self.wanted(table, original).is_some();
                if !is_needed || self.harm(table, present(table)).is_some() {
                    steps.extend(self.reset(table, replaced));
                }
            }
        }
        steps
    }

    /// Takes back every identity that the source has set.
    pub fn resets(mut self) -> (Vec<Step>, Undo) {
        // Nobody will create a publication that is missing now.
        self.ours.needs_identity &= self.ours.oid != 0;
        let undo = self.undo();
        let all = &undo.replaced_identities;
        let tables = self.tables.iter().filter(|table| table.is_owned);
        let resets = tables.filter_map(|table| self.reset(table, all.get(&table.oid)?));
        (resets.collect(), undo)
    }

    /// The tables that must not be published yet, because they or a partition still wait for their identity.
    pub fn awaiting(&self) -> BTreeSet<u32> {
        let owned = self.tables.iter().filter(|table| table.is_owned);
        let waiting = owned.filter(|table| matches!(self.autoset(table), Some(Ok(_))));
        let all = waiting.flat_map(|table| self.lineage(table));
        all.map(|table| table.oid).collect()
    }

    /// Removes the tables whose updates fail because of our own publication, and those that the options leave out.
    fn removals(&self) -> Vec<Step> {
        let ours = &self.ours;
        if !self.settings.owns_publication() {
            return Vec::new();
        }
        let harmed = self.leaves().filter(|leaf| {
            let listing = self.listing(ours, leaf);
            listing.is_some_and(|it| identity_error(leaf, present(leaf), ours, it).is_some())
        });
        let harmed = harmed.flat_map(|leaf| self.lineage(leaf));
        let harmed: BTreeSet<u32> = harmed.map(|table| table.oid).collect();
        let listed = self.tables.iter().filter(|table| {
            ours.tables.contains_key(&table.oid)
                && (harmed.contains(&table.oid) || !table.is_chosen(self.settings))
        });
        let name = identifier(&ours.name);
        let steps = listed.map(|table| Step {
            table: table.oid,
            sql: format!("ALTER PUBLICATION {name} DROP TABLE {}", table.sql()),
            effect: Effect::Unpublish,
        });
        steps.collect()
    }

    /// `None` if the application's updates would fail with the old identity.
    fn reset(&self, table: &TableEntry, replaced: &Replaced) -> Option<Step> {
        let Replaced { old, index, .. } = replaced;
        let (code, sql) = match old {
            'i' if table.keys.iter().any(|key| key.name == *index) => {
                ('i', format!("USING INDEX {}", identifier(index)))
            }
            'f' => ('f', "FULL".to_owned()),
            'n' => ('n', "NOTHING".to_owned()),
            _ => ('d', "DEFAULT".to_owned()),
        };
        let harm = self.harm(table, old_row(table, code, |key| key.name == *index));
        harm.is_none().then(|| alter(table, &sql, Effect::Reset))
    }
}

fn alter(table: &TableEntry, identity: &str, effect: Effect) -> Step {
    Step {
        table: table.oid,
        sql: format!("ALTER TABLE {} REPLICA IDENTITY {identity}", table.sql()),
        effect,
    }
}
