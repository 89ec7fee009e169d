//! The changes since the last commit.
//!
//! If an update changes a primary key, Debezium deletes the old row and creates a new one. The new row may lack large values that only the old one
//! has. So if the two events follow each other, the buffer puts a move before the delete.

use std::collections::BTreeMap;

use mainstem_convert::java;
use mainstem_plugin::{BadRecord, Datum, Origin, Record};
use mainstem_sinks::{Action, DatabaseValue, RowChange, Table};

const OLD_KEY: &str = "__debezium.oldkey";

#[derive(Default)]
pub(super) struct Buffer {
    pub(super) changes: Vec<RowChange<'static>>,
    /// One for each change.
    pub(super) origins: Vec<Origin>,
    /// If the last changes delete a row: the index and the record of the first. A tombstone usually follows it.
    deleted: Option<(usize, Record)>,
}

impl Buffer {
    pub(super) fn push(
        &mut self,
        origin: Origin,
        record: Record,
        change: RowChange<'static>,
        table: &Table,
    ) {
        let previous = self
            .deleted
            .take()
            .filter(|(_, old)| old.topic == record.topic);
        if change.action == Action::Delete {
            let same = previous.filter(|(_, old)| old.key.value == record.key.value);
            self.deleted = same.or(Some((self.changes.len(), record)));
        } else if let Some((at, old)) = previous
            && change.cells.contains(&DatabaseValue::Unchanged)
            && self.changes[at].cells.len() == table.key().len()
            && has_moved(&old, &record)
        {
            let mut moved = RowChange {
                action: Action::Move,
                ..self.changes[at].clone()
            };
            moved
                .cells
                .extend(table.key().iter().map(|at| change.cells[*at].clone()));
            self.changes.insert(at, moved);
            self.origins.insert(at, origin.clone());
        }
        self.changes.push(change);
        self.origins.push(origin);
    }

    /// Adds a move. If the new key is taken, the move does nothing, so a delete of the old key follows it.
    pub(super) fn push_move(&mut self, origin: &Origin, moved: RowChange<'static>) {
        let delete = RowChange {
            table: moved.table,
            action: Action::Delete,
            cells: moved.cells[..moved.cells.len() / 2].to_vec(),
        };
        self.deleted = None;
        self.changes.extend([moved, delete]);
        self.origins.extend([origin.clone(), origin.clone()]);
    }

    pub(super) fn remove(&mut self, refused: Vec<(usize, BadRecord)>) -> Vec<(Origin, BadRecord)> {
        self.deleted = None;
        // A refused record takes its move along. Otherwise its row would have the new key and the old values.
        let mut causes = BTreeMap::from_iter(
            refused
                .into_iter()
                .map(|(at, cause)| (self.record_of(at), cause)),
        );
        let all = (0..self.origins.len())
            .filter_map(|at| Some((at, causes.get(&self.record_of(at))?.clone())));
        let all = all.collect();
        let mut removed = crate::refused::remove(&mut self.origins, &mut self.changes, all);
        removed.retain(|(origin, _)| causes.remove(&identity(origin)).is_some());
        removed
    }

    fn record_of(&self, change: usize) -> (String, i32, i64) {
        identity(&self.origins[change])
    }
}

fn identity(origin: &Origin) -> (String, i32, i64) {
    let partition = &origin.partition;
    (partition.topic.to_string(), partition.index, origin.offset)
}

fn has_moved(old: &Record, new: &Record) -> bool {
    let Some(header) = new.headers.iter().find(|header| header.name == OLD_KEY) else {
        return false;
    };
    // The default converter turns a header into text, such as `{"id":1}`.
    let text = |key: &Datum| java::to_literal(key.schema.as_deref(), &key.value);
    let named = header.value.value.as_str();
    named.map_or_else(|| text(&header.value), str::to_owned) == text(&old.key)
}
