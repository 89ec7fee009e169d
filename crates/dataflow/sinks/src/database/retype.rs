//! Widens the columns of a table when those of its rows have become wider.
//!
//! A SQL sink knows the earlier types of its rows, and widens only a column that still has the type that it gave them. A connector doesn't, so it
//! needs `auto.widen`, and then widens any column.

use arrow_schema::{DataType, Field};

use super::Driver;
use super::cell::DatabaseValue;
use super::dialect::{DatabaseDialect, PostgresType};
use super::long_decimal::LongDecimal;
use super::table::{Column, Table};
use crate::SinkError;
use crate::limits::MYSQL_DIGITS_MAX;

impl Table {
    /// Limits the widening to the columns that were made for these earlier types.
    pub(crate) fn widening_only(mut self, narrower: &[(String, DataType)]) -> Self {
        let types = narrower.iter().filter_map(|(name, it)| {
            let field = Field::new(name, it.clone(), true);
            Some((name.clone(), self.dialect.field_type(&field)?))
        });
        self.narrower = Some(types.collect());
        self
    }

    pub(super) fn alter(&self, column: &Column, wanted: &str, definition: &str) -> String {
        let (table, name) = (&self.quoted, self.dialect.quote(&column.name));
        match self.dialect {
            DatabaseDialect::Postgres => format!("ALTER TABLE {table} ALTER {name} TYPE {wanted}"),
            DatabaseDialect::Mysql => {
                let attributes = attributes(definition, column);
                format!("ALTER TABLE {table} MODIFY {name} {wanted}{attributes}")
            }
            // SQLite can't change a type, but its columns of integers keep fractions and times, too.
            DatabaseDialect::Sqlite => format!(
                "ALTER TABLE {table} ADD mainstem_wider {wanted}; UPDATE {table} SET mainstem_wider = {name}; \
                 ALTER TABLE {table} DROP {name}; ALTER TABLE {table} RENAME mainstem_wider TO {name}"
            ),
        }
    }

    /// The columns that can't hold every value of the rows, each with a type that holds those and its own.
    pub(super) fn narrow_columns(&self) -> Vec<(&Column, String)> {
        let mut narrow = Vec::new();
        for column in &self.columns {
            if let (Some(found), Some(wanted)) = (self.find(column), &column.data_type) {
                let wider = common_type(self.dialect, &found.data_type, wanted);
                let is_own = |(name, earlier): &(String, String)| {
                    *name == column.name && is_same(&found.data_type, earlier)
                };
                narrow.extend(wider.and_then(|wider| match &self.narrower {
                    // The next widening must recognize the type.
                    Some(narrower) => narrower.iter().any(is_own).then(|| (found, wanted.clone())),
                    None => Some((found, wider)),
                }));
            }
        }
        narrow
    }

    pub(super) async fn widen_types(&self, driver: &mut dyn Driver) -> Result<(), SinkError> {
        for (column, wider) in self.narrow_columns() {
            let definition = self.shown_definition(driver).await?;
            driver
                .script(&self.alter(column, &wider, &definition))
                .await?;
        }
        Ok(())
    }

    /// MySQL's `CREATE TABLE` for a table that exists. Empty for the other databases.
    async fn shown_definition(&self, driver: &mut dyn Driver) -> Result<String, SinkError> {
        if self.dialect != DatabaseDialect::Mysql {
            return Ok(String::new());
        }
        let show = format!("SHOW CREATE TABLE {}", self.quoted);
        let rows = driver.select(&show, &[]).await?;
        Ok(match rows.first().and_then(|row| row.get(1)) {
            Some(DatabaseValue::Text(text)) => String::from(&**text),
            _ => String::new(),
        })
    }
}

/// What follows the type of a column, such as ` NOT NULL DEFAULT '0'`. MySQL's `MODIFY` drops whatever it doesn't repeat.
fn attributes<'a>(definition: &'a str, column: &Column) -> &'a str {
    let name = DatabaseDialect::Mysql.quote(&column.name);
    let start = format!("  {name} {}", column.data_type);
    let rest = definition.lines().find_map(|it| it.strip_prefix(&start));
    rest.unwrap_or_default().trim_end_matches(',')
}

pub(super) fn is_same(found: &str, declared: &str) -> bool {
    plain(found) == plain(declared)
}

