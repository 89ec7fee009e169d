//! The rows that a repair changes, with all their columns, and the statements that give them back.
//!
//! Invariant: a row is read under its lock, in the transaction that changes it. An undo changes only a row that is as the repair has left it.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use mainstem_plugin::{SavedRows, UndoCounts};
use serde::{Deserialize, Serialize};

use super::cell::{DatabaseValue, Double};
use super::commit::is_about_row;
use super::dialect::DatabaseDialect;
use super::scan::{exactly, literal, size, text_literal, texts};
use super::table::{Column, Table};
use super::{Driver, end};
use crate::SinkError;
use crate::limits::{QUERY_KEYS_MAX, SAVED_BYTES_MAX};

/// The foreign keys that change other rows when a row of the table `$1` is deleted: their schema, table and name, and each pair of columns.
const POSTGRES_CASCADES: &str = "SELECT nspname, relname, conname, child.attname, parent.attname
    FROM pg_constraint JOIN pg_class ON pg_class.oid = conrelid JOIN pg_namespace ON pg_namespace.oid = relnamespace,
        unnest(conkey, confkey) AS pairs (own, other), pg_attribute child, pg_attribute parent
    WHERE contype = 'f' AND confrelid = to_regclass($1) AND confdeltype IN ('c', 'n', 'd')
        AND child.attrelid = conrelid AND child.attnum = own AND parent.attrelid = confrelid AND parent.attnum = other";
