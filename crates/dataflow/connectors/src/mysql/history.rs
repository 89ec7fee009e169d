//! The definitions of the tables at the connector's position, and how much of each table its topic has.
//!
//! The binlog has no column names, and the server has only today's. So the definitions are stored with the position, in the same transaction.
//! Only the current ones are kept: there is no log of statements that grows, or that could be lost by itself.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use mainstem_plugin::{DriftKind, SourceOffset, TopicDrift};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use super::ddl::{Catalog, ChangeKind, SchemaChange, TableDef, TableId};
use super::drifts::{Drift, Drifts};
use super::error::{RECOPY, Result};
use super::limits::{HISTORY_PARTS, REMEMBERED_MAX};
use super::server::Server;
use super::settings::Settings;
use crate::cdc::descriptions::{OTHER_KEY, without_table};
use crate::cdc::pieces::{self, Unreadable};
use crate::cdc::warnings::list;

const VERSION: u64 = 1;
/// The name of a drift that may concern any table.
pub const ANY_TABLE: &str = "any table";

pub struct History {
    pub catalog: Catalog,
    /// The captured tables that need no more copying.
    followed: BTreeSet<TableId>,
    /// Tables whose definitions the audit has yet to compare with the server's. This isn't stored: each start checks all.
    pub unverified: BTreeSet<TableId>,
    pub progress: Option<Progress>,
    stored_progress: Option<Option<Progress>>,
    head: Head,
    is_head_changed: bool,
    changed_parts: BTreeSet<u8>,
    /// The drifts that were noted since the start, with repeated ones.
    drift_count: u64,
}

/// The table that is being copied.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Progress {
    pub table: TableId,
    /// The last copied key. Without it, an interrupted copy starts again.
    pub last: Option<Vec<String>>,
}

#[derive(Default, Serialize, Deserialize)]
struct Head {
    databases: BTreeMap<String, String>,
    /// The parts that have tables.
    parts: BTreeSet<u8>,
    /// Tables that aren't followed, but whose topics have rows.
    abandoned: VecDeque<TableId>,
    #[serde(flatten)]
    drifts: Drifts,
    /// A server that doesn't log what it replicates, and how far it had replicated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unlogged: Option<(String, String)>,
}

impl History {
    pub fn new(catalog: Catalog) -> Self {
        Self {
            catalog,
            followed: BTreeSet::new(),
            unverified: BTreeSet::new(),
            progress: None,
            stored_progress: None,
            head: Head::default(),
            drift_count: 0,
            is_head_changed: true,
            changed_parts: (0..HISTORY_PARTS).collect(),
        }
    }

    /// Returns false if no history is stored.
    pub fn load(&mut self, prefix: &str, offsets: &[SourceOffset]) -> Result<bool> {
        let Some(head) = pieces::read::<Head>(offsets, VERSION, partition(prefix, "head"))? else {
            return Ok(false);
        };
        for part in &head.parts {
            let tables: Option<Vec<(TableId, TableDef, bool)>> =
                pieces::read(offsets, VERSION, partition(prefix, &part.to_string()))?;
            for (id, definition, is_followed) in tables.ok_or(Unreadable::Damaged)? {
                self.followed.extend(is_followed.then(|| id.clone()));
                self.catalog.tables.insert(id, definition);
            }
        }
        self.stored_progress = pieces::read(offsets, VERSION, partition(prefix, "snapshot"))?;
        self.progress = self.stored_progress.clone().flatten();
        self.catalog.databases = head.databases.clone();
        self.head = head;
        self.changed_parts.clear();
        Ok(true)
    }