/// Databases report a type in other words than it was declared with. MariaDB adds a width to integers.
fn plain(name: &str) -> String {
    let name = name.to_lowercase();
    match name.as_str() {
        "integer" | "int(11)" => "int",
        "smallint(6)" => "smallint",
        "bigint(20)" => "bigint",
        "float" => "real",
        "double" => "double precision",
        "longtext" => "text",
        "datetime(6)" | "timestamp without time zone" => "timestamp",
        "timestamp with time zone" => "timestamptz",
        other => return other.replace("decimal", "numeric"),
    }
    .to_owned()
}

/// The digits before and after the point of an exact number.
fn digits(name: &str) -> Option<(i32, i32)> {
    Some(match name {
        "smallint" => (5, 0),
        "int" => (10, 0),
        "bigint" => (19, 0),
        "numeric" => (i32::MAX, i32::MAX),
        _ => {
            let limits = name.strip_prefix("numeric(")?;
            let precision: i32 = limits.split([',', ')']).next()?.parse().ok()?;
            let places = PostgresType::of(name).places?;
            (precision - places, places)
        }
    })
}

/// The type that holds the values of both. `None` if `found` does, or no type is known to.
fn common_type(dialect: DatabaseDialect, found: &str, wanted: &str) -> Option<String> {
    let (old, new) = (plain(found), plain(wanted));
    let is_wider = match (digits(&old), digits(&new)) {
        // SQLite keeps any value in any column, but rounds a long decimal in one for numbers.
        _ if dialect == DatabaseDialect::Sqlite => {
            let (had, has) = (LongDecimal::of(found), LongDecimal::of(wanted));
            let is_number = matches!(&*old, "numeric" | "int") || had.is_some();
            is_number && (new == "text" || (has.is_some() && has != had))
        }
        (Some(old), Some(new)) if old.0 >= new.0 && old.1 >= new.1 => false,
        (Some(old), Some(new)) if old.0 > new.0 || old.1 > new.1 => {
            let places = old.1.max(new.1);
            let precision = match dialect {
                DatabaseDialect::Mysql => MYSQL_DIGITS_MAX.min(old.0.max(new.0) + places),
                _ => old.0.max(new.0) + places,
            };
            return Some(format!("NUMERIC({precision},{places})")).filter(|it| !is_same(found, it));
        }
        (Some(_), Some(_)) => true,
        (Some(_), None) => old != "numeric" && matches!(&*new, "double precision" | "text"),
        _ => {
            (old == "real" && new == "double precision")
                || (old == "date" && new.starts_with("timestamp"))
        }
    };
    is_wider.then(|| wanted.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_common_type_holds_the_values_of_both() {
        use DatabaseDialect::{Mysql, Postgres, Sqlite};
        for (dialect, found, wanted, common) in [
            (Postgres, "integer", "INT", None),
            (Postgres, "integer", "BIGINT", Some("BIGINT")),
            (Postgres, "bigint", "INT", None),
            (Postgres, "numeric", "NUMERIC(38,9)", None),
            (Postgres, "numeric(5,2)", "NUMERIC", Some("NUMERIC")),
            (
                Postgres,
                "numeric(8,2)",
                "NUMERIC(6,4)",
                Some("NUMERIC(10,4)"),
            ),
            (Postgres, "bigint", "NUMERIC(6,2)", Some("NUMERIC(21,2)")),
            (Postgres, "integer", "TEXT", Some("TEXT")),
            (Postgres, "uuid", "TEXT", None),
            (
                Postgres,
                "real",
                "DOUBLE PRECISION",
                Some("DOUBLE PRECISION"),
            ),
            (Postgres, "date", "TIMESTAMPTZ", Some("TIMESTAMPTZ")),
            (Mysql, "int(11)", "INT", None),
            (Mysql, "int(11)", "BIGINT", Some("BIGINT")),
            (
                Mysql,
                "decimal(5,2)",
                "DECIMAL(12,2)",
                Some("DECIMAL(12,2)"),
            ),
            (Mysql, "decimal(65,30)", "DECIMAL(65,0)", None),
            (Mysql, "tinyint(1)", "BOOLEAN", None),
            (Sqlite, "INT", "INTEGER", None),
            (Sqlite, "NUMERIC", "TEXT", Some("TEXT")),
            (Sqlite, "NUMERIC", "DECIMAL(38,2)", Some("DECIMAL(38,2)")),
            (Sqlite, "DECIMAL(20,2)", "DECIMAL(38,4)", None),
            (Sqlite, "TEXT", "DECIMAL(38,2)", None),
        ] {
            let seen = common_type(dialect, found, wanted);
            assert_eq!(seen.as_deref(), common, "{found} and {wanted}");
        }
    }
}
