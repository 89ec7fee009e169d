//! Prepares the publication.
//!
//! Invariant: the connector never publishes a table without a replica identity, because the application's updates would fail.
//! It never removes a table either, because other connectors may share the publication.
//!
//! Invariant: a table is published only if the stored position says that it is still to be copied. Otherwise, after a kill, nothing would
//! show that its earlier rows are missing.

use super::catalog::{self, TableEntry};
use super::error::{CaptureError, Result};
use super::position::Position;
use super::session::{Session, commas, identifier, literal};
use super::settings::{Identity, Settings};
use super::table;

pub async fn exists(session: &mut Session, settings: &Settings) -> Result<bool> {
    let name = literal(&settings.publication);
    let [count] = session
        .row(&format!(
            "SELECT count(*) FROM pg_publication WHERE pubname = {name}"
        ))
        .await?;
    Ok(count != "0")
}

/// True if it is the connector's job to add this table.
pub fn lacks(settings: &Settings, table: &TableEntry) -> bool {
    mode(settings) == "filtered" && table.published.is_none() && table.is_wanted(settings)
}

/// True if the table has a replica identity, or [`prepare`] will give it one.
pub fn gets_identity(settings: &Settings, table: &TableEntry) -> bool {
    let is_full = |wanted: &Identity| wanted.code == 'f' && !table.is_partitioned;
    table.has_identity || wanted_identity(settings, table).is_some_and(is_full)
}

pub async fn prepare(
    session: &mut Session,
    settings: &Settings,
    resumed: Option<&Position>,
) -> Result<()> {
    // Connectors that start together take turns. The timeout limits how long our locks can block the application.
    session.execute("BEGIN; SET LOCAL lock_timeout = '5s'; SELECT pg_advisory_xact_lock(hashtext('mainstem publication'))").await?;
    set_identities(session, settings)
        .await
        .map_err(CaptureError::of_listed_table)?;
    publish(session, settings, resumed)
        .await
        .map_err(CaptureError::of_listed_table)?;
    let mut tables = catalog::tables(session, &settings.publication).await?;
    tables.retain(|table| table.is_captured(settings));
    if tables.is_empty() && resumed.is_none() && mode(settings) == "filtered" {
        return Err(CaptureError::NoTables);
    }
    // A wrong key is easy to fix now. Once the WAL has changes without it, only a new snapshot helps.
    for entry in tables
        .iter()
        .filter(|table| table.identity == 'i' || !settings.keys.is_empty())
    {
        let columns = catalog::columns(session, entry.oid).await?;
        table::check_key(settings, &entry.relation(&columns), &columns)?;
    }
    session.execute("COMMIT").await
}

async fn set_identities(session: &mut Session, settings: &Settings) -> Result<()> {
    for table in catalog::tables(session, &settings.publication).await? {
        if let Some(wanted) = wanted_identity(settings, &table)
            && wanted.code != table.identity
            && settings.captures(&table.schema, &table.name)
        {
            session
                .execute(&format!(
                    "ALTER TABLE {} REPLICA IDENTITY {}",
                    table.sql(),
                    wanted.sql
                ))
                .await?;
        }
    }
    Ok(())
}

fn wanted_identity<'a>(settings: &'a Settings, table: &TableEntry) -> Option<&'a Identity> {
    let name = table.full_name();
    settings
        .identities
        .iter()
        .find(|wanted| wanted.tables.is_match(&name))
}

async fn publish(
    session: &mut Session,
    settings: &Settings,
    resumed: Option<&Position>,
) -> Result<()> {
    let name = identifier(&settings.publication);
    let mut tables = catalog::tables(session, &settings.publication).await?;
    if !exists(session, settings).await? {
        let scope = match mode(settings) {
            "disabled" => return Err(CaptureError::NoPublication(settings.publication.clone())),
            "all_tables" => require_identities(&tables).map(|()| "FOR ALL TABLES")?,
            _ => "",
        };
        let via_root = settings.config.boolean("publish.via.partition.root");
        session
            .execute(&format!(
                "CREATE PUBLICATION {name} {scope} WITH (publish_via_partition_root = {via_root})"
            ))
            .await?;
    }
    tables.retain(|table| lacks(settings, table));
    if let Some(Position { copied, .. }) = resumed {
        let is_ahead = |oid| copied.as_ref().is_some_and(|copied| !copied.has_begun(oid));
        // A new table that can't be published must not stop the others. The monitor warns about it.
        tables.retain(|table| is_ahead(table.oid) && table.has_identity && table.is_permitted);
    }
    if !tables.is_empty() {
        require_identities(&tables)?;
        let added = commas(tables.iter().map(TableEntry::sql));
        session
            .execute(&format!("ALTER PUBLICATION {name} ADD TABLE {added}"))
            .await?;
    }
    Ok(())
}

fn require_identities(tables: &[TableEntry]) -> Result<()> {
    let lacking = tables.iter().filter(|table| !table.has_identity);
    match Vec::from_iter(lacking.map(TableEntry::full_name)) {
        names if names.is_empty() => Ok(()),
        names => Err(CaptureError::NoIdentity(names)),
    }
}

fn mode(settings: &Settings) -> &str {
    settings.config.text("publication.autocreate.mode")
}
