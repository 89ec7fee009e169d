//! The definition of one table. The table may have more columns than the rows, and other types.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::action::Action;
use super::dialect::DatabaseDialect;
use crate::limits::{COLUMNS_MAX, MYSQL_KEY_BYTES, MYSQL_NAME_CHARS, POSTGRES_NAME_BYTES};
use crate::{RowLayout, SinkError};

/// The end of MySQL's `CREATE TABLE`. In these collations, only equal texts are equal. MariaDB reads only the first comment, and MySQL only the second.
pub(super) const TABLE_OPTIONS: &str = "ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 /*M! COLLATE=utf8mb4_nopad_bin */ /*!80017 COLLATE=utf8mb4_0900_bin */";

/// A column that the table has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Column {
    pub(super) name: String,
    /// In full, such as `numeric(10,2)`. For a domain, that of its base type.
    pub(super) data_type: String,
    /// The type without its limits, such as `numeric`. A cast to it never cuts off a value.
    pub(super) cast: String,
    /// True if it's NOT NULL without a DEFAULT.
    pub(super) is_required: bool,
    /// True if the database computes it, and refuses any value for it.
    pub(super) is_generated: bool,
    /// Its collation, if different texts can be equal in it.
    pub(super) loose_collation: Option<String>,
}

/// A column that rows have.
#[derive(Clone, Debug)]
pub struct RowColumn {
    pub name: String,
    /// The type that it gets if the table lacks it. `None` if all its cells are null; then it isn't added.
    pub data_type: Option<String>,
}

/// A table, as the user calls it, and the columns of the rows that it gets. Rows with other columns need another `Table` of the same name.
#[derive(Clone, Debug)]
pub struct Table {
    pub(super) dialect: DatabaseDialect,
    pub(crate) name: String,
    /// The name in a statement.
    pub(super) quoted: String,
    pub(super) columns: Vec<RowColumn>,
    /// Indexes of the key's columns.
    pub(super) key: Vec<usize>,
    /// The columns that the database has. Empty if the table doesn't exist.
    pub(super) found: Arc<[Column]>,
    /// True if this value has created the table.
    pub(super) is_created: bool,
    /// The comment that it gets if it is created.
    pub(super) comment: Option<String>,
    /// If set, only a column that still has one of these names and types is widened.
    pub(super) narrower: Option<Vec<(String, String)>>,
}

impl Table {
    pub fn new(
        dialect: DatabaseDialect,
        name: &str,
        columns: Vec<RowColumn>,
        key: Vec<usize>,
    ) -> Result<Self, SinkError> {
        assert!(
            key.iter().all(|at| *at < columns.len()),
            "the key is among the columns"
        );
        let parts: Vec<&str> = match dialect {
            DatabaseDialect::Postgres | DatabaseDialect::Mysql => name.split('.').collect(),
            DatabaseDialect::Sqlite => vec![name],
        };
        if dialect == DatabaseDialect::Mysql && parts.len() > 2 {
            let why = "a dot separates database and table, so it may have only one; name the table, or rename the topic";
            let name = name.to_owned();
            return Err(SinkError::Name { name, why });
        }
        let mut names = columns.iter().map(|column| column.name.as_str());
        for name in names.clone().chain(parts.clone()) {
            check_name(dialect, name)?;
        }
        let mut seen = BTreeSet::new();
        if let Some(name) = names.find(|name| !seen.insert(dialect.fold(name))) {
            let (name, why) = (name.to_owned(), "two columns have it");
            return Err(SinkError::Name { name, why });
        }
        Ok(Self {
            dialect,
            name: name.to_owned(),
            quoted: list(parts.into_iter().map(|part| dialect.quote(part)), "."),
            columns,
            key,
            found: Arc::default(),
            is_created: false,
            comment: None,
            narrower: None,
        })
    }

    /// Its name, if this value has created it.
    pub fn created(&self) -> Option<&str> {
        self.is_created.then_some(&self.name)
    }

    pub(crate) fn of_layout(
        dialect: DatabaseDialect,
        name: &str,
        layout: &RowLayout,
    ) -> Result<Self, SinkError> {
        let columns = layout.schema.fields().iter().map(|field| {
            let name = field.name().clone();
            match dialect.field_type(field) {
                None => Err(SinkError::Type {
                    column: name,
                    data_type: field.data_type().to_string(),
                }),
                data_type => Ok(RowColumn { name, data_type }),
            }
        });
        let columns = columns.collect::<Result<_, _>>()?;
        Self::new(dialect, name, columns, layout.primary_key.clone())
    }

    /// One of the sink's own tables, by the names and types of columns.
    pub(super) fn own(
        dialect: DatabaseDialect,
        name: &str,
        key: &[(&str, &str)],
        values: &[(&str, &str)],
    ) -> Self {
        let found = key.iter().chain(values).map(|&(name, cast)| Column {
            name: name.to_owned(),
            data_type: cast.to_owned(),
            cast: cast.to_owned(),
            is_required: false,
            is_generated: false,
            loose_collation: None,
        });
        let columns = found.clone().map(|Column { name, .. }| RowColumn {
            name,
            data_type: None,
        });
        Self {
            dialect,
            name: name.to_owned(),
            quoted: dialect.quote(name),
            columns: columns.collect(),
            key: (0..key.len()).collect(),
            found: found.collect(),
            is_created: false,
            comment: None,
            narrower: None,
        }
    }

