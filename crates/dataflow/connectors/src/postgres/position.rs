//! Where the connector is, how that is stored, and whether a server can continue there.
//!
//! The LSN of a change is no position: transactions interleave in the WAL, and the rows of one `COPY` share an LSN. Only commits are ordered.

use std::collections::BTreeSet;

use pgwire_replication::Lsn;
use serde_json::{Map, Value as Json};

use super::error::{CaptureError, Gap, Result};
use super::settings::Settings;

/// Every transaction that commits before `lsn` is done. So are the first `changes_done` changes of the one that commits at `lsn`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Position {
    pub lsn: Lsn,
    pub changes_done: u64,
    /// `None` once the snapshot is complete.
    pub copied: Option<Copied>,
    /// `None` in an offset that Debezium or a user wrote.
    pub server: Option<ServerId>,
    pub created: CreatedObjects,
}

/// What the connector has created in the database, and removes when it is deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CreatedObjects {
    pub slot: Option<String>,
    /// Its oid.
    pub publication: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerId {
    pub system: String,
    pub timeline: u64,
}

/// The progress of a snapshot. It copies tables in the order of their oids, and rows in the order of their keys. The default is nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Copied {
    /// The table of the last copied row.
    pub table: u32,
    /// `None` if that table is complete.
    pub last: Option<LastRow>,
    /// The new tables that a later snapshot copies. All others count as complete. `None` in a snapshot of everything.
    pub only: Option<BTreeSet<u32>>,
}

#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct LastRow {
    /// The columns that sort the rows, with types and collations. If they change, `key` is meaningless.
    pub order: String,
    /// Empty if the table has no unique key.
    pub key: Vec<String>,
}

impl Copied {
    pub fn has_begun(&self, table: u32) -> bool {
        table <= self.table || self.leaves_out(table)
    }

    pub fn has_finished(&self, table: u32) -> bool {
        table < self.table || (table == self.table && self.last.is_none()) || self.leaves_out(table)
    }

    fn leaves_out(&self, table: u32) -> bool {
        self.only
            .as_ref()
            .is_some_and(|only| !only.contains(&table))
    }
}

/// What a server can send.
pub struct Available {
    pub server: ServerId,
    pub wal_end: Lsn,
    /// The history file of the timeline. Each line has an earlier timeline and its end.
    pub history: String,
    /// Where the slot continues.
    pub slot: Result<Lsn, Gap>,
}

impl Position {
    /// Marks all transactions that commit before `lsn` as done.
    pub fn advance(&mut self, lsn: Lsn) {
        if lsn > self.lsn {
            (self.lsn, self.changes_done) = (lsn, 0);
        }
    }

    /// Marks a change of the current transaction as done. The first has number 1. Returns false if it was done already.
    pub fn admit(&mut self, number: u64) -> bool {
        let is_new = number > self.changes_done;
        self.changes_done = self.changes_done.max(number);
        is_new
    }

    /// True if a snapshot has yet to reach this table.
    pub fn is_pending(&self, table: u32) -> bool {
        let copied = self.copied.as_ref();
        copied.is_some_and(|copied| !copied.has_begun(table))
    }

    /// PostgreSQL accepts any start LSN and silently skips what doesn't fit, so the client must check.
    pub fn check(&self, available: Available) -> Result<(), Gap> {
        let end = match &self.server {
            Some(stored) if stored.system != available.server.system => {
                return Err(Gap::OtherServer {
                    stored: stored.system.clone(),
                    found: available.server.system,
                });
            }
            Some(stored) if stored.timeline != available.server.timeline => {
                timeline_end(&available.history, stored.timeline)
            }
            _ => Some(available.wal_end),
        };
        // Within a transaction, the commit record at `lsn` must exist, too.
        if end.is_none_or(|end| (end, 0) < (self.lsn, self.changes_done)) {
            return Err(Gap::OtherHistory(self.lsn));
        }
        match available.slot? {
            // We confirm only stored positions. Debezium may confirm more while the tables are quiet.
            found if found > self.lsn && self.server.is_some() => Err(Gap::SlotAhead {
                stored: self.lsn,
                found,
            }),
            _ => Ok(()),
        }
    }

    pub fn to_offset(&self) -> Map<String, Json> {
        let mut offset = Map::new();
        let mut set = |name: &str, value: Json| offset.insert(name.to_owned(), value);
        for name in ["lsn", "lsn_proc", "lsn_commit"] {
            set(name, self.lsn.0.into());
        }
        set("changes_done", self.changes_done.into());
        if let Some(server) = &self.server {
            set("system_id", server.system.as_str().into());
            set("timeline", server.timeline.into());
        }
        if let Some(slot) = &self.created.slot {
            set("created_slot", slot.as_str().into());
        }
        if let Some(oid) = self.created.publication {
            set("created_publication", oid.into());
        }
        if let Some(copied) = &self.copied {
            set("snapshot", "INITIAL".into());
            set("snapshot_completed", false.into());
            set("snapshot_table", copied.table.into());
            // Offsets can't be nested.
            set(
                "snapshot_row",
                serde_json::json!(copied.last).to_string().into(),
            );
            if let Some(only) = &copied.only {
                set("snapshot_only", serde_json::json!(only).to_string().into());
            }
        }
        offset
    }

    pub fn from_offset(offset: &Map<String, Json>) -> Result<Self> {
        let number = |name| offset.get(name).and_then(Json::as_u64);
        let text = |name| offset.get(name).and_then(Json::as_str);
        let is_true = |name| offset.get(name) == Some(&Json::Bool(true));
        let is_snapshot =
            text("snapshot").is_some_and(|kind| kind == "INITIAL") || is_true("snapshot");
        let is_complete = is_true("snapshot_completed") || is_true("last_snapshot_record");
        let copied = Copied {
            table: number("snapshot_table")
                .unwrap_or(0)
                .try_into()
                .map_err(|_| CaptureError::BadOffset("snapshot_table"))?,
            last: serde_json::from_str(text("snapshot_row").unwrap_or("null"))
                .map_err(|_| CaptureError::BadOffset("snapshot_row"))?,
            only: serde_json::from_str(text("snapshot_only").unwrap_or("null"))
                .map_err(|_| CaptureError::BadOffset("snapshot_only"))?,
        };
        let server = text("system_id").zip(number("timeline"));
        Ok(Self {
            lsn: Lsn(number("lsn_commit")
                .or(number("lsn"))
                .ok_or(CaptureError::BadOffset("lsn"))?),
            changes_done: number("changes_done").unwrap_or(0),
            copied: (is_snapshot && !is_complete).then_some(copied),
            server: server.map(|(system, timeline)| ServerId {
                system: system.to_owned(),
                timeline,
            }),
            created: CreatedObjects {
                slot: text("created_slot").map(str::to_owned),
                publication: number("created_publication"),
            },
        })
    }
}

/// The source partition under which the position is stored.
pub fn partition(settings: &Settings) -> Map<String, Json> {
    Map::from_iter([("server".to_owned(), settings.prefix.as_str().into())])
}

pub fn parse_lsn(text: &str) -> Result<Lsn> {
    Lsn::parse(text).map_err(|_| CaptureError::Malformed("LSN"))
}

fn timeline_end(history: &str, timeline: u64) -> Option<Lsn> {
    history.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        words.next().filter(|word| word.parse() == Ok(timeline))?;
        Lsn::parse(words.next()?).ok()
    })
}
