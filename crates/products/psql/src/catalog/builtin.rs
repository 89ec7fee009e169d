//! The catalog of a new PostgreSQL: the columns of all its tables, and the rows that are the same in every database.
//!
//! `export.py` writes `builtin.tsv`, and describes its format.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, OnceLock};

use datafusion::arrow::array::{RecordBatch, StringArray};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::error::ArrowError;
use datafusion::catalog::{TableFunctionImpl, TableProvider};
use datafusion::common::Result;
use datafusion::datasource::MemTable;
use datafusion::logical_expr::Expr;

/// It is a function in PostgreSQL, but stored like a table.
pub(super) const KEYWORDS: &str = "pg_get_keywords";

#[derive(Debug)]
pub(super) struct Builtin {
    /// The line with the columns, and a line for each row.
    text: &'static str,
    parsed: OnceLock<RecordBatch>,
}

static TABLES: LazyLock<BTreeMap<&str, Builtin>> = LazyLock::new(|| {
    let sections = include_str!("builtin.tsv").split("\n\n");
    let named = sections.filter_map(|section| section.split_once('\n'));
    let table = |(name, text)| {
        let parsed = OnceLock::new();
        (name, Builtin { text, parsed })
    };
    named.map(table).collect()
});

impl Builtin {
    pub(super) fn named(name: &str) -> Option<&'static Self> {
        TABLES.get(name)
    }

    pub(super) fn has_rows(&self) -> bool {
        self.text.lines().nth(1).is_some()
    }

    pub(super) fn table(&self) -> Result<Arc<dyn TableProvider>> {
        let parse = || parse(self.text).expect("a test parses every table");
        let rows = self.parsed.get_or_init(parse);
        let table = MemTable::try_new(rows.schema(), vec![vec![rows.clone()]])?;
        Ok(Arc::new(table))
    }
}

impl TableFunctionImpl for &'static Builtin {
    fn call(&self, _: &[Expr]) -> Result<Arc<dyn TableProvider>> {
        self.table()
    }
}

fn parse(text: &str) -> Result<RecordBatch, ArrowError> {
    let mut lines = text.lines().map(|line| line.split('\t'));
    let header = lines.next().into_iter().flatten();
    let mut rows = Vec::from_iter(lines);
    let strict = CastOptions {
        safe: false,
        ..CastOptions::default()
    };
    let mut columns = Vec::new();
    for (name, data_type) in header.filter_map(|column| column.split_once(' ')) {
        let cells = rows
            .iter_mut()
            .map(|row| row.next().filter(|it| *it != "\\N"));
        let texts = StringArray::from_iter(cells);
        let column = cast_with_options(&texts, &data_type.parse()?, &strict)?;
        columns.push((name, column, true));
    }
    RecordBatch::try_from_iter_with_nullable(columns)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_table_parses() {
        for (name, table) in TABLES.iter() {
            let rows = parse(table.text).expect(name);
            assert_eq!(rows.num_rows(), table.text.lines().count() - 1, "{name}");
        }
        assert!(TABLES["pg_type"].has_rows() && !TABLES["pg_trigger"].has_rows());
    }
}