    /// What has changed since the last call.
    pub fn take_offsets(&mut self, prefix: &str) -> Vec<SourceOffset> {
        let mut offsets = Vec::new();
        if self.stored_progress.as_ref() != Some(&self.progress) {
            self.stored_progress = Some(self.progress.clone());
            offsets.extend(pieces::write(
                &self.progress,
                VERSION,
                partition(prefix, "snapshot"),
            ));
        }
        let changed = std::mem::take(&mut self.changed_parts);
        if !std::mem::take(&mut self.is_head_changed) && changed.is_empty() {
            return offsets;
        }
        let mut parts = BTreeMap::<u8, Vec<_>>::new();
        for (id, definition) in &self.catalog.tables {
            parts.entry(part_of(id)).or_default().push((
                id,
                definition,
                self.followed.contains(id),
            ));
        }
        for (part, tables) in parts.iter().filter(|(part, _)| changed.contains(part)) {
            offsets.extend(pieces::write(
                tables,
                VERSION,
                partition(prefix, &part.to_string()),
            ));
        }
        self.head.parts = parts.into_keys().collect();
        self.head.databases = self.catalog.databases.clone();
        offsets.extend(pieces::write(
            &self.head,
            VERSION,
            partition(prefix, "head"),
        ));
        offsets
    }

    /// True if a definition has changed since the last [`Self::take_offsets`].
    pub fn has_new_definitions(&self) -> bool {
        !self.changed_parts.is_empty()
    }

    pub fn follows(&self, id: &TableId) -> bool {
        self.followed.contains(id)
    }

    /// True if the table's changes go to its topic.
    pub fn streams(&self, id: &TableId) -> bool {
        self.follows(id)
            || self
                .progress
                .as_ref()
                .is_some_and(|progress| progress.table == *id)
    }

    pub fn streamed(&self) -> impl Iterator<Item = &TableId> {
        self.followed
            .iter()
            .chain(self.progress.iter().map(|progress| &progress.table))
    }

    /// The topics that exist, also those whose tables are gone.
    pub fn topics(&self, settings: &Settings) -> Vec<String> {
        let all = self.streamed().chain(&self.head.abandoned);
        all.map(|id| settings.rules.topic(&id.database, &id.name))
            .collect()
    }

    /// Lets tables without a key get a hidden one. Release 0.5 has followed such tables without their rows, so a repair adds those.
    pub fn hide_keys(&mut self, settings: &Settings) {
        let rules = &settings.rules;
        let topic = |id: &TableId| rules.topic(&id.database, &id.name);
        let (keyless, keyed): (Vec<_>, Vec<_>) = self.streamed().cloned().partition(|id| {
            let (name, definition) = (id.to_string(), self.catalog.tables.get(id));
            definition.is_some_and(|it| it.key().is_empty())
                && !rules.has_custom_key(&name)
                && (self.head.drifts.0.get(&name)).is_none_or(|it| it.kind != DriftKind::Key)
        });
        rules.hide_keys_beside(keyed.iter().chain(&self.head.abandoned).map(topic));
        for id in keyless {
            if rules.hidden_keys.assign(&topic(&id), false) {
                self.drift(id, Drift::rows("it wasn't captured so far"));
            }
        }
    }

    /// Notes that a change has missed its row in this topic.
    pub fn note_incomplete(&mut self, settings: &Settings, topic: &str) {
        let mut all = self.streamed();
        let found = all.find(|id| settings.rules.topic(&id.database, &id.name) == topic);
        drop(all);
        if let Some(id) = found.cloned() {
            self.drift(id, Drift::rows("its topic lacked a row that was deleted"));
        }
    }

    pub fn follow(&mut self, id: &TableId) {
        self.progress.take_if(|progress| progress.table == *id);
        self.followed.insert(id.clone());
        self.changed_parts.insert(part_of(id));
    }

    /// Takes the definitions that the server has at the connector's position.
    pub fn adopt(&mut self, catalog: Catalog) {
        self.catalog.databases.extend(catalog.databases);
        self.catalog.tables.extend(catalog.tables);
        self.changed_parts.extend(0..HISTORY_PARTS);
    }

    pub fn abandon_if(&mut self, is_abandoned: impl Fn(&TableId) -> bool) {
        for id in Vec::from_iter(self.streamed().filter(|id| is_abandoned(id)).cloned()) {
            self.abandon(&id);
        }
    }

