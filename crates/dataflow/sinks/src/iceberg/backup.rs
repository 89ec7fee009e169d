//! Keeps a backup of a SQLite catalog in its lake: `_catalog.backups/catalog.db/42.json` has its rows after the 42nd commit.
//!
//! Invariant: a backup is written after its commit, and before anything is deleted that the commit has made unused. So the newest one has only
//! whole commits, and its files exist. A backup with a higher number than the catalog's proves that the catalog is stale.

use std::collections::BTreeMap;

use futures::TryStreamExt;
use rusqlite::types::{Value as Cell, ValueRef};
use rusqlite::{Connection, OptionalExtension, params_from_iter};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::catalog::SqliteCatalog;
use super::{LakeOptions, maintenance, names, targets};
use crate::SinkError;

const FOLDER: &str = "_catalog.backups";
const VERSION: u32 = 1;

/// A writer is a connector, or the folder of a warehouse's backups. One catalog can have several warehouses.
pub(super) const COMMITS: &str = "mainstem_commits";
const LAKE: &str = "lake:";
const CREATE: &str =
    "CREATE TABLE IF NOT EXISTS mainstem_commits (writer TEXT PRIMARY KEY, count INTEGER NOT NULL)";
const RAISE: &str = "INSERT INTO mainstem_commits VALUES (?1, 1) ON CONFLICT (writer) DO UPDATE SET count = count + 1";

pub(super) const TABLES: &str = "iceberg_tables";
pub(super) const NAMESPACES: &str = "iceberg_namespace_properties";

/// The values of a row, by their columns.
pub(super) type Row = serde_json::Map<String, Value>;

#[derive(Serialize, Deserialize)]
pub(super) struct Backup {
    version: u32,
    pub(super) written_ms: i64,
    rows: BTreeMap<String, Vec<Row>>,
}

/// The backups of one catalog in one warehouse.
pub(super) struct Backups {
    folder: String,
    /// The folder's name in [`COMMITS`].
    writer: String,
    connector: String,
    /// The numbers of the last listing, in order.
    listed: Vec<i64>,
}

impl Backup {
    pub(super) fn rows(&self, table: &str) -> &[Row] {
        self.rows.get(table).map_or(&[], Vec::as_slice)
    }
}

impl Backups {
    /// The folder has the path of the catalog, because two catalogs can share a warehouse.
    pub(super) fn new(
        options: &LakeOptions,
        catalog: &SqliteCatalog,
        connector: &str,
    ) -> Result<Self, SinkError> {
        let file = options.catalog.canonicalize();
        let file = file.map_err(|cause| SinkError::File {
            path: options.catalog.display().to_string(),
            cause,
        })?;
        let warehouse = &catalog.warehouse;
        // The schemes s3 and s3a name the same place.
        let place = warehouse.split_once("://").map_or("", |(_, rest)| rest);
        let inner = file.strip_prefix(place).ok();
        let path = inner.unwrap_or(&file).to_string_lossy();
        let is_odd = |letter: char| !letter.is_alphanumeric() && !"/._-".contains(letter);
        let path = path.trim_start_matches('/').replace(is_odd, "_");
        Ok(Self {
            folder: format!("{warehouse}/{FOLDER}/{path}"),
            writer: format!("{LAKE}{}/{path}", inner.map_or(place, |_| "")),
            connector: writer_of(connector),
            listed: Vec::new(),
        })
    }