    /// True if the database rounds a time in this column to microseconds. `as_text` is for a time that isn't parsed, which SQLite keeps.
    pub fn rounds_times(&self, column: usize, as_text: bool) -> bool {
        let found = self.found_type(column).to_lowercase();
        let is_temporal = ["time", "date", "interval"]
            .iter()
            .any(|start| found.starts_with(start));
        is_temporal && !(as_text && self.dialect == DatabaseDialect::Sqlite)
    }

    /// A warning if keys that differ as text can be equal in the table.
    pub fn key_warning(&self) -> Option<String> {
        let key = self.key.iter().map(|at| &self.columns[*at]);
        let texts =
            key.filter(|column| matches!(column.data_type.as_deref(), Some("TEXT" | "LONGTEXT")));
        let exact = match self.dialect {
            DatabaseDialect::Postgres | DatabaseDialect::Sqlite => "plain TEXT column",
            DatabaseDialect::Mysql => {
                "VARCHAR with the collation utf8mb4_0900_bin, or utf8mb4_nopad_bin in MariaDB"
            }
        };
        texts.filter_map(|column| self.find(column)).find_map(|found| {
            let (table, column) = (&self.name, &found.name);
            let (what, name, example) = match &found.loose_collation {
                Some(collation) => ("collation", collation, "case, accents or spaces"),
                None => ("type", &found.data_type, self.dialect.ignores(&found.data_type)?),
            };
            Some(format!(
                "key column {column:?} of table {table} has the {what} {name}, so keys that differ only in {example} may share a row; to keep them apart, make it a {exact}"
            ))
        })
    }

    pub fn key(&self) -> &[usize] {
        &self.key
    }

    /// How a row of a [`RowLayout`] is written.
    pub(crate) fn write_action(&self) -> Action {
        match self.key.is_empty() {
            true => Action::Insert,
            false => Action::Replace,
        }
    }

    pub(super) fn create(&self) -> String {
        let columns = self.columns.iter();
        let mut lines: Vec<String> = columns.filter_map(|it| self.definition(it)).collect();
        if !self.key.is_empty() {
            lines.push(format!("PRIMARY KEY ({})", self.names(&self.key)));
        }
        let create = format!("CREATE TABLE {} ({})", self.quoted, lines.join(", "));
        match self.dialect {
            DatabaseDialect::Postgres | DatabaseDialect::Sqlite => create,
            DatabaseDialect::Mysql => format!("{create} {TABLE_OPTIONS}"),
        }
    }

    pub(super) fn definition(&self, column: &RowColumn) -> Option<String> {
        let name = self.dialect.quote(&column.name);
        Some(format!("{name} {}", self.declared_type(column)?))
    }

    /// The type that a new table gives the column.
    pub(super) fn declared_type(&self, column: &RowColumn) -> Option<String> {
        let is_key = self
            .key
            .iter()
            .any(|at| self.columns[*at].name == column.name);
        // MySQL indexes only columns with a length, and counts four bytes for a character.
        let share = MYSQL_KEY_BYTES / self.key.len().max(1);
        Some(match column.data_type.as_deref()? {
            "LONGTEXT" if is_key => format!("VARCHAR({})", share / 4),
            "LONGBLOB" if is_key => format!("VARBINARY({share})"),
            data_type => data_type.to_owned(),
        })
    }

    /// Writes NULL to those columns of earlier rows that the table has, and the rows lack.
    pub(crate) fn clear_dropped(&mut self, earlier: &RowLayout) {
        for field in earlier.schema.fields() {
            let column = RowColumn {
                name: field.name().clone(),
                data_type: None,
            };
            let found = self.find(&column);
            if found.is_some() && self.columns.iter().all(|it| self.find(it) != found) {
                self.columns.push(column);
            }
        }
    }

    pub(crate) fn width(&self) -> usize {
        self.columns.len()
    }

    pub(super) fn can_widen(&self) -> bool {
        self.has_key() && self.found.len() + self.missing().count() <= COLUMNS_MAX
    }

    /// The statements that add the missing columns.
    pub(super) fn widen(&self) -> String {
        let add = |column| format!("ALTER TABLE {} ADD COLUMN {column}", self.quoted);
        let columns = self.missing().filter_map(|it| self.definition(it));
        list(columns.map(add), "; ")
    }

    /// Checks that a table that exists has all columns of the rows.
    pub(crate) fn check_columns(&self) -> Result<(), SinkError> {
        match self.missing().next() {
            Some(_) if self.found.is_empty() => Ok(()),
            Some(_) if !self.can_widen() => Err(self.other_columns()),
            Some(column) => Err(SinkError::NoColumn {
                table: self.name.clone(),
                column: column.name.clone(),
            }),
            None => Ok(()),
        }
    }

