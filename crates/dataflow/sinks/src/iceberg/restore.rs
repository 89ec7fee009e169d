//! Brings a lost or stale catalog up to the newest [`Backup`] in its lake.
//!
//! The backup has every commit of the sinks, but not the later commits of other programs. Those are found in the folders of the tables. A metadata
//! file there doesn't prove that its commit has succeeded, so a sink's table gets a warning if we take one.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use futures::TryStreamExt;
use iceberg::{NamespaceIdent, TableIdent};
use rusqlite::Connection;
use serde_json::Value;

use super::backup::{self, Backup, COMMITS, NAMESPACES, Row, TABLES};
use super::catalog::{SqliteCatalog, WARNING, unless_lasting};
use super::document::Document;
use super::snapshot::{is_ours, latest_ms};
use super::{Update, names, targets};
use crate::{Objects, SinkError};

const LOCATION: &str = "metadata_location";
const NAME: [&str; 3] = ["catalog_name", "table_namespace", "table_name"];
const DROP: &str = "DELETE FROM iceberg_tables WHERE catalog_name = ?1 AND table_namespace = ?2 AND table_name = ?3";

const UNPROVEN: &str = "the catalog was rebuilt from its backup, which lacked this table's last commits; their files don't show if they succeeded, so rows may be missing or there twice";
const FORKED: &str = "the catalog was rebuilt from its backup, and the commits that another program had made in the stale catalog were undone";

/// The caller holds the catalog's lock, and has created the table of positions.
pub(super) async fn restore(catalog: &SqliteCatalog, backup: &Backup) -> Result<(), SinkError> {
    restore_positions(&catalog.database().connection, backup)?;
    let present = backup::rows(&catalog.database().connection, TABLES)?;
    let mut present = present
        .iter()
        .map(|row| (name(row), text(row, LOCATION)))
        .collect::<BTreeMap<_, _>>();
    for row in backup.rows(TABLES) {
        let own = present.remove(&name(row));
        restore_table(catalog, row, own).await?;
    }
    // Each of the others was dropped or renamed before the backup, or created after it.
    for (name, location) in present {
        let is_dropped = match read(catalog, location).await? {
            Some(found) => latest_ms(&found.metadata) < backup.written_ms,
            None => is_missing(catalog, location).await?,
        };
        if is_dropped {
            catalog.database().connection.execute(DROP, name)?;
        }
    }
    Ok(())
}

fn restore_positions(database: &Connection, backup: &Backup) -> rusqlite::Result<()> {
    database.execute_batch(targets::CREATE)?;
    // The backup of another warehouse may have brought newer positions.
    let ahead = raise(database, backup, COMMITS, ["writer", "count"])?;
    let rows = |table| {
        let rows = backup.rows(table).iter();
        rows.filter(|row| !ahead.contains(&backup::writer_of(text(row, "connector"))))
    };
    for row in rows(targets::POSITIONS) {
        database.execute(targets::UNBIND, [text(row, "connector")])?;
        backup::put(database, targets::POSITIONS, row)?;
    }
    rows(targets::TARGETS).try_for_each(|row| backup::put(database, targets::TARGETS, row))?;
    let mut namespaces = backup.rows(NAMESPACES).iter();
    namespaces.try_for_each(|row| backup::put(database, NAMESPACES, row))
}

/// Raises counters to those of the backup. Returns the keys of those that are higher.
fn raise(
    database: &Connection,
    backup: &Backup,
    table: &str,
    [key, counter]: [&str; 2],
) -> rusqlite::Result<BTreeSet<String>> {
    let count = |row: &Row| row.get(counter).and_then(Value::as_i64);
    let own = backup::rows(database, table)?;
    let mut own = own
        .iter()
        .map(|row| (text(row, key), count(row)))
        .collect::<BTreeMap<_, _>>();
    for row in backup.rows(table) {
        if own.get(text(row, key)).is_none_or(|own| *own <= count(row)) {
            own.remove(text(row, key));
            backup::put(database, table, row)?;
        }
    }
    Ok(own.into_keys().map(str::to_owned).collect())
}