const SQLITE_CASCADES: &str = "SELECT 'main', child.name, link.id, link.\"from\",
        coalesce(link.\"to\", (SELECT name FROM pragma_table_info($1) WHERE pk = link.seq + 1))
    FROM sqlite_master child, pragma_foreign_key_list(child.name) link
    WHERE child.type = 'table' AND lower(link.\"table\") = lower($1) AND link.on_delete NOT IN ('NO ACTION', 'RESTRICT')";
/// MariaDB shows the rule only to a user with a right to the whole database, so a rule that can't be seen counts too.
const MYSQL_CASCADES: &str = "SELECT used.table_schema, used.table_name, used.constraint_name, used.column_name, used.referenced_column_name
    FROM information_schema.key_column_usage used LEFT JOIN information_schema.referential_constraints rules
        ON rules.constraint_schema = used.constraint_schema AND rules.constraint_name = used.constraint_name AND rules.table_name = used.table_name
    WHERE coalesce(rules.delete_rule, '') NOT IN ('NO ACTION', 'RESTRICT')
        AND concat(used.referenced_table_schema, '.', used.referenced_table_name) IN ($1, concat(database(), '.', $1))";

/// A stored value, as JSON keeps it without loss.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
enum Value {
    Null,
    Int(i64),
    Text(String),
    Double { double: String },
    Bytes { base64: String },
}

/// A row, by the names of its columns.
type Image = BTreeMap<String, Value>;
/// Rows by their keys.
pub(super) struct Images(BTreeMap<Vec<Value>, Image>);

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SavedRow {
    table: String,
    key: Vec<String>,
    before: Option<Image>,
    after: Option<Image>,
}

/// Reads rows of one table by their keys.
pub(super) struct Rows {
    table: Table,
    key: Vec<String>,
    /// All but the generated ones.
    columns: Vec<Column>,
    /// Tables that a delete changes too, each with its columns and ours.
    cascades: Vec<(String, Vec<String>, Vec<String>)>,
}

impl Rows {
    pub(super) async fn open(
        driver: &mut dyn Driver,
        name: &str,
        key: &[String],
    ) -> Result<Self, SinkError> {
        let dialect = driver.dialect();
        let table = Table::new(dialect, name, Vec::new(), Vec::new())?;
        let mut columns = driver.columns(&table).await?;
        if columns.is_empty() {
            return Err(SinkError::NoTable { table: table.name });
        }
        let named = text_literal(
            dialect,
            if dialect == DatabaseDialect::Postgres {
                &table.quoted
            } else {
                name
            },
        );
        let cascades = match dialect {
            DatabaseDialect::Postgres => POSTGRES_CASCADES,
            DatabaseDialect::Mysql => MYSQL_CASCADES,
            DatabaseDialect::Sqlite => SQLITE_CASCADES,
        };
        columns.retain(|it| !it.is_generated);
        let mut links = BTreeMap::<_, (Vec<_>, Vec<_>)>::new();
        for [schema, child, link, own, other] in
            texts(driver, &cascades.replace("$1", &named)).await?
        {
            let child = format!("{}.{}", dialect.quote(&schema), dialect.quote(&child));
            let (theirs, ours) = links.entry((child, link)).or_default();
            theirs.push(dialect.quote(&own));
            ours.push(dialect.quote(&other));
        }
        Ok(Self {
            table,
            key: key.to_vec(),
            columns,
            cascades: links
                .into_iter()
                .map(|((child, _), (theirs, ours))| (child, theirs, ours))
                .collect(),
        })
    }

    /// Locks and reads the rows that meet one of these conditions. A key that its column refuses has no row.
    pub(super) async fn read(
        &self,
        driver: &mut dyn Driver,
        conditions: &[String],
    ) -> Result<Images, SinkError> {
        let (dialect, table) = (self.table.dialect, || self.table.name.clone());
        let results = self
            .columns
            .iter()
            .map(|it| dialect.quote(&it.name) + exactly(dialect, it));
        let select = format!(
            "SELECT {} FROM {}",
            Vec::from_iter(results).join(", "),
            self.table.quoted
        );
        let lock = if dialect == DatabaseDialect::Sqlite {
            ""
        } else {
            "FOR UPDATE"
        };
        let (mut images, mut bytes) = (BTreeMap::new(), 0);
        let mut parts = Vec::from_iter(conditions.chunks(QUERY_KEYS_MAX));
        while let Some(part) = parts.pop() {
            let sql = format!("{select} WHERE {} {lock}", part.join(" OR "));
            let rows = match driver.select(&sql, &self.columns).await {
                Err(error) if is_about_row(&error) => {
                    parts.extend(part.chunks(1).filter(|_| part.len() > 1));
                    continue;
                }
                rows => rows?,
            };
            bytes += rows.iter().flatten().map(size).sum::<usize>();
            let found: BTreeMap<_, _> = rows
                .iter()
                .map(|row| {
                    let names = self.columns.iter().map(|it| it.name.clone());
                    let image = Image::from_iter(names.zip(row.iter().map(Value::of)));
                    (self.key_of(&image), image)
                })
                .collect();
            if found.len() < rows.len() {
                return Err(SinkError::RepeatedKey { table: table() });
            } else if bytes > SAVED_BYTES_MAX {
                return Err(SinkError::TooMuchToSave { table: table() });
            }
            images.extend(found);
        }
        Ok(Images(images))
    }

    /// Fails if deleting the rows that meet one of these conditions would change other rows.
    pub(super) async fn check_deletes(
        &self,
        driver: &mut dyn Driver,
        conditions: &[String],
    ) -> Result<(), SinkError> {
        for (child, theirs, ours) in &self.cascades {
            for part in conditions.chunks(QUERY_KEYS_MAX) {
                let [theirs, ours] = [theirs, ours].map(|it| it.join(", "));
                let (table, part) = (&self.table.quoted, part.join(" OR "));
                let sql = format!(
                    "SELECT 1 FROM {child} WHERE ({theirs}) IN (SELECT {ours} FROM {table} WHERE {part}) LIMIT 1"
                );
                if !driver.select(&sql, &[]).await?.is_empty() {
                    let (table, child) = (self.table.name.clone(), child.clone());
                    return Err(SinkError::Cascade { table, child });
                }
            }
        }
        Ok(())
    }

    /// The rows that differ.
    pub(super) fn changes(&self, Images(before): Images, Images(mut after): Images) -> SavedRows {
        let mut pairs = Vec::from_iter(
            before
                .into_iter()
                .map(|(key, row)| (Some(row), after.remove(&key))),
        );
        pairs.extend(after.into_values().map(|row| (None, Some(row))));
        let changed = pairs.into_iter().filter(|(before, after)| before != after);
        let saved = changed.map(|(before, after)| SavedRow {
            table: self.table.name.clone(),
            key: self.key.clone(),
            before,
            after,
        });
        saved
            .map(|it| serde_json::to_vec(&it).expect("its maps have texts as keys"))
            .collect()
    }

    fn key_of(&self, image: &Image) -> Vec<Value> {
        let values = self.key.iter().map(|name| image.get(name).cloned());
        values.map(|it| it.unwrap_or(Value::Null)).collect()
    }

    /// Columns and their values, as a statement has them.
    fn literals<'a>(
        &self,
        values: impl Iterator<Item = (&'a String, &'a Value)>,
    ) -> Result<Vec<(String, String)>, SinkError> {
        let dialect = self.table.dialect;
        let pairs = values.map(|(name, value)| {
            let column = self.columns.iter().find(|it| it.name == *name);
            let column = column.ok_or_else(|| SinkError::Altered {
                table: self.table.name.clone(),
            })?;
            let cell = value.cell().ok_or(SinkError::UnreadableSavedRow)?;
            Ok((dialect.quote(name), literal(dialect, column, &cell)))
        });
        pairs.collect()
    }

    fn condition(&self, image: &Image) -> Result<String, SinkError> {
        let key = self.literals(self.key.iter().zip(&self.key_of(image)))?;
        Ok(condition(&key))
    }

    /// The statement that undoes a change. Deletes sort first, because another row may need their unique values.
    fn undoing(&self, row: &SavedRow) -> Result<(u8, String), SinkError> {
        let table = &self.table.quoted;
        Ok(match (&row.before, &row.after) {
            (None, Some(after)) => (
                0,
                format!("DELETE FROM {table} WHERE {}", self.condition(after)?),
            ),
            (Some(before), Some(after)) => {
                let changed = before
                    .iter()
                    .filter(|(name, value)| after.get(*name) != Some(value));
                let set = pairs(&self.literals(changed)?, ", ");
                (
                    1,
                    format!("UPDATE {table} SET {set} WHERE {}", self.condition(after)?),
                )
            }
            (Some(before), None) => {
                let (names, values): (Vec<_>, Vec<_>) =
                    self.literals(before.iter())?.into_iter().unzip();
                let (names, values) = (names.join(", "), values.join(", "));
                let identities = match self.table.dialect {
                    DatabaseDialect::Postgres => "OVERRIDING SYSTEM VALUE",
                    _ => "",
                };
                (
                    2,
                    format!("INSERT INTO {table} ({names}) {identities} VALUES ({values})"),
                )
            }
            (None, None) => return Err(SinkError::UnreadableSavedRow),
        })
    }
}

/// The condition for a key, from its quoted columns and their literals.
pub(super) fn condition(key: &[(String, String)]) -> String {
    let tests = key.iter().map(|(name, value)| match value.as_str() {
        "NULL" => format!("{name} IS NULL"),
        _ => format!("{name} = {value}"),
    });
    format!("({})", Vec::from_iter(tests).join(" AND "))
}

fn pairs(all: &[(String, String)], separator: &str) -> String {
    Vec::from_iter(all.iter().map(|(name, value)| format!("{name} = {value}"))).join(separator)
}

/// Undoes the changes in one transaction.
pub(super) async fn restore(
    driver: &mut dyn Driver,
    saved: SavedRows,
) -> Result<UndoCounts, SinkError> {
    let mut by_table = BTreeMap::<_, Vec<SavedRow>>::new();
    for row in saved {
        let row =
            serde_json::from_slice::<SavedRow>(&row).or(Err(SinkError::UnreadableSavedRow))?;
        by_table
            .entry((row.table.clone(), row.key.clone()))
            .or_default()
            .push(row);
    }
    driver.begin().await?;
    let work = async {
        let (mut statements, mut kept) = (Vec::new(), 0);
        for ((table, key), saved) in &by_table {
            let rows = Rows::open(driver, table, key).await?;
            kept += plan(driver, &rows, saved, &mut statements).await?;
        }
        statements.sort_by_key(|it| it.0);
        let (all, refused) = (statements.len() as u64, run_all(driver, statements).await?);
        Ok(UndoCounts {
            restored: all - refused,
            kept: kept + refused,
        })
    };
    let undone = work.await;
    end(driver, undone).await
}

/// Adds the statements for one table. Returns the number of rows that must stay.
async fn plan(
    driver: &mut dyn Driver,
    rows: &Rows,
    saved: &[SavedRow],
    statements: &mut Vec<(u8, String)>,
) -> Result<u64, SinkError> {
    let images = saved
        .iter()
        .map(|it| it.after.as_ref().or(it.before.as_ref()));
    let images = images
        .collect::<Option<Vec<_>>>()
        .ok_or(SinkError::UnreadableSavedRow)?;
    let conditions = images
        .iter()
        .map(|it| rows.condition(it))
        .collect::<Result<Vec<_>, _>>()?;
    let (Images(found), mut kept) = (rows.read(driver, &conditions).await?, 0);
    for ((row, image), condition) in saved.iter().zip(images).zip(conditions) {
        let now = found.get(&rows.key_of(image));
        // A column that was added since doesn't matter, unless its value would go with the row.
        let is_like = |image: &Option<Image>| match (now, image) {
            (Some(now), Some(image)) => now.iter().all(|(name, value)| {
                image
                    .get(name)
                    .map_or(row.before.is_some() || *value == Value::Null, |it| {
                        it == value
                    })
            }),
            (now, image) => now.is_none() && image.is_none(),
        };
        if !is_like(&row.after) {
            kept += u64::from(!is_like(&row.before));
            continue;
        }
        let deleted = Vec::from_iter(row.before.is_none().then_some(condition));
        match rows.check_deletes(driver, &deleted).await {
            Err(SinkError::Cascade { .. }) => kept += 1,
            checked => statements.push(checked.and_then(|()| rows.undoing(row))?),
        }
    }
    Ok(kept)
}

/// Returns how many the database refuses. One row may need another, so those are tried again while any succeeds.
async fn run_all(
    driver: &mut dyn Driver,
    mut statements: Vec<(u8, String)>,
) -> Result<u64, SinkError> {
    if driver.dialect() == DatabaseDialect::Postgres {
        driver.script("SET CONSTRAINTS ALL IMMEDIATE").await?;
    }
    driver.script("SAVEPOINT part").await?;
    loop {
        let tried = statements.len();
        for statement in std::mem::take(&mut statements) {
            let script = format!("{}; RELEASE SAVEPOINT part; SAVEPOINT part", statement.1);
            match driver.script(&script).await {
                Err(error) if is_about_row(&error) => {
                    driver.script("ROLLBACK TO part").await?;
                    statements.push(statement);
                }
                done => done?,
            }
        }
        if statements.len() == tried {
            return Ok(tried as u64);
        }
    }
}

impl Value {
    fn of(cell: &DatabaseValue<'_>) -> Self {
        match cell {
            DatabaseValue::Null => Self::Null,
            DatabaseValue::Int(value) => Self::Int(*value),
            DatabaseValue::Double(_) => Self::Double {
                double: cell.to_string(),
            },
            DatabaseValue::Bytes(bytes) => Self::Bytes {
                base64: BASE64_STANDARD.encode(bytes),
            },
            _ => Self::Text(cell.to_string()),
        }
    }

    fn cell(&self) -> Option<DatabaseValue<'_>> {
        Some(match self {
            Self::Null => DatabaseValue::Null,
            Self::Int(value) => DatabaseValue::Int(*value),
            Self::Text(text) => DatabaseValue::from(&**text),
            Self::Double { double } => DatabaseValue::Double(Double(double.parse().ok()?)),
            Self::Bytes { base64 } => {
                DatabaseValue::Bytes(BASE64_STANDARD.decode(base64).ok()?.into())
            }
        })
    }
}
