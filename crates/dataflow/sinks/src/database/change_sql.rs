//! The statements that change the rows of a table in PostgreSQL and SQLite.

use super::action::Action;
use super::dialect::DatabaseDialect;
use super::table::{RowColumn, Table, list};

impl Table {
    /// The statement that changes rows. In PostgreSQL, each parameter is an array with the texts of a column. In SQLite, it's a cell of one row.
    /// The driver for MySQL writes its own statements.
    pub(super) fn change(&self, action: Action, columns: &[usize], nulls: &[usize]) -> String {
        let table = &self.quoted;
        let source = |keyword| match self.dialect {
            DatabaseDialect::Postgres => format!(" {keyword} {}", unnest(columns.len())),
            _ => String::new(),
        };
        let (mut cells, mut key, mut others) = (Vec::new(), Vec::new(), Vec::new());
        let mut is_row = Vec::new();
        for (parameter, at) in columns.iter().enumerate() {
            // The new key of a move follows the old one, and counts as other columns.
            let column = &self.columns[at % self.columns.len()];
            let cell = self.parameter(parameter, column);
            let name = self.dialect.quote(&column.name);
            if self.key.contains(at) {
                is_row.push(match (nulls.contains(at), self.dialect) {
                    (false, _) => format!("old.{name} = {cell}"),
                    (true, DatabaseDialect::Postgres) => format!("old.{name} IS NULL"),
                    (true, _) => format!("old.{name} IS {cell}"),
                });
                key.push(format!("{name} = {cell}"));
            } else {
                others.push(format!("{name} = {cell}"));
            }
            cells.push(cell);
        }
        let is_row = is_row.join(" AND ");
        let rows = match self.dialect {
            DatabaseDialect::Postgres => format!(
                "OVERRIDING SYSTEM VALUE SELECT {}{}",
                cells.join(", "),
                source("FROM")
            ),
            _ => format!("VALUES ({})", cells.join(", ")),
        };
        let insert = || format!("INSERT INTO {table} ({}) {rows}", self.names(columns));
        match action {
            Action::Insert => insert(),
            Action::Upsert | Action::Replace => insert() + &self.on_conflict(columns),
            Action::Update | Action::Patch => {
                // An update without values still finds and locks its row.
                let set = if others.is_empty() { key } else { others }.join(", ");
                format!(
                    "UPDATE {table} AS old SET {set}{} WHERE {is_row}",
                    source("FROM")
                )
            }
            Action::Move => {
                let (set, from) = (others.join(", "), source("FROM"));
                let taken = format!(
                    "SELECT 1 FROM {table} AS other WHERE {}",
                    others.join(" AND ")
                );
                format!(
                    "UPDATE {table} AS old SET {set}{from} WHERE {is_row} AND NOT EXISTS ({taken})"
                )
            }
            // Unlike TRUNCATE, this needs no further right, and blocks no reader.
            Action::Truncate => format!("DELETE FROM {table}"),
            Action::Delete => format!(
                "DELETE FROM {table} AS old{} WHERE {is_row}",
                source("USING")
            ),
        }
    }

    fn on_conflict(&self, columns: &[usize]) -> String {
        let others = columns.iter().filter(|at| !self.key.contains(at));
        let names = others.map(|at| self.dialect.quote(&self.columns[*at].name));
        let key = self.names(&self.key);
        match &*list(names.map(|name| format!("{name} = excluded.{name}")), ", ") {
            "" => format!(" ON CONFLICT ({key}) DO NOTHING"),
            set => format!(" ON CONFLICT ({key}) DO UPDATE SET {set}"),
        }
    }

    fn parameter(&self, index: usize, column: &RowColumn) -> String {
        let cast = self.find(column).map_or("text", |found| &found.cast);
        match self.dialect {
            DatabaseDialect::Postgres => format!("new.c{index}::{cast}"),
            _ => format!("?{}", index + 1),
        }
    }
}

fn unnest(columns: usize) -> String {
    let arrays: Vec<String> = (1..=columns).map(|at| format!("${at}::text[]")).collect();
    let names: Vec<String> = (0..columns).map(|at| format!("c{at}")).collect();
    format!(
        "unnest({}) AS new ({})",
        arrays.join(", "),
        names.join(", ")
    )
}
