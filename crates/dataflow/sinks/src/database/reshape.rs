//! Gives an emptied table the key and the column types of a view's new version. Its other indexes, its grants and the views on it stay.
//!
//! PostgreSQL alters the table. SQLite can't, so the table is created again from its own statement, with its indexes and triggers. Both happen in the
//! refill's transaction. MySQL commits each definition, so there a copy of the table is filled, and one `RENAME` swaps them.

use std::collections::{BTreeMap, BTreeSet};

use xxhash_rust::xxh3::xxh3_64;

use super::Driver;
use super::dialect::DatabaseDialect::{Mysql, Postgres, Sqlite};
use super::retype::is_same;
use super::scan::{text_literal, texts};
use super::table::{Column, RowColumn, Table};
use super::writers::split;
use crate::limits::{DEFINITION_MAX_WAIT, MYSQL_KEY_BYTES};
use crate::{SinkError, TableCopyJob, TableRefill};

/// Each has the clause or statement that drops a unique index, and one of its columns. `$1` is the table.
const POSTGRES_KEYS: &str = "SELECT coalesce('DROP CONSTRAINT ' || quote_ident(conname), 'DROP INDEX ' || indexrelid::regclass), attname, indisprimary::int
    FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey)
    LEFT JOIN pg_constraint ON conindid = indexrelid AND contype IN ('p', 'u') WHERE indisunique AND indrelid = to_regclass($1)";
const SQLITE_KEYS: &str = "SELECT 'DROP INDEX ' || quote(list.name), part.name, 0 FROM pragma_index_list($1) list, pragma_index_info(list.name) part
    WHERE list.\"unique\" AND list.origin <> 'pk' UNION ALL SELECT '', name, 1 FROM pragma_table_info($1) WHERE pk > 0";
/// What a new table of MySQL would lack. `$1` is the database, and `$2` the table.
const MYSQL_TIES: &str = "SELECT concat('the trigger ', trigger_name) FROM information_schema.triggers
        WHERE event_object_schema = $1 AND event_object_table = $2
    UNION ALL SELECT concat('the foreign key ', constraint_name) FROM information_schema.key_column_usage WHERE referenced_table_name IS NOT NULL
        AND (table_schema = $1 AND table_name = $2 OR referenced_table_schema = $1 AND referenced_table_name = $2)";
