//! The catalog of a new PostgreSQL: the columns of all its relations, and the rows that are the same in every database.
//!
//! `export.py` writes `builtin.tsv`, and describes its format.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock, OnceLock};

use datafusion::arrow::array::{
    ArrayRef, ListBuilder, RecordBatch, StringArray, StringBuilder, new_null_array,
};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Field, IntervalUnit, Schema, TimeUnit};
use datafusion::arrow::error::ArrowError;
use datafusion::catalog::{TableFunctionImpl, TableProvider};
use datafusion::common::Result;
use datafusion::datasource::MemTable;
use datafusion::logical_expr::Expr;
use pgwire::api::Type;

use crate::values::element_of;
use crate::values::read::{Value, elements};

/// It is a function in PostgreSQL, but stored like a table.
pub(super) const KEYWORDS: &str = "pg_get_keywords";

#[derive(Debug)]
pub(super) struct Builtin {
    pub(super) name: &'static str,
    pub(super) id: i32,
    /// As in `pg_class`.
    pub(super) kind: &'static str,
    pub(super) columns: Vec<Column>,
    /// A line for each row.
    text: &'static str,
    parsed: OnceLock<RecordBatch>,
}

#[derive(Debug)]
pub(super) struct Column {
    pub(super) name: &'static str,
    pub(super) declared: Type,
    /// PostgreSQL 15 lacks it, so it exists only for a query that names it.
    pub(super) is_extra: bool,
}

static TABLES: LazyLock<BTreeMap<&str, Builtin>> = LazyLock::new(|| {
    let sections = include_str!("builtin.tsv").split("\n\n");
    let all = sections.map(|it| Builtin::new(it).expect("a test reads every section"));
    all.map(|it| (it.name, it)).collect()
});

impl Builtin {
    fn new(section: &'static str) -> Option<Self> {
        let mut parts = section.splitn(3, '\n');
        let mut title = parts.next()?.split('\t');
        let columns = parts.next()?.split('\t').map(|column| {
            let (name, id) = column.split_once(' ')?;
            Some(Column {
                name: name.trim_start_matches('+'),
                declared: Type::from_oid(id.parse().ok()?)?,
                is_extra: name.starts_with('+'),
            })
        });
        Some(Self {
            name: title.next()?,
            id: title.next()?.parse().ok()?,
            kind: title.next()?,
            columns: columns.collect::<Option<_>>()?,
            text: parts.next().unwrap_or_default(),
            parsed: OnceLock::new(),
        })
    }

    /// The tables and views.
    pub(super) fn all() -> impl Iterator<Item = &'static Self> {
        TABLES.values().filter(|it| it.name != KEYWORDS)
    }

    pub(super) fn named(name: &str) -> Option<&'static Self> {
        TABLES.get(name).filter(|it| it.name != KEYWORDS)
    }

    pub(super) fn with_id(id: i32) -> Option<&'static Self> {
        Self::all().find(|it| it.id == id)
    }

    pub(super) fn exported(name: &str) -> &'static Self {
        TABLES.get(name).expect("it was exported")
    }

    pub(super) fn schema(&self) -> &'static str {
        match self.name.starts_with("pg_") {
            true => "pg_catalog",
            false => "information_schema",
        }
    }

    pub(super) fn has_rows(&self) -> bool {
        !self.text.is_empty()
    }

    /// Some columns of each row, as text. NULL is empty.
    pub(super) fn select<const N: usize>(
        &self,
        names: [&str; N],
    ) -> impl Iterator<Item = [&'static str; N]> {
        let place = |name| self.columns.iter().position(|it| it.name == name);
        let places = names.map(|name| place(name).expect("it was exported"));
        self.cells()
            .map(move |row| places.map(|at| row[at].unwrap_or_default()))
    }

    pub(super) fn rows(&self) -> &RecordBatch {
        self.parsed
            .get_or_init(|| self.parse().expect("a test parses every table"))
    }

    /// Gives rows this relation's columns, with their order and types. A column that the rows lack is NULL.
    pub(super) fn table(
        &self,
        rows: &[RecordBatch],
        mentioned: &BTreeSet<String>,
    ) -> Result<Arc<dyn TableProvider>> {
        let columns = self.columns.iter();
        let columns = columns.filter(|it| !it.is_extra || mentioned.contains(it.name));
        let fields = columns.map(|it| Field::new(it.name, it.arrow_type(), true));
        let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
        let mut batches = Vec::new();
        for batch in rows {
            let is_known = |name: &str| self.columns.iter().any(|it| it.name == name);
            debug_assert!(batch.schema().fields().iter().all(|it| is_known(it.name())));
            let columns =
                schema
                    .fields()
                    .iter()
                    .map(|field| match batch.column_by_name(field.name()) {
                        Some(values) => cast(values, field.data_type()),
                        None => Ok(new_null_array(field.data_type(), batch.num_rows())),
                    });
            let columns = columns.collect::<Result<_, ArrowError>>()?;
            batches.push(RecordBatch::try_new(schema.clone(), columns)?);
        }
        Ok(Arc::new(MemTable::try_new(schema, vec![batches])?))
    }

    fn cells(&self) -> impl Iterator<Item = Vec<Option<&'static str>>> + use<> {
        let mut row = vec![None; self.columns.len()];
        self.text.lines().map(move |line| {
            for (cell, text) in row.iter_mut().zip(line.split('\t')) {
                match text {
                    "" => {}
                    "\\N" => *cell = None,
                    "\\E" => *cell = Some(""),
                    _ => *cell = Some(text),
                }
            }
            row.clone()
        })
    }

    fn parse(&self) -> Result<RecordBatch, ArrowError> {
        let rows = Vec::from_iter(self.cells());
        let mut columns = Vec::new();
        for (at, column) in self.columns.iter().enumerate() {
            let (cells, wanted) = (rows.iter().map(|row| row[at]), column.arrow_type());
            let texts: ArrayRef = match wanted {
                DataType::List(_) => lists(cells),
                _ => Arc::new(StringArray::from_iter(cells)),
            };
            columns.push((column.name, cast(&texts, &wanted)?, true));
        }
        RecordBatch::try_from_iter_with_nullable(columns)
    }
}

