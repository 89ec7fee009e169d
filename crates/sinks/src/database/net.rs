//! The net effect of a commit: the last row of each key.
//!
//! A database rejects a statement that writes a key twice. And if two sinks write the same keys in different orders, they block each other. So
//! there is one row per key, and keys are sorted.
//!
//! If the primary key of a row changes, the source deletes one key and adds another. Deleted rows go first, so that the new row can have the same
//! values in other unique columns.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use arrow_array::ArrayRef;

use super::value::Value;
use crate::{Changes, Layout, RefusedRow, SinkError};

/// One row of a batch.
#[derive(Clone, Copy, Debug)]
pub(super) struct Row<'a> {
    columns: &'a [ArrayRef],
    /// The index of the batch, and the one in it.
    place: (usize, usize),
}

impl<'a> Row<'a> {
    /// The cells of some columns.
    pub(super) fn values(self, columns: &[usize]) -> impl Iterator<Item = Value<'a>> {
        let columns = columns.iter().filter_map(move |at| self.columns.get(*at));
        columns.map(move |column| Value::at(column, self.place.1))
    }

    pub(super) fn refused(self, cause: &SinkError) -> RefusedRow {
        let (changes, row) = self.place;
        let cause = cause.to_string();
        RefusedRow {
            changes,
            row,
            cause,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Net<'a> {
    /// Rows to delete. Only their keys count.
    pub(super) deleted: Vec<Row<'a>>,
    pub(super) written: Vec<Row<'a>>,
}

impl<'a> Net<'a> {
    pub(super) fn of(changes: &'a [Changes], layout: &Layout) -> Result<Self, SinkError> {
        let mut rows = rows(changes, layout);
        let key = &layout.primary_key;
        if key.is_empty() {
            if rows.iter().any(|(_, is_deleted)| *is_deleted) {
                return Err(SinkError::NoKey);
            }
        } else {
            rows = last_per_key(rows, key);
        }
        let mut net = Self::default();
        for (row, is_deleted) in rows {
            net.push(row, is_deleted);
        }
        Ok(net)
    }

    /// All changes in the order of their offsets, in parts that have each key at most once.
    ///
    /// The net effect can violate a unique index although the history doesn't. Example: row 2 gives up an email address, then row 1 takes it.
    pub(super) fn history(changes: &'a [Changes], layout: &Layout) -> Vec<Self> {
        let (mut parts, mut part, mut keys) = (Vec::new(), Self::default(), BTreeSet::new());
        for (row, is_deleted) in rows(changes, layout) {
            let key: Vec<_> = row.values(&layout.primary_key).collect();
            if !key.is_empty() && keys.contains(&key) {
                parts.push(std::mem::take(&mut part));
                keys.clear();
            }
            keys.insert(key);
            part.push(row, is_deleted);
        }
        parts.push(part);
        parts
    }

    fn push(&mut self, row: Row<'a>, is_deleted: bool) {
        match is_deleted {
            true => self.deleted.push(row),
            false => self.written.push(row),
        }
    }
}

/// Each row, and whether it's deleted.
fn rows<'a>(changes: &'a [Changes], layout: &Layout) -> Vec<(Row<'a>, bool)> {
    let mut rows = Vec::new();
    for (batch, changes) in changes.iter().enumerate() {
        let found = changes.rows.schema();
        let found = found.fields().iter().map(|field| field.data_type());
        let wanted = layout.schema.fields().iter();
        assert!(
            found.eq(wanted.map(|field| field.data_type())),
            "rows have the columns of the layout"
        );
        let columns = changes.rows.columns();
        rows.extend((0..changes.rows.num_rows()).map(|index| {
            let is_deleted = changes.deleted.value(index);
            let place = (batch, index);
            (Row { columns, place }, is_deleted)
        }));
    }
    rows
}

fn last_per_key<'a>(mut rows: Vec<(Row<'a>, bool)>, key: &[usize]) -> Vec<(Row<'a>, bool)> {
    let compare = |a: &(Row<'a>, bool), b: &(Row<'a>, bool)| -> Ordering {
        a.0.values(key).cmp(b.0.values(key))
    };
    // Rows with the same key stay in the order of their offsets.
    rows.sort_by(compare);
    let keys = rows.chunk_by(|a, b| compare(a, b).is_eq());
    keys.filter_map(|rows| rows.last().copied()).collect()
}