const SQLITE_TIES: &str = "SELECT 'a foreign key of ' || child.name FROM sqlite_master child, pragma_foreign_key_list(child.name) link
    WHERE child.type = 'table' AND lower(link.\"table\") = lower($1)";

/// Folded names.
type Key = BTreeSet<String>;

#[derive(Default)]
struct UniqueIndex {
    columns: Key,
    is_primary: bool,
}

pub(super) struct Reshape {
    /// The indexes that stand for an earlier key, by the SQL that drops them.
    earlier: BTreeMap<String, UniqueIndex>,
    /// The key of the new rows.
    key: Key,
    /// `PRIMARY KEY` or `UNIQUE`, if no index has that key.
    added_key: Option<&'static str>,
    /// The columns whose type the sink has chosen for earlier rows, with their new type.
    retyped: Vec<(Column, String)>,
    lacks_columns: bool,
}

impl Reshape {
    /// `table` has the new columns, and those that were found.
    pub(super) async fn plan(
        driver: &mut dyn Driver,
        table: &Table,
        refill: &TableRefill,
    ) -> Result<Self, SinkError> {
        let olds = refill.earlier.iter();
        let olds = olds.map(|it| Table::of_layout(table.dialect, &table.name, &it.layout));
        let (olds, key) = (olds.collect::<Result<Vec<_>, _>>()?, key_of(table));
        let mut all = unique_indexes(driver, table).await?;
        let has_key = key.is_empty() || all.values().any(|it| it.columns == key);
        let earlier = all.extract_if(.., |_, it| olds.iter().any(|old| key_of(old) == it.columns));
        let earlier = earlier.collect();
        let retyped = table.columns.iter().filter_map(|column| {
            let (found, wanted) = (table.find(column)?, column.data_type.clone()?);
            let is_own = olds.iter().any(|old| {
                let same = old.columns.iter().find(|it| it.name == column.name);
                let declared = same.and_then(|it| old.declared_type(it));
                declared.is_some_and(|it| is_same(&found.data_type, &it))
            });
            let wanted = table.declared_type(column).unwrap_or(wanted);
            // A column that was the whole key of a still earlier version is too long for a part of one.
            let is_too_long = !has_key
                && table.dialect == Mysql
                && wanted.starts_with("VARCHAR(")
                && is_same(
                    &found.data_type,
                    &format!("VARCHAR({})", MYSQL_KEY_BYTES / 4),
                );
            ((is_own || is_too_long) && !is_same(&found.data_type, &wanted))
                .then(|| (found.clone(), wanted))
        });
        Ok(Self {
            earlier,
            added_key: (!has_key).then(|| match all.values().any(|it| it.is_primary) {
                true => "UNIQUE",
                false => "PRIMARY KEY",
            }),
            key,
            retyped: retyped.collect(),
            lacks_columns: table.check_columns().is_err(),
        })
    }

    /// Changes the primary key of these rows to a unique index, which can hold NULL. `None` if the table has no such primary key.
    pub(super) async fn for_nulls(
        driver: &mut dyn Driver,
        table: &Table,
    ) -> Result<Option<Self>, SinkError> {
        let (mut earlier, key) = (unique_indexes(driver, table).await?, key_of(table));
        earlier.retain(|_, it| it.is_primary && it.columns == key);
        Ok((!earlier.is_empty()).then(|| Self {
            earlier,
            key: Key::new(),
            // SQLite couldn't drop such a constraint again, so it gets an index of its own.
            added_key: (table.dialect != Sqlite).then_some("UNIQUE"),
            retyped: Vec::new(),
            lacks_columns: false,
        }))
    }

    /// Applies [`Self::for_nulls`]. The table keeps its rows.
    pub(super) async fn apply_to_rows(
        &self,
        driver: &mut dyn Driver,
        table: &Table,
    ) -> Result<(), SinkError> {
        let (name, mut all) = (&table.quoted, Vec::new());
        match table.dialect {
            Postgres => {
                all = self.in_postgres(table);
                // A published table without a primary key would reject updates.
                all.push(format!("ALTER TABLE {name} REPLICA IDENTITY FULL"));
            }
            Sqlite => {
                let mut new = self.in_sqlite(driver, table).await?;
                // The rows return before the triggers do.
                let rest = new.split_off(2);
                let columns = table.found.iter().map(|it| Sqlite.quote(&it.name));
                let columns = Vec::from_iter(columns).join(", ");
                all.push(format!(
                    "CREATE TABLE mainstem_rows AS SELECT {columns} FROM {name}"
                ));
                all.extend(new);
                all.push(format!(
                    "INSERT INTO {name} ({columns}) SELECT * FROM mainstem_rows; DROP TABLE mainstem_rows"
                ));
                let index = Sqlite.quote(&format!("mainstem_key_{}", table.name));
                let key = table.names(&table.key);
                all.push(format!("CREATE UNIQUE INDEX {index} ON {name} ({key})"));
                all.extend(rest);
            }
            Mysql => {
                let mut clauses = vec!["DROP PRIMARY KEY".to_owned()];
                let shown = texts(driver, &format!("SHOW FULL COLUMNS FROM {name}")).await?;
                for [column, data_type, collation, _, key, default, extra] in shown {
                    if key != "PRI" {
                        continue;
                    } else if !(default + &extra).is_empty() {
                        let why = format!("its column {column} would lose its default");
                        return Err(SinkError::Unalterable { why });
                    }
                    let word = if collation.is_empty() { "" } else { "COLLATE" };
                    let column = Mysql.quote(&column);
                    clauses.push(format!(
                        "MODIFY {column} {data_type} {word} {collation} NULL"
                    ));
                }
                clauses.extend(self.key_clause(table).map(|it| format!("ADD {it}")));
                all.push(format!("ALTER TABLE {name} {}", clauses.join(", ")));
            }
        }
        for statement in all {
            driver.script(&statement).await?;
        }
        Ok(())
    }

    pub(super) fn has_key_of(&self, old: &Table) -> bool {
        self.earlier.values().any(|it| it.columns == key_of(old))
    }

    /// False if the earlier rows had no key.
    pub(super) fn has_any_key(&self) -> bool {
        !self.earlier.is_empty()
    }

    /// True if the table stays as it is.
    pub(super) fn is_empty(&self) -> bool {
        self.added_key.is_none()
            && self.retyped.is_empty()
            && !self.lacks_columns
            && self.dropped().next().is_none()
    }

    fn dropped(&self) -> impl Iterator<Item = (&String, &UniqueIndex)> {
        self.earlier.iter().filter(|it| it.1.columns != self.key)
    }

    /// The columns that leave the key, and so may be NULL from now on.
    fn freed<'a>(&self, table: &'a Table) -> Vec<&'a Column> {
        let is_freed = |it: &&Column| {
            let name = table.dialect.fold(&it.name);
            !self.key.contains(&name) && self.dropped().any(|old| old.1.columns.contains(&name))
        };
        table.found.iter().filter(is_freed).collect()
    }

    fn key_clause(&self, table: &Table) -> Option<String> {
        Some(format!("{} ({})", self.added_key?, table.names(&table.key)))
    }

    /// In MySQL, `table` is the copy afterwards.
    pub(super) async fn apply(
        &self,
        driver: &mut dyn Driver,
        (job, table): (&TableCopyJob, &mut Table),
    ) -> Result<(), SinkError> {
        let statements = match table.dialect {
            Postgres => self.in_postgres(table),
            Sqlite => self.in_sqlite(driver, table).await?,
            Mysql => self.in_mysql(driver, (job, table)).await?,
        };
        for statement in statements {
            driver.script(&statement).await?;
        }
        Ok(())
    }

    fn in_postgres(&self, table: &Table) -> Vec<String> {
        let alter = |clause: &str| format!("ALTER TABLE {} {clause}", table.quoted);
        // An ALTER TABLE that waits for its lock blocks every later reader of the table.
        let millis = DEFINITION_MAX_WAIT.as_millis();
        let mut all = vec![format!("SET LOCAL lock_timeout = {millis}")];
        all.extend(
            self.dropped()
                .map(|(drop, _)| match drop.starts_with("DROP INDEX") {
                    true => drop.clone(),
                    false => alter(drop),
                }),
        );
        for column in self.freed(table) {
            all.push(alter(&format!(
                "ALTER {} DROP NOT NULL",
                Postgres.quote(&column.name)
            )));
        }
        for (column, wanted) in &self.retyped {
            let name = Postgres.quote(&column.name);
            all.push(alter(&format!("ALTER {name} TYPE {wanted} USING NULL")));
        }
        all.push(table.widen());
        all.extend(self.key_clause(table).map(|it| alter(&format!("ADD {it}"))));
        all.push("SET LOCAL lock_timeout = DEFAULT".to_owned());
        all
    }

    async fn in_sqlite(
        &self,
        driver: &mut dyn Driver,
        table: &Table,
    ) -> Result<Vec<String>, SinkError> {
        let name = text_literal(Sqlite, &table.name);
        check_ties(driver, &SQLITE_TIES.replace("$1", &name)).await?;
        for (drop, _) in self.dropped().filter(|it| !it.1.is_primary) {
            driver.script(drop).await?;
        }
        driver.script(&table.widen()).await?;
        let stored = format!(
            "SELECT sql FROM sqlite_master WHERE lower(tbl_name) = lower({name}) AND sql IS NOT NULL ORDER BY type <> 'table', rowid"
        );
        let mut all = texts::<1>(driver, &stored).await?.into_flattened();
        let foreign = || SinkError::Unalterable {
            why: "SQLite can't alter a key or a type, and the sink didn't create this table"
                .to_owned(),
        };
        let create = all.first_mut().ok_or_else(foreign)?;
        for (column, wanted) in &self.retyped {
            let name = Sqlite.quote(&column.name);
            let old = format!("{name} {}", column.data_type);
            let at = create.find(&old).ok_or_else(foreign)?;
            create.replace_range(at..at + old.len(), &format!("{name} {wanted}"));
        }
        if self.dropped().any(|it| it.1.is_primary) {
            let at = create
                .rfind(", PRIMARY KEY (\"")
                .filter(|_| create.ends_with("\"))"));
            create.replace_range(at.ok_or_else(foreign)?.., ")");
        }
        if let Some(clause) = self.key_clause(table) {
            let start = create.strip_suffix(')').ok_or_else(foreign)?;
            *create = format!("{start}, {clause})");
        }
        all.insert(0, format!("DROP TABLE {}", table.quoted));
        Ok(all)
    }

    async fn in_mysql(
        &self,
        driver: &mut dyn Driver,
        (job, table): (&TableCopyJob, &mut Table),
    ) -> Result<Vec<String>, SinkError> {
        let (schema, name) = split(Mysql, &table.name);
        let schema = schema.map_or("database()".to_owned(), |it| text_literal(Mysql, it));
        let ties = MYSQL_TIES.split("$2").map(|it| it.replace("$1", &schema));
        check_ties(
            driver,
            &Vec::from_iter(ties).join(&text_literal(Mysql, name)),
        )
        .await?;
        let mut clauses = Vec::from_iter(self.dropped().map(|(drop, _)| drop.clone()));
        let mut types = BTreeMap::new();
        types.extend(
            self.freed(table)
                .into_iter()
                .map(|it| (&it.name, it.data_type.clone())),
        );
        types.extend(
            self.retyped
                .iter()
                .map(|(it, wanted)| (&it.name, wanted.clone())),
        );
        clauses.extend(
            types
                .iter()
                .map(|(name, it)| format!("MODIFY {} {it}", Mysql.quote(name))),
        );
        let missing = table.missing().filter_map(|it| table.definition(it));
        clauses.extend(missing.map(|it| format!("ADD {it}")));
        clauses.extend(self.key_clause(table).map(|it| format!("ADD {it}")));
        let staging = staging_table(job, &table.name)?;
        let (old, new) = (
            std::mem::replace(&mut table.quoted, staging.quoted),
            &table.quoted,
        );
        table.name = staging.name;
        Ok(vec![
            format!("DROP TABLE IF EXISTS {new}"),
            format!("CREATE TABLE {new} LIKE {old}"),
            format!("ALTER TABLE {new} {}", clauses.join(", ")),
        ])
    }
}