impl Column {
    fn arrow_type(&self) -> DataType {
        match self.name {
            // JDBC splits its text at the spaces.
            "proargtypes" => DataType::Utf8,
            _ => arrow_type(&self.declared),
        }
    }
}

impl TableFunctionImpl for &'static Builtin {
    fn call(&self, _: &[Expr]) -> Result<Arc<dyn TableProvider>> {
        self.table(std::slice::from_ref(self.rows()), &BTreeSet::new())
    }
}

/// The declared type of the catalog's columns of this name, if it is an array, a vector or a `regproc`.
pub(super) fn special_type(column: &str) -> Option<&'static Type> {
    static SPECIAL: LazyLock<BTreeMap<&str, &Type>> = LazyLock::new(|| {
        // The columns of views have common names, such as `database`.
        let tables = Builtin::all().filter(|it| it.kind == "r");
        let columns = tables.flat_map(|it| &it.columns);
        let special =
            columns.filter(|it| it.declared == Type::REGPROC || it.arrow_type().is_nested());
        special.map(|it| (it.name, &it.declared)).collect()
    });
    SPECIAL.get(column).copied()
}

/// A type that we lack is text.
pub(super) fn arrow_type(declared: &Type) -> DataType {
    let list = |element| DataType::new_list(element, true);
    let int = |name| Field::new(name, DataType::Int32, true);
    match *declared {
        Type::BOOL => DataType::Boolean,
        Type::BYTEA => DataType::Binary,
        Type::INT2 => DataType::Int16,
        Type::INT4 | Type::OID | Type::XID => DataType::Int32,
        Type::INT8 => DataType::Int64,
        Type::FLOAT4 => DataType::Float32,
        Type::FLOAT8 | Type::NUMERIC => DataType::Float64,
        Type::TIMESTAMPTZ => DataType::Timestamp(TimeUnit::Microsecond, None),
        Type::INTERVAL => DataType::Interval(IntervalUnit::MonthDayNano),
        Type::INT2_VECTOR => list(DataType::Int16),
        Type::OID_VECTOR => list(DataType::Int32),
        // Only `_pg_expandarray` has it: elements `x` with their numbers `n`.
        Type::RECORD_ARRAY => list(DataType::Struct(vec![int("x"), int("n")].into())),
        _ if declared.name().starts_with('_') => {
            list(element_of(declared).map_or(DataType::Utf8, |it| arrow_type(&it)))
        }
        _ => DataType::Utf8,
    }
}

fn lists<'a>(cells: impl Iterator<Item = Option<&'a str>>) -> ArrayRef {
    let mut lists = ListBuilder::new(StringBuilder::new());
    for cell in cells {
        let texts = cell.and_then(elements).map(|all| {
            all.into_iter().map(|element| match element {
                Value::Text(text) => Some(text),
                _ => None,
            })
        });
        lists.append_option(texts);
    }
    Arc::new(lists.finish())
}

fn cast(values: &ArrayRef, wanted: &DataType) -> Result<ArrayRef, ArrowError> {
    let strict = CastOptions {
        safe: false,
        ..CastOptions::default()
    };
    cast_with_options(values, wanted, &strict)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_table_parses() {
        for (name, table) in TABLES.iter() {
            let rows = table.parse().expect(name);
            assert_eq!(rows.num_rows(), table.text.lines().count(), "{name}");
        }
        assert!(TABLES["pg_type"].has_rows() && !TABLES["pg_trigger"].has_rows());
    }
}