    /// True if the column has the very type that the field has in SQL.
    fn has_own_type(&self, field: &arrow_schema::Field, found: &Column) -> bool {
        let own = self.dialect.own_type(field);
        own.is_some_and(|it| found.data_type.to_uppercase().starts_with(&it))
    }

    /// The error for the first column that may refuse every row of the layout.
    pub(crate) fn misfit(&self, layout: &RowLayout) -> Option<SinkError> {
        let mut columns = self.columns.iter().zip(layout.schema.fields());
        columns.find_map(|(column, field)| {
            let found = self
                .find(column)
                .filter(|it| !self.has_own_type(field, it))?;
            (!self.dialect.reads(field.data_type(), &found.data_type)).then(|| {
                SinkError::NoRefill {
                    table: self.name.clone(),
                    column: column.name.clone(),
                    found: found.data_type.clone(),
                    wanted: column.data_type.clone().unwrap_or_default(),
                }
            })
        })
    }

    /// Checks that the table, once it is widened, keeps every possible row of the layout.
    pub(super) fn check_layout(&self, layout: &RowLayout) -> Result<(), SinkError> {
        if !self.has_key() || self.stored_columns().is_empty() {
            return Err(self.other_columns());
        }
        let table = self.name.clone();
        let is_ours = |found| {
            self.columns
                .iter()
                .any(|ours| self.find(ours) == Some(found))
        };
        if let Some(found) = self
            .found
            .iter()
            .find(|found| found.is_required && !is_ours(*found))
        {
            let column = found.name.clone();
            return Err(SinkError::Required { table, column });
        }
        for (column, field) in self.columns.iter().zip(layout.schema.fields()) {
            if let Some(found) = self.find(column).filter(|it| !self.has_own_type(field, it))
                && self.dialect.loses(field.data_type(), &found.data_type)
            {
                return Err(SinkError::Narrow {
                    table,
                    column: column.name.clone(),
                    found: found.data_type.clone(),
                    wanted: column.data_type.clone().unwrap_or_default(),
                });
            }
        }
        Ok(())
    }

    /// Indexes of the rows' columns that the table has, and doesn't compute itself.
    pub(super) fn stored_columns(&self) -> Vec<usize> {
        let is_stored = |at: &usize| {
            let found = self.find(&self.columns[*at]);
            found.is_some_and(|it| !it.is_generated || self.key.contains(at))
        };
        (0..self.columns.len()).filter(is_stored).collect()
    }

    /// The type that the database has for a parameter of [`Self::change`].
    pub(super) fn found_type(&self, at: usize) -> &str {
        let found = self.find(&self.columns[at % self.columns.len()]);
        found.map_or("text", |found| &found.data_type)
    }

    pub(super) fn names(&self, columns: &[usize]) -> String {
        list(
            columns
                .iter()
                .map(|at| self.dialect.quote(&self.columns[*at].name)),
            ", ",
        )
    }

    pub(super) fn find(&self, column: &RowColumn) -> Option<&Column> {
        self.found.iter().find(|found| match self.dialect {
            DatabaseDialect::Postgres => found.name == column.name,
            DatabaseDialect::Mysql if !column.name.is_ascii() => {
                self.dialect.fold(&found.name) == self.dialect.fold(&column.name)
            }
            DatabaseDialect::Sqlite | DatabaseDialect::Mysql => {
                found.name.eq_ignore_ascii_case(&column.name)
            }
        })
    }

    pub(super) fn missing(&self) -> impl Iterator<Item = &RowColumn> {
        let columns = self.columns.iter();
        columns.filter(|column| column.data_type.is_some() && self.find(column).is_none())
    }

    fn has_key(&self) -> bool {
        self.key
            .iter()
            .all(|at| self.find(&self.columns[*at]).is_some())
    }

    fn other_columns(&self) -> SinkError {
        SinkError::OtherColumns {
            table: self.name.clone(),
            found: list(self.found.iter().map(|column| column.name.clone()), ", "),
            wanted: list(self.columns.iter().map(|column| column.name.clone()), ", "),
        }
    }
}

fn check_name(dialect: DatabaseDialect, name: &str) -> Result<(), SinkError> {
    let name = name.to_owned();
    if name.is_empty() || name.contains('\0') {
        let why = "it is empty or has a NUL character";
        return Err(SinkError::Name { name, why });
    }
    if dialect == DatabaseDialect::Postgres && name.len() > POSTGRES_NAME_BYTES {
        let bytes_max = POSTGRES_NAME_BYTES;
        return Err(SinkError::LongName { name, bytes_max });
    }
    let is_odd = name.ends_with(char::is_whitespace) || name.chars().any(|it| it.len_utf8() > 3);
    if dialect == DatabaseDialect::Mysql && (is_odd || name.chars().count() > MYSQL_NAME_CHARS) {
        let why = "MySQL allows 64 characters, none beyond U+FFFF, and no space at the end";
        return Err(SinkError::Name { name, why });
    }
    Ok(())
}

pub(super) fn list(items: impl Iterator<Item = String>, separator: &str) -> String {
    items.collect::<Vec<_>>().join(separator)
}