    /// Starts a table afresh. Returns true if its topic has rows from before.
    pub fn restart(&mut self, id: &TableId) -> bool {
        self.abandon(id);
        let index = self.head.abandoned.iter().position(|other| other == id);
        index
            .and_then(|index| self.head.abandoned.remove(index))
            .is_some()
    }

    /// Call this for each change of the catalog.
    pub fn note(&mut self, settings: &Settings, change: &SchemaChange) {
        let Some(id) = &change.table else {
            let dropped = self
                .streamed()
                .filter(|id| !self.catalog.tables.contains_key(id))
                .cloned()
                .collect::<BTreeSet<_>>();
            self.abandon_if(|id| dropped.contains(id));
            return self.changed_parts.extend(0..HISTORY_PARTS);
        };
        self.changed_parts.insert(part_of(id));
        let is_captured = settings.captures(id) && self.catalog.tables.contains_key(id);
        match &change.kind {
            ChangeKind::Create if is_captured => self.admit(id),
            ChangeKind::Rename(old) => {
                let awaits_copy = settings.captures(old) && !self.follows(old);
                self.abandon(old);
                // A swap passes through a name that the catalog no longer has.
                if settings.captures(id) && !awaits_copy {
                    self.admit(id);
                    self.drift(
                        id,
                        Drift::rows(format!(
                            "it was renamed from {old}, whose rows aren't in its topic"
                        )),
                    );
                }
            }
            ChangeKind::Drop => self.abandon(id),
            ChangeKind::Truncate if self.streams(id) && settings.rules.skips('t') => {
                self.drift(
                    id,
                    Drift::rows("it was truncated, and skipped.operations leaves that out"),
                );
            }
            ChangeKind::Alter => {
                // The keys may have another order now.
                if let Some(progress) = self
                    .progress
                    .as_mut()
                    .filter(|progress| progress.table == *id)
                {
                    progress.last = None;
                }
            }
            _ => {}
        }
        if self.streams(id) {
            self.unverified.insert(id.clone());
            let topic = || settings.rules.topic(&id.database, &id.name);
            match &change.warning {
                // The statement may have changed columns too.
                Some(drift)
                    if drift.kind == DriftKind::Key
                        && settings.rules.hidden_keys.allows(&topic()) =>
                {
                    self.drift(id, Drift::columns("the columns of its key have changed"));
                }
                Some(drift) => self.drift(id, drift.clone()),
                None => {}
            }
        }
    }

    /// True if the server didn't log what it replicates when it was last asked.
    pub fn awaits_unlogged(&self) -> bool {
        self.head.unlogged.is_some()
    }

    /// A new snapshot has all that was replicated.
    pub fn clear_unlogged(&mut self) {
        self.is_head_changed |= self.head.unlogged.take().is_some();
    }

    /// Notes how far the server has replicated. If it has moved on without logging that, any table may have changed.
    pub fn note_replicated(&mut self, server: &Server, applied: String) {
        let has_moved = self
            .head
            .unlogged
            .as_ref()
            .is_some_and(|(identity, before)| {
                *identity == server.identity && *before != applied && !applied.is_empty()
            });
        if has_moved {
            for id in Vec::from_iter(self.streamed().cloned()) {
                self.drift(
                    id,
                    Drift::rows(
                        "the server applied replicated changes without log_slave_updates=ON",
                    ),
                );
            }
        }
        let now = (!server.logs_replicated_changes).then(|| (server.identity.clone(), applied));
        self.is_head_changed |= self.head.unlogged != now;
        self.head.unlogged = now;
    }

    /// Notes that the copies of a table may differ from it. The first cause stays, unless the key changes.
    pub fn drift(&mut self, table: impl ToString, drift: Drift) {
        let table = match self.head.drifts.0.len() < REMEMBERED_MAX {
            true => table.to_string(),
            false => ANY_TABLE.to_owned(),
        };
        (self.drift_count, self.is_head_changed) = (self.drift_count + 1, true);
        if drift.kind == DriftKind::Key || !self.head.drifts.0.contains_key(&table) {
            self.head.drifts.0.insert(table, drift);
        }
    }

