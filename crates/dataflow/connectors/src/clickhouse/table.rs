//! A table of ClickHouse: its columns and its engine, how it is created, and which cells a row gives it.

use std::collections::{BTreeMap, BTreeSet};

use arrow_schema::DataType;
use mainstem_plugin::{BadRecord, Datum, Error, Value};

use super::client::{Client, literal, quote};
use super::config::Settings;
use super::encode::Encoder;
use super::kind::{self, Kind};
use super::limits::{COLUMNS_MAX, REMEMBERED_INSERTS};
use super::row::Row;
use crate::columns::{self, Typed};

const VERSION: &str = "_version";
const DELETED: &str = "_deleted";

pub(super) struct Table {
    pub(super) name: String,
    pub(super) columns: Vec<Column>,
    by_name: BTreeMap<String, usize>,
    engine: String,
    /// With its arguments and its settings.
    definition: String,
    pub(super) sorting_key: BTreeSet<String>,
    /// The materialized views that get its inserts.
    pub(super) views: Vec<QualifiedName>,
}

/// A database, and a table or view in it.
pub(super) type QualifiedName = (String, String);

pub(super) struct Column {
    pub(super) name: String,
    pub(super) type_name: String,
    /// `None` if the sink can't write it.
    pub(super) kind: Option<Kind>,
    /// How the server fills it, such as `DEFAULT` or `MATERIALIZED`. Empty if it has no expression.
    pub(super) default_kind: String,
    default_expression: String,
}

impl Column {
    fn is_filled_by_server(&self) -> bool {
        !self.default_kind.is_empty() || self.kind.is_none()
    }

    /// True if a row without this field gets an explicit NULL. So every insert has the column.
    pub(super) fn is_always_sent(&self) -> bool {
        matches!(self.kind, Some(Kind::Nullable(_))) && self.default_kind.is_empty()
    }
}

/// The encoded cells of a row, in the order of the table. The server fills the other columns.
#[derive(Default)]
pub(super) struct Cells {
    pub(super) columns: Vec<usize>,
    /// Where the cell of each ends.
    pub(super) ends: Vec<usize>,
    pub(super) bytes: Vec<u8>,
    /// A column in which a NULL has become an empty value.
    pub(super) emptied: Option<usize>,
}

impl Cells {
    /// Each cell, with the index of its column.
    pub(super) fn iter(&self) -> impl Iterator<Item = (usize, &[u8])> + Clone {
        let starts = [0].into_iter().chain(self.ends.iter().copied());
        let bytes = starts
            .zip(&self.ends)
            .map(|(start, end)| &self.bytes[start..*end]);
        self.columns.iter().copied().zip(bytes)
    }
}

impl Table {
    pub(super) async fn load(client: &Client, name: &str) -> Result<Option<Self>, Error> {
        let own = literal(name);
        let query = format!(
            "SELECT engine, engine_full, sorting_key, dependencies_database, dependencies_table FROM system.tables WHERE database = currentDatabase() AND name = {own}"
        );
        let Some(table) = client.rows(&query).await?.pop() else {
            return Ok(None);
        };
        let query = format!(
            "SELECT name, type, default_kind, default_expression FROM system.columns WHERE database = currentDatabase() AND table = {own} ORDER BY position"
        );
        let column = |row: &serde_json::Value| {
            let (type_name, default) = (text(row, "type"), text(row, "default_kind"));
            Column {
                name: text(row, "name"),
                kind: Kind::parse(&type_name)
                    .filter(|_| !matches!(&*default, "MATERIALIZED" | "ALIAS")),
                default_kind: default,
                default_expression: text(row, "default_expression"),
                type_name,
            }
        };
        let columns = client.rows(&query).await?.iter().map(column).collect();
        Ok(Some(Self::new(name, columns, &table)))
    }

    /// `row` is its row in `system.tables`.
    pub(super) fn new(name: &str, columns: Vec<Column>, row: &serde_json::Value) -> Self {
        let [engine, definition, sorting_key] =
            ["engine", "engine_full", "sorting_key"].map(|key| text(row, key));
        let [databases, views] = ["dependencies_database", "dependencies_table"].map(|key| {
            let names = row[key].as_array().into_iter().flatten();
            names.filter_map(|it| it.as_str().map(str::to_owned))
        });
        // The server keeps the brackets around a single column.
        let bare = sorting_key
            .strip_prefix('(')
            .and_then(|it| it.strip_suffix(')'));
        Self {
            name: name.to_owned(),
            by_name: columns.iter().map(|it| it.name.clone()).zip(0..).collect(),
            sorting_key: kind::split(bare.unwrap_or(&sorting_key))
                .into_iter()
                .map(plain_name)
                .collect(),
            views: databases.zip(views).collect(),
            columns,
            engine,
            definition,
        }
    }

