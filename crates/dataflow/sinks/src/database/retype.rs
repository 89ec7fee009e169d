//! Widens the columns of a table when those of its rows have become wider.
//!
//! Invariant: a column changes only if it has the very type that the sink gives the narrower rows. A type that somebody else has chosen stays.

use arrow_schema::DataType;

use super::dialect::Dialect;
use super::table::Table;
use crate::Layout;

impl Table {
    /// The statements for that. `narrower` has the earlier types of columns.
    pub(super) fn retype(&self, layout: &Layout, narrower: &[(String, DataType)]) -> Vec<String> {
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
                Dialect::Mysql => Some(format!("ALTER TABLE {table} MODIFY {name} {wanted}")),
                // SQLite can't change a type, but its columns of integers keep fractions and times, too.
                Dialect::Sqlite => dialect.loses(field.data_type(), found).then(|| format!(
                    "ALTER TABLE {table} ADD mainstem_wider {wanted}; UPDATE {table} SET mainstem_wider = {name}; \
                     ALTER TABLE {table} DROP {name}; ALTER TABLE {table} RENAME mainstem_wider TO {name}"
                )),
            }
        });
        statements.collect()
    }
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