/// `own` is the table's location in the stale catalog.
async fn restore_table(
    catalog: &SqliteCatalog,
    row: &Row,
    own: Option<&str>,
) -> Result<(), SinkError> {
    let saved = text(row, LOCATION);
    let Some(newest) = newest(catalog, saved).await? else {
        // Unless its files are gone, the table is a view, or in another store. Then only the names show which version is newer.
        let is_behind = own.is_none_or(|own| version(own) <= version(saved));
        if is_behind && !is_missing(catalog, saved).await? {
            backup::put(&catalog.database().connection, TABLES, row)?;
        }
        return Ok(());
    };
    let mut doubt = (newest.location() != saved).then_some(UNPROVEN);
    if let Some(own) = own
        && let Some(own) = read(catalog, own).await?
    {
        let is_later = latest_ms(&own.metadata) > latest_ms(&newest.metadata);
        if own.location() == newest.location() || is_later && sink_ms(&own) >= sink_ms(&newest) {
            return Ok(());
        }
        doubt = is_later.then_some(FORKED).or(doubt);
    }
    let mut row = row.clone();
    row.insert(LOCATION.to_owned(), newest.location().into());
    backup::put(&catalog.database().connection, TABLES, &row)?;
    let [catalog_name, namespace, table] = name(&row);
    if let Some(doubt) = doubt.filter(|_| sink_ms(&newest).is_some())
        && catalog_name == catalog.name
    {
        let namespace = NamespaceIdent::from_strs(namespace.split('.'))?;
        let mut update = Update::default();
        update.set(HashMap::from([(WARNING.to_owned(), doubt.to_owned())]));
        let table = TableIdent::new(namespace, table.to_owned());
        catalog.update(&table, &update).await?;
    }
    Ok(())
}

/// The version of a table that other programs have made of the `saved` one.
async fn newest(catalog: &SqliteCatalog, saved: &str) -> Result<Option<Document>, SinkError> {
    if !is_near(catalog, saved) {
        return Ok(None);
    }
    let known = read(catalog, saved).await?;
    let (Some((folder, _)), Some(first)) = (saved.rsplit_once('/'), version(saved)) else {
        return Ok(known);
    };
    let listed = catalog.objects.list(folder).try_collect::<Vec<_>>().await;
    // A table that is hidden as a whole may be another team's. But if only its later versions are hidden, the saved one would undo their commits.
    let mut later = match known {
        Some(_) => listed?,
        None => unless_lasting(listed)?.unwrap_or_default(),
    };
    later.retain(|file| version(&file.location) > Some(first));
    later.sort_by_key(|file| (version(&file.location), file.modified_ms));
    let since = known.as_ref().map(|it| latest_ms(&it.metadata));
    let uuid = known.as_ref().map(|it| it.metadata.uuid());
    for file in later.iter().rev() {
        let found = read(catalog, &file.location).await?;
        if found.is_none() && known.is_some() && !is_missing(catalog, &file.location).await? {
            // This fails unless the file is only torn.
            catalog.files.new_input(&file.location)?.read().await?;
        }
        // A dropped table may have left its files in the folder.
        let Some(found) = found.filter(|it| {
            uuid.is_none_or(|uuid| uuid == it.metadata.uuid())
                && Some(latest_ms(&it.metadata)) >= since
        }) else {
            continue;
        };
        let has_failed = match found.metadata.current_snapshot() {
            // The backup lacks the positions of these rows.
            Some(head) if is_ours(head) && Some(head.timestamp_ms()) > since => true,
            Some(head) => is_missing(catalog, head.manifest_list()).await?,
            None => false,
        };
        // Even a failed commit has started from a committed version.
        return match (has_failed, found.metadata.metadata_log().last()) {
            (true, Some(parent)) if version(&parent.metadata_file) > Some(first) => {
                Ok(read(catalog, &parent.metadata_file).await?.or(known))
            }
            (true, _) => Ok(known),
            (false, _) => Ok(Some(found)),
        };
    }
    Ok(known)
}

async fn read(catalog: &SqliteCatalog, location: &str) -> Result<Option<Document>, SinkError> {
    match is_near(catalog, location) {
        true => unless_lasting(Document::read(&catalog.files, location).await),
        false => Ok(None),
    }
}

async fn is_missing(catalog: &SqliteCatalog, location: &str) -> Result<bool, SinkError> {
    Ok(is_near(catalog, location)
        && unless_lasting(catalog.files.exists(location).await)? == Some(false))
}

/// True in the bucket of our warehouse, or on disk like it. The sink may have no way to another store, and would wait for it forever.
fn is_near(catalog: &SqliteCatalog, location: &str) -> bool {
    let [ours, theirs] = [catalog.warehouse.as_str(), location]
        .map(|it| it.split('/').nth(2).filter(|_| Objects::is_remote(it)));
    ours == theirs
}

/// The time of the last snapshot that a sink has made.
fn sink_ms(version: &Document) -> Option<i64> {
    let ours = version.metadata.snapshots().filter(|it| is_ours(it));
    ours.map(|snapshot| snapshot.timestamp_ms()).max()
}

/// The 7 of `00007-<random id>.metadata.json`.
fn version(location: &str) -> Option<u64> {
    let name = names::of(location).strip_suffix(".metadata.json")?;
    name.split_once('-')?.0.parse().ok()
}

fn name(row: &Row) -> [&str; 3] {
    NAME.map(|column| text(row, column))
}

fn text<'a>(row: &'a Row, column: &str) -> &'a str {
    row.get(column).and_then(Value::as_str).unwrap_or_default()
}