    /// Loads the table for these rows. It creates it and adds columns, if the options allow that. `None` if the rows show no type.
    pub(super) async fn prepare(
        client: &Client,
        name: &str,
        rows: &[&Row<'_>],
        settings: &Settings,
    ) -> Result<Option<Self>, Error> {
        let found = Self::load(client, name).await?;
        if found.is_none() && !settings.may_create {
            return Err(Error::fatal(format!(
                "the database {} has no table {name}; create it, or set auto.create=true",
                settings.database
            )));
        }
        let new = match &found {
            Some(_) if !settings.may_evolve => Vec::new(),
            _ => new_columns(rows, found.as_ref()),
        };
        if new.is_empty() {
            return Ok(found);
        }
        let (own, key) = (quote(name), &rows[0].key);
        let definitions = new.iter().map(|(name, of)| {
            format!(
                "{} {}",
                quote(name),
                kind::for_new_column(of, key.contains(&&**name))
            )
        });
        let definitions = Vec::from_iter(definitions);
        let statement = match (found, definitions.join(", ")) {
            (Some(_), _) => format!(
                "ALTER TABLE {own} ADD COLUMN IF NOT EXISTS {}",
                definitions.join(", ADD COLUMN IF NOT EXISTS ")
            ),
            (None, columns) if settings.is_upsert => format!(
                "CREATE TABLE IF NOT EXISTS {own} ({columns}, {VERSION} UInt64, {DELETED} UInt8) ENGINE = ReplacingMergeTree({VERSION}, {DELETED}) ORDER BY ({})",
                Vec::from_iter(key.iter().copied().map(quote)).join(", ")
            ),
            (None, columns) => format!(
                "CREATE TABLE IF NOT EXISTS {own} ({columns}) ENGINE = MergeTree ORDER BY tuple() SETTINGS non_replicated_deduplication_window = {REMEMBERED_INSERTS}"
            ),
        };
        client.run(statement.into(), &[]).await?;
        Self::load(client, name).await
    }

    /// True if it has nothing that [`Self::prepare`] wouldn't give a new table.
    pub(super) fn is_plain(&self) -> bool {
        matches!(&*self.engine, "MergeTree" | "ReplacingMergeTree")
            && self.views.is_empty()
            && ![" PARTITION BY ", " TTL "]
                .iter()
                .any(|it| self.definition.contains(it))
            && self.columns.iter().all(|it| it.default_kind.is_empty())
    }

    /// True if the table drops an insert whose token it has seen. `defaults` has the server's settings for tables.
    pub(super) fn drops_repeats(&self, defaults: &BTreeMap<String, String>) -> bool {
        let is_replicated =
            self.engine.starts_with("Replicated") || self.engine.starts_with("Shared");
        let setting = if is_replicated {
            "replicated_deduplication_window"
        } else {
            "non_replicated_deduplication_window"
        };
        let own = self
            .definition
            .split_once(&format!(" {setting} = "))
            .and_then(|(_, rest)| rest.split(',').next());
        let window = own.or(defaults.get(setting).map(String::as_str));
        self.engine.ends_with("MergeTree") && window.is_some_and(|it| it.trim_matches('\'') != "0")
    }

    /// The columns that a `ReplacingMergeTree` names: that of the version, and that of the mark for deleted rows.
    pub(super) fn engine_columns(&self) -> [Option<usize>; 2] {
        let rest = self
            .definition
            .strip_prefix(&self.engine)
            .unwrap_or_default();
        let engine = [" PARTITION BY ", " PRIMARY KEY ", " ORDER BY "]
            .iter()
            .fold(rest, |rest, word| rest.split(word).next().unwrap_or(rest));
        let arguments = engine.strip_prefix('(').and_then(|it| it.strip_suffix(')'));
        // A replicated table first names its place in Keeper.
        let names = kind::split(arguments.unwrap_or_default())
            .into_iter()
            .filter(|it| !it.starts_with('\''));
        let mut columns = names.map(|name| self.by_name.get(&plain_name(name)).copied());
        [columns.next().flatten(), columns.next().flatten()]
    }

    /// The indexes of the columns that some SQL names.
    pub(super) fn columns_in(&self, mut sql: &str) -> BTreeSet<usize> {
        let (mut found, is_letter) = (BTreeSet::new(), |it: char| {
            it.is_alphanumeric() || it == '_'
        });
        while let Some(start) = sql.find(|it| is_letter(it) || it == '`' || it == '\'') {
            sql = &sql[start..];
            let (name, rest) = kind::unquote(sql).unwrap_or_else(|| {
                let end = sql.find(|it| !is_letter(it)).unwrap_or(sql.len());
                let (word, rest) = sql.split_at(end.max(1));
                (word.to_owned(), rest)
            });
            if !sql.starts_with('\'') && !rest.starts_with('(') {
                found.extend(self.by_name.get(&name));
            }
            sql = rest;
        }
        found
    }

    /// The columns that the default of a column depends on, also through their own defaults.
    pub(super) fn inputs_of(&self, column: usize) -> BTreeSet<usize> {
        let (mut found, mut next) = (BTreeSet::new(), vec![column]);
        while let Some(at) = next.pop() {
            let named = self.columns_in(&self.columns[at].default_expression);
            next.extend(named.into_iter().filter(|it| found.insert(*it)));
        }
        found
    }

    /// The columns whose default depends on one that no insert may list. The server computes it only for a whole insert, not for single cells.
    pub(super) fn all_or_none_columns(&self) -> Vec<usize> {
        let is_computed =
            |at: &usize| matches!(&*self.columns[*at].default_kind, "MATERIALIZED" | "ALIAS");
        let all = 0..self.columns.len();
        all.filter(|at| self.inputs_of(*at).iter().any(is_computed))
            .collect()
    }

    /// The columns outside the key that decide in which partition a row is, and when it expires.
    pub(super) fn placing_columns(&self) -> Vec<usize> {
        let clauses = self
            .definition
            .split(" SETTINGS ")
            .next()
            .unwrap_or_default();
        let (own, mut all) = (self.engine_columns(), self.columns_in(clauses));
        all.retain(|at| {
            !own.contains(&Some(*at)) && !self.sorting_key.contains(&self.columns[*at].name)
        });
        Vec::from_iter(all)
    }

    /// The expressions for the times at which its TTL removes a row.
    pub(super) fn expiries(&self) -> Vec<&str> {
        let clauses = self
            .definition
            .split(" SETTINGS ")
            .next()
            .unwrap_or_default();
        let rules = clauses.split_once(" TTL ").map_or("", |(_, rules)| rules);
        // The keys of a GROUP BY have commas too, and such a rule is usually the last.
        let rules = rules.split(" GROUP BY ").next().unwrap_or_default();
        let keeps_rows = |rule: &&str| {
            [" TO DISK ", " TO VOLUME ", " RECOMPRESS "]
                .iter()
                .any(|it| rule.contains(it))
        };
        let removing = kind::split(rules).into_iter().filter(|it| !keeps_rows(it));
        removing
            .filter_map(|it| it.split(" WHERE ").next())
            .collect()
    }

    /// Fails unless a row with this key replaces exactly the earlier one.
    pub(super) fn check_upserts(&self, key: &[&str]) -> Result<(), Error> {
        let is_same = self
            .sorting_key
            .iter()
            .eq(key.iter().copied().collect::<BTreeSet<_>>());
        let version = self.engine_columns()[0].map(|at| &*self.columns[at].type_name);
        match self.engine.ends_with("ReplacingMergeTree") && is_same && version == Some("UInt64") {
            true => Ok(()),
            false => Err(Error::fatal(format!(
                "table {} can't take upserts; it needs the columns {VERSION} UInt64 and {DELETED} UInt8, and ENGINE = ReplacingMergeTree({VERSION}, {DELETED}) ORDER BY ({})",
                self.name,
                key.join(", ")
            ))),
        }
    }

    /// `own` has the [`Self::engine_columns`] of an upsert, and its version.
    pub(super) fn cells(
        &self,
        row: &Row<'_>,
        encoder: &mut Encoder,
        own: ([Option<usize>; 2], i64),
    ) -> Result<Cells, BadRecord> {
        let ([version, deleted], table) = (own.0, &self.name);
        let marks = [Value::Int(own.1), Value::Boolean(row.is_deleted)];
        let mut values = vec![None; self.columns.len()];
        for (name, value) in &row.fields {
            match self.by_name.get(*name) {
                Some(at) if own.0.contains(&Some(*at)) => {
                    return Err(BadRecord::new(format!(
                        "the sink fills the column {name} itself; rename the field"
                    )));
                }
                Some(at) => values[*at] = Some(*value),
                // A field without a type, such as an empty array, gets no column.
                None if columns::data_type(*value).is_none() || value.value.is_null() => {}
                None => {
                    return Err(BadRecord::new(format!(
                        "table {table} has no column {name:?}; add it, set auto.evolve=true, or drop the field with the transform ReplaceField"
                    )));
                }
            }
        }
        if row.is_deleted && deleted.is_none() {
            return Err(BadRecord::new(format!(
                "table {table} can't delete a row; its engine needs a second column, as in ReplacingMergeTree({VERSION}, {DELETED})"
            )));
        }
        for (at, value) in [version, deleted].into_iter().zip(&marks) {
            if let (Some(at), schema) = (at, None) {
                values[at] = Some(Typed { schema, value });
            }
        }
        let mut cells = Cells::default();
        for (at, (column, value)) in self.columns.iter().zip(values).enumerate() {
            let is_nullable = matches!(column.kind, Some(Kind::Nullable(_)));
            let value = match value {
                None if column.is_always_sent() => Typed::NULL,
                None => continue,
                Some(it) if it.value.is_null() && !is_nullable && column.is_filled_by_server() => {
                    continue;
                }
                Some(it) => it,
            };
            let refuse = |why: &dyn std::fmt::Display| {
                BadRecord::new(format!(
                    "column {:?} of table {table} is {}, and {why}",
                    column.name, column.type_name
                ))
            };
            let kind = column
                .kind
                .as_ref()
                .ok_or_else(|| refuse(&"the sink can't write it"))?;
            encoder.has_emptied = false;
            encoder
                .write(kind, value, &mut cells.bytes)
                .map_err(|why| refuse(&why))?;
            cells.emptied = cells.emptied.or(encoder.has_emptied.then_some(at));
            cells.columns.push(at);
            cells.ends.push(cells.bytes.len());
        }
        match cells.columns.is_empty() {
            true => Err(BadRecord::new(format!(
                "no field of the record is a column of table {table}"
            ))),
            false => Ok(cells),
        }
    }
}

pub(super) fn text(row: &serde_json::Value, key: &str) -> String {
    row[key].as_str().unwrap_or_default().to_owned()
}

fn plain_name(name: &str) -> String {
    kind::unquote(name).map_or_else(|| name.to_owned(), |(name, _)| name)
}

/// The fields that a table lacks, with their types.
fn new_columns(rows: &[&Row<'_>], table: Option<&Table>) -> Vec<(String, DataType)> {
    let lacks = |name: &str| table.is_none_or(|it| !it.by_name.contains_key(name));
    let (mut all, mut plain) = (Vec::<(String, DataType)>::new(), Vec::new());
    for row in rows {
        let mut entries = Vec::new();
        for (name, field) in row.fields.iter().filter(|(name, _)| lacks(name)) {
            if field.schema.is_none() {
                entries.push((Value::from(*name), field.value.clone()));
            } else if all.len() < COLUMNS_MAX && all.iter().all(|(known, _)| known != name) {
                all.extend(columns::data_type(*field).map(|of| ((*name).to_owned(), of)));
            }
        }
        plain.extend((!entries.is_empty()).then(|| Datum::schemaless(Value::Map(entries))));
    }
    // Without a schema, all rows together decide: `10` may be followed by `10.5`.
    for field in columns::schema(&Vec::from_iter(&plain)).fields() {
        if all.iter().all(|(known, _)| known != field.name()) {
            all.push((field.name().clone(), field.data_type().clone()));
        }
    }
    all.truncate(COLUMNS_MAX.saturating_sub(table.map_or(0, |it| it.columns.len())));
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_engine_decides_what_a_table_can_do() {
        let defaults = [
            ("replicated_deduplication_window", "1000"),
            ("non_replicated_deduplication_window", "0"),
        ];
        let defaults =
            BTreeMap::from(defaults.map(|(name, value)| (name.to_owned(), value.to_owned())));
        #[rustfmt::skip]
        let cases = [
            ("MergeTree ORDER BY id SETTINGS index_granularity = 8192", false, false),
            ("MergeTree ORDER BY id SETTINGS non_replicated_deduplication_window = 9, a = 0", true, false),
            ("ReplicatedMergeTree('/a', 'b') ORDER BY id", true, false),
            ("SharedMergeTree('/a', 'b') ORDER BY id SETTINGS replicated_deduplication_window = 0", false, false),
            ("Distributed('a', 'b', 'c')", false, false),
            ("ReplacingMergeTree ORDER BY (id)", false, false),
            ("ReplacingMergeTree(`v`) PARTITION BY f(id) ORDER BY id", false, true),
            ("ReplicatedReplacingMergeTree('/a,b', '{r}', v) ORDER BY id", true, true),
        ];
        for (definition, drops_repeats, takes_upserts) in cases {
            let column = |name: &str| Column {
                name: name.to_owned(),
                type_name: "UInt64".to_owned(),
                kind: None,
                default_kind: String::new(),
                default_expression: String::new(),
            };
            let engine = definition.split([' ', '(']).next().unwrap();
            let table = Table::new(
                "t",
                vec![column("id"), column("v")],
                &serde_json::json!({"engine": engine, "engine_full": definition, "sorting_key": "(id)"}),
            );
            assert_eq!(
                table.drops_repeats(&defaults),
                drops_repeats,
                "{definition}"
            );
            assert_eq!(
                table.check_upserts(&["id"]).is_ok(),
                takes_upserts,
                "{definition}"
            );
            assert!(table.check_upserts(&["id", "v"]).is_err());
        }
    }
}