    /// The numbers of the backups, in order.
    pub(super) async fn list(&self, catalog: &SqliteCatalog) -> Result<Vec<i64>, SinkError> {
        let (mut files, mut numbers) = (catalog.objects.list(&self.folder), Vec::new());
        while let Some(file) = files.try_next().await? {
            let name = names::of(&file.location).strip_suffix(".json");
            numbers.extend(name.and_then(|name| name.parse::<i64>().ok()));
        }
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Fails if the lake has commits that the catalog lacks. Returns the listing.
    pub(super) async fn check(&self, catalog: &SqliteCatalog) -> Result<Vec<i64>, SinkError> {
        // In this order, a commit in between raises no alarm.
        let listed = self.list(catalog).await?;
        match listed.last() > Some(&self.number(catalog)?) {
            true => Err(SinkError::StaleCatalog),
            false => Ok(listed),
        }
    }

    /// Checks and counts the open transaction.
    pub(super) async fn count(&mut self, catalog: &SqliteCatalog) -> Result<(), SinkError> {
        self.listed = self.check(catalog).await?;
        let database = &catalog.database().connection;
        database.execute_batch(CREATE)?;
        for writer in [&self.connector, &self.writer] {
            database.execute(RAISE, [writer])?;
        }
        Ok(())
    }

    /// The caller holds the catalog's lock. The previous backup stays, because a crash can tear this one.
    pub(super) async fn write(&mut self, catalog: &SqliteCatalog) -> Result<(), SinkError> {
        let mut all = BTreeMap::new();
        let own = [COMMITS, targets::POSITIONS, targets::TARGETS];
        for table in [TABLES, NAMESPACES].into_iter().chain(own) {
            let mut rows = rows(&catalog.database().connection, table)?;
            // Each warehouse restores its own backup, because only its sinks can look for later commits in its store.
            rows.retain(|row| {
                let writer = row.get("writer").and_then(Value::as_str);
                !writer.is_some_and(|writer| writer.starts_with(LAKE))
            });
            all.insert(table.to_owned(), rows);
        }
        let backup = Backup {
            version: VERSION,
            written_ms: names::now_ms(),
            rows: all,
        };
        let json = serde_json::to_vec(&backup).map_err(iceberg::Error::from)?;
        let output = catalog.files.new_output(self.file(self.number(catalog)?))?;
        output.write(json.into()).await?;
        self.listed.pop();
        let old = Vec::from_iter(self.listed.iter().map(|number| self.file(*number)));
        maintenance::discard(&catalog.files, old).await;
        Ok(())
    }

    /// The newest whole backup, if the catalog is older. The caller holds the lock, and restores it in this transaction.
    pub(super) async fn take_newer(
        &self,
        catalog: &SqliteCatalog,
    ) -> Result<Option<Backup>, SinkError> {
        let mut newer = self.list(catalog).await?;
        let own = self.number(catalog)?;
        newer.retain(|number| *number > own);
        let Some(&newest) = newer.last() else {
            return Ok(None);
        };
        for number in newer.into_iter().rev() {
            let file = self.file(number);
            let bytes = catalog.files.new_input(&file)?.read().await?;
            let json: Value = serde_json::from_slice(&bytes).unwrap_or_default();
            if let Some(version) = json["version"].as_u64().filter(|it| *it > VERSION.into()) {
                let why = format!("it has format version {version}; run the release that wrote it");
                return Err(SinkError::Backup { file, why });
            }
            if let Ok(backup) = serde_json::from_value(json) {
                let database = &catalog.database().connection;
                database.execute_batch(CREATE)?;
                let set = "INSERT OR REPLACE INTO mainstem_commits VALUES (?1, ?2)";
                database.execute(set, (&self.writer, newest))?;
                return Ok(Some(backup));
            }
        }
        Err(SinkError::Backup {
            file: self.file(newest),
            why: "it is corrupt; to go on with the catalog as it is, delete this file".to_owned(),
        })
    }

    fn number(&self, catalog: &SqliteCatalog) -> Result<i64, SinkError> {
        let database = &catalog.database().connection;
        if !exists(database, COMMITS)? {
            return Ok(0);
        }
        let sql = "SELECT count FROM mainstem_commits WHERE writer = ?1";
        let count = database.query_row(sql, [&self.writer], |row| row.get(0));
        Ok(count.optional()?.unwrap_or(0))
    }

    fn file(&self, number: i64) -> String {
        format!("{}/{number}.json", self.folder)
    }
}

/// A connector's name in [`COMMITS`].
pub(super) fn writer_of(connector: &str) -> String {
    format!("connector:{connector}")
}

/// Empty if the table doesn't exist.
pub(super) fn rows(database: &Connection, table: &str) -> rusqlite::Result<Vec<Row>> {
    if !exists(database, table)? {
        return Ok(Vec::new());
    }
    let names = columns(database, table)?;
    let mut query = database.prepare(&format!("SELECT * FROM {table}"))?;
    let (mut found, mut all) = (query.query([])?, Vec::new());
    while let Some(cells) = found.next()? {
        let mut row = Row::new();
        for (at, name) in names.iter().enumerate() {
            let value = match cells.get_ref(at)? {
                ValueRef::Integer(number) => Value::from(number),
                ValueRef::Text(text) => Value::from(String::from_utf8_lossy(text)),
                _ => Value::Null,
            };
            row.insert(name.clone(), value);
        }
        all.push(row);
    }
    Ok(all)
}

/// Replaces the row with the same key. Java's catalog lacks a column that ours has.
pub(super) fn put(database: &Connection, table: &str, row: &Row) -> rusqlite::Result<()> {
    let mut names = columns(database, table)?;
    names.retain(|name| row.contains_key(name));
    let cells = names.iter().map(|name| match &row[name] {
        Value::String(text) => Cell::Text(text.clone()),
        other => other.as_i64().map_or(Cell::Null, Cell::Integer),
    });
    let (list, places) = (names.join("\", \""), vec!["?"; names.len()].join(", "));
    let sql = format!("INSERT OR REPLACE INTO {table} (\"{list}\") VALUES ({places})");
    database.execute(&sql, params_from_iter(cells)).map(drop)
}

fn columns(database: &Connection, table: &str) -> rusqlite::Result<Vec<String>> {
    let mut query = database.prepare_cached("SELECT name FROM pragma_table_info(?1)")?;
    query.query_map([table], |row| row.get(0))?.collect()
}

fn exists(database: &Connection, table: &str) -> rusqlite::Result<bool> {
    let mut query = database.prepare_cached("SELECT 1 FROM sqlite_master WHERE name = ?1")?;
    query.exists([table])
}
