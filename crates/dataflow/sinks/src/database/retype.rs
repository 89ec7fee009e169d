//! Widens the columns of a table when those of its rows have become wider.
//!
//! Invariant: a column changes only if it has the very type that the sink gives the narrower rows. A type that somebody else has chosen stays.

use arrow_schema::DataType;

use super::Driver;
use super::cell::Cell;
use super::dialect::Dialect;
use super::table::{Column, Table};
use crate::{Layout, SinkError};

impl Table {
    /// The statements for that. `narrower` has the earlier types of columns, and `definition` is from [`Self::shown_definition`].
    pub(super) fn retype(
        &self,
        layout: &Layout,
        narrower: &[(String, DataType)],
        definition: &str,
    ) -> Vec<String> {
        let (dialect, table) = (self.dialect, &self.quoted);
        let columns = self.columns.iter().zip(layout.schema.fields());
        let statements = columns.filter_map(|(column, field)| {
            let (found, wanted) = (&self.find(column)?.data_type, column.data_type.as_ref()?);
            let earlier = narrower.iter().filter(|(name, _)| *name == column.name);
            let mut earlier = earlier.filter_map(|(_, it)| dialect.column_type(it));
            if is_same(found, wanted) || !earlier.any(|it| is_same(found, &it)) {
                return None;
            }
            let name = dialect.quote(&column.name);
            match dialect {
                Dialect::Postgres => Some(format!("ALTER TABLE {table} ALTER {name} TYPE {wanted}")),
                Dialect::Mysql => {
                    let attributes = attributes(definition, self.find(column)?);
                    Some(format!("ALTER TABLE {table} MODIFY {name} {wanted}{attributes}"))
                }
                // SQLite can't change a type, but its columns of integers keep fractions and times, too.
                Dialect::Sqlite => dialect.loses(field.data_type(), found).then(|| format!(
                    "ALTER TABLE {table} ADD mainstem_wider {wanted}; UPDATE {table} SET mainstem_wider = {name}; \
                     ALTER TABLE {table} DROP {name}; ALTER TABLE {table} RENAME mainstem_wider TO {name}"
                )),
            }
        });
        statements.collect()
    }

    /// MySQL's `CREATE TABLE` for a table that exists. Empty for the other databases.
    pub(super) async fn shown_definition(
        &self,
        driver: &mut dyn Driver,
    ) -> Result<String, SinkError> {
        if self.dialect != Dialect::Mysql {
            return Ok(String::new());
        }
        let show = format!("SHOW CREATE TABLE {}", self.quoted);
        let rows = driver.select(&show, &[]).await?;
        Ok(match rows.first().and_then(|row| row.get(1)) {
            Some(Cell::Text(text)) => String::from(&**text),
            _ => String::new(),
        })
    }
}

/// What follows the type of a column, such as ` NOT NULL DEFAULT '0'`. MySQL's `MODIFY` drops whatever it doesn't repeat.
fn attributes<'a>(definition: &'a str, column: &Column) -> &'a str {
    let name = Dialect::Mysql.quote(&column.name);
    let start = format!("  {name} {}", column.data_type);
    let rest = definition.lines().find_map(|it| it.strip_prefix(&start));
    rest.unwrap_or_default().trim_end_matches(',')
}

/// Databases report a type in other words than it was declared with. MariaDB adds a width to integers.
fn is_same(found: &str, declared: &str) -> bool {
    let plain = |name: &str| match name.to_lowercase().as_str() {
        "integer" | "int(11)" => "int".to_owned(),
        "bigint(20)" => "bigint".to_owned(),
        other => other.replace("decimal", "numeric"),
    };
    plain(found) == plain(declared)
}