    pub fn drifts(&self, settings: &Settings) -> Vec<TopicDrift> {
        let noted = |table: &str| {
            let drift = self.head.drifts.0.get(table);
            drift.filter(|_| settings.drift_tables.allows(table))
        };
        let drift = |id: &TableId| {
            let drift = noted(&id.to_string()).or(noted(ANY_TABLE))?;
            let is_final = is_final(settings, drift);
            Some(TopicDrift {
                kinds: vec![drift.kind],
                cause: if is_final { OTHER_KEY } else { &drift.cause }.to_owned(),
                is_final,
                topic: settings.rules.topic(&id.database, &id.name),
                version: self.drift_count,
            })
        };
        let gone = self.head.abandoned.iter();
        let gone = gone.filter(|id| settings.rules.tables_topic.is_some() && !self.streams(id));
        let gone = gone.map(|id| without_table(settings.rules.topic(&id.database, &id.name)));
        self.followed.iter().filter_map(drift).chain(gone).collect()
    }

    /// Notes that these topics have been found equal to their tables. The audit finds the causes that last again.
    pub fn end_drifts(&mut self, settings: &Settings, topics: &[String]) {
        let mut is_all = true;
        for id in &self.followed {
            let (name, topic) = (id.to_string(), settings.rules.topic(&id.database, &id.name));
            if !topics.contains(&topic) {
                is_all &= settings.rules.is_signal_table(&name);
            } else if self
                .head
                .drifts
                .0
                .get(&name)
                .is_some_and(|it| it.kind != DriftKind::Cascades && !is_final(settings, it))
            {
                self.head.drifts.0.remove(&name);
                self.unverified.insert(id.clone());
            }
        }
        if is_all {
            self.head.drifts.0.remove(ANY_TABLE);
        }
        self.is_head_changed = true;
    }

    pub fn warning(&self, settings: &Settings) -> Option<String> {
        let shown = self
            .head
            .drifts
            .0
            .iter()
            .filter(|(table, _)| settings.drift_tables.allows(table));
        let drifts = Vec::from_iter(shown.map(|(table, it)| format!("{table} ({})", it.cause)));
        let remedy = if settings.repairs_drift {
            "The connector repairs them, unless a key has changed"
        } else {
            RECOPY
        };
        (!drifts.is_empty()).then(|| format!("copies may differ: {}. {remedy}. To accept the difference, add it to drift.ignore.list", list(&drifts)))
    }

    fn admit(&mut self, id: &TableId) {
        if self.restart(id) {
            self.drift(id, Drift::rows("another table replaced it"));
        }
        self.follow(id);
    }

    fn abandon(&mut self, id: &TableId) {
        self.changed_parts.insert(part_of(id));
        self.head.drifts.0.remove(&id.to_string());
        if self.followed.remove(id)
            || self
                .progress
                .take_if(|progress| progress.table == *id)
                .is_some()
        {
            self.head.abandoned.push_front(id.clone());
            self.head.abandoned.truncate(REMEMBERED_MAX);
        }
    }
}

fn is_final(settings: &Settings, drift: &Drift) -> bool {
    settings.rules.tables_topic.is_some() && drift.kind == DriftKind::Key
}

/// This function is part of the stored format.
fn part_of(id: &TableId) -> u8 {
    let bytes = id.database.bytes().chain(id.name.bytes());
    bytes.fold(0u8, |hash, byte| hash.wrapping_mul(37).wrapping_add(byte)) % HISTORY_PARTS
}

fn partition(prefix: &str, part: &str) -> impl Fn(usize) -> Map<String, Json> {
    move |piece| {
        Map::from_iter([
            ("tables_of".to_owned(), prefix.into()),
            ("part".to_owned(), part.into()),
            ("piece".to_owned(), piece.into()),
        ])
    }
}
