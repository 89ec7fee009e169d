//! Deletes in a table whose partition or TTL depends on columns outside the key. No I/O.
//!
//! A delete is a row with the key and a mark. Its other columns get their defaults, so with `TTL at + INTERVAL 1 YEAR` it is from 1970 and expires at
//! once, and the deleted row is visible again. With `PARTITION BY toYYYYMM(at)`, it lands in another partition than that row.
//!
//! So after the insert, the server writes one more delete into each partition that has the key, with the stored values of those columns. It copies
//! no other column, because deleted values shouldn't live on. Repeating these statements after a crash changes nothing.

use std::collections::BTreeSet;

use super::client::quote;
use super::encode::show;
use super::kind::Kind;
use super::limits::KEYS_BYTES_MAX;
use super::table::{Cells, Column, Table};

/// The deletes of one commit.
pub(super) struct Deletes<'a> {
    table: &'a Table,
    /// See [`Table::placing_columns`].
    placing: Vec<usize>,
    /// The keys whose last change is a delete, as tuples in SQL.
    keys: BTreeSet<String>,
}

impl<'a> Deletes<'a> {
    pub(super) fn new(table: &'a Table) -> Self {
        Self {
            table,
            placing: table.placing_columns(),
            keys: BTreeSet::new(),
        }
    }

    pub(super) fn note(&mut self, cells: &Cells, is_deleted: bool) {
        if self.placing.is_empty() || (!is_deleted && self.keys.is_empty()) {
            return;
        }
        let all = cells
            .iter()
            .map(|(at, bytes)| (&self.table.columns[at], bytes));
        let key = all.filter(|(column, _)| self.table.sorting_key.contains(&column.name));
        let key = Vec::from_iter(key.map(|(column, bytes)| literal(column, bytes))).join(",");
        match is_deleted {
            true => self.keys.insert(format!("({key})")),
            false => self.keys.remove(&format!("({key})")),
        };
    }

    /// `version` must be higher than those of the commit's rows.
    pub(super) fn statements(self, version: i64) -> Vec<String> {
        let table = self.table;
        let [Some(versions), Some(marks)] = table
            .engine_columns()
            .map(|it| Some(quote(&table.columns[it?].name)))
        else {
            return Vec::new();
        };
        let key = Vec::from_iter(
            table
                .columns
                .iter()
                .filter(|it| table.sorting_key.contains(&it.name)),
        );
        let placing = Vec::from_iter(self.placing.iter().map(|at| &table.columns[*at]));
        let list = |columns: &[&Column], show: fn(&Column) -> String| {
            Vec::from_iter(columns.iter().map(|it| show(it))).join(", ")
        };
        let (name, operands) = (quote(&table.name), list(&key, operand));
        let [key_names, placing_names] =
            [&key, &placing].map(|all| list(all, |it| quote(&it.name)));
        let settings = match placing.iter().any(|it| it.default_kind == "MATERIALIZED") {
            true => " SETTINGS insert_allow_materialized_columns = 1",
            false => "",
        };
        let mut lists = Vec::<String>::new();
        for key in self.keys {
            match lists.last_mut() {
                Some(list) if list.len() + key.len() < KEYS_BYTES_MAX => list.extend([",", &key]),
                _ => lists.push(key),
            }
        }
        let statement = |keys| {
            format!(
                "INSERT INTO {name} ({key_names}, {placing_names}, {versions}, {marks}){settings} \
                SELECT {key_names}, {placing_names}, {version}, 1 FROM {name} \
                WHERE ({operands}) IN ({keys}) AND {marks} = 0 AND {versions} < {version} \
                ORDER BY {versions} DESC LIMIT 1 BY {key_names}, _partition_id"
            )
        };
        lists.into_iter().map(statement).collect()
    }
}

/// True for the usual types of keys. The server finds their literals with its index.
fn has_literal(column: &Column) -> bool {
    matches!(
        column.kind,
        Some(Kind::Int { bytes: ..=8, .. } | Kind::String | Kind::FixedString(_) | Kind::Uuid)
    )
}

/// The expression that equals the [`literal`] of a cell.
fn operand(column: &Column) -> String {
    match has_literal(column) {
        true => quote(&column.name),
        false => format!("formatRowNoNewline('RowBinary', {})", quote(&column.name)),
    }
}

fn literal(column: &Column, bytes: &[u8]) -> String {
    let escaped = |bytes: &[u8]| format!("'{}'", bytes.escape_ascii());
    match column.kind.as_ref().filter(|_| has_literal(column)) {
        Some(kind @ Kind::Int { .. }) => show(kind, bytes).unwrap_or_default(),
        Some(Kind::Uuid) => escaped(show(&Kind::Uuid, bytes).unwrap_or_default().as_bytes()),
        Some(Kind::String) => escaped(super::encode::without_length(bytes)),
        _ => escaped(bytes),
    }
}