fn key_of(table: &Table) -> Key {
    let name = |it: &RowColumn| table.dialect.fold(&it.name);
    table
        .key
        .iter()
        .map(|at| name(&table.columns[*at]))
        .collect()
}

async fn unique_indexes(
    driver: &mut dyn Driver,
    table: &Table,
) -> Result<BTreeMap<String, UniqueIndex>, SinkError> {
    let named = |sql: &str, name| sql.replace("$1", &text_literal(table.dialect, name));
    let parts = match table.dialect {
        Postgres => texts(driver, &named(POSTGRES_KEYS, &table.quoted)).await?,
        Sqlite => texts(driver, &named(SQLITE_KEYS, &table.name)).await?,
        Mysql => {
            let show = format!("SHOW INDEX FROM {} WHERE Non_unique = 0", table.quoted);
            let part = |[_, _, index, _, column]: [String; 5]| {
                let is_primary = u8::from(index == "PRIMARY").to_string();
                [
                    format!("DROP INDEX {}", Mysql.quote(&index)),
                    column,
                    is_primary,
                ]
            };
            texts(driver, &show).await?.into_iter().map(part).collect()
        }
    };
    let mut all = BTreeMap::<_, UniqueIndex>::new();
    for [drop, column, is_primary] in parts {
        let index = all.entry(drop).or_default();
        index.columns.insert(table.dialect.fold(&column));
        index.is_primary = is_primary == "1";
    }
    Ok(all)
}

/// Fails if the query names something that a new table would lose.
async fn check_ties(driver: &mut dyn Driver, sql: &str) -> Result<(), SinkError> {
    match texts(driver, sql).await?.pop() {
        Some([tie]) => Err(SinkError::Unalterable {
            why: format!("that needs a new table, which would break {tie}"),
        }),
        None => Ok(()),
    }
}

/// The copy that a refill fills in MySQL. Its name depends on the topic, so that the copy of an abandoned refill is never swapped in.
pub(super) fn staging_table(job: &TableCopyJob, table: &str) -> Result<Table, SinkError> {
    beside(table, "next", &job.topic_id)
}

fn beside(table: &str, purpose: &str, salt: &str) -> Result<Table, SinkError> {
    let (schema, name) = split(Mysql, table);
    let schema = schema.map_or(String::new(), |it| format!("{it}."));
    let hash = xxh3_64(format!("{name} {salt}").as_bytes());
    let name = format!("{schema}mainstem_{purpose}_{name:.30}_{hash:016x}");
    Table::new(Mysql, &name, Vec::new(), Vec::new())
}

/// The old table stays until the next swap, because another writer may have added a row during the refill.
pub(super) async fn finish_swap(
    driver: &mut dyn Driver,
    staging: &Table,
    table: &Table,
) -> Result<(), SinkError> {
    let (saved, new, own) = (
        beside(&table.name, "saved", "")?.quoted,
        &staging.quoted,
        &table.quoted,
    );
    driver.begin_definition().await?;
    let swap =
        format!("DROP TABLE IF EXISTS {saved}; RENAME TABLE {own} TO {saved}, {new} TO {own}");
    let swapped = driver.script(&swap).await;
    super::end(driver, swapped).await
}
