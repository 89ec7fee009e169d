//! Prepares the publication.
//!
//! Invariant: the connector never publishes a table without a replica identity, because the application's updates would fail.
//! It never removes a table either, because other connectors may share the publication.

use super::catalog::{self, TableEntry};
use super::error::{CaptureError, Result};
use super::session::{Session, commas, identifier, literal};
use super::settings::Settings;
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

pub async fn prepare(session: &mut Session, settings: &Settings, is_resuming: bool) -> Result<()> {
    // Connectors that start together take turns. The timeout keeps the application from queueing behind our locks.
    session.execute("BEGIN; SET LOCAL lock_timeout = '5s'; SELECT pg_advisory_xact_lock(hashtext('mainstem publication'))").await?;
    set_identities(session, settings).await?;
    publish(session, settings).await?;
    let mut tables = catalog::tables(session, &settings.publication).await?;
    tables.retain(|table| table.is_captured(settings));
    if tables.is_empty() && !is_resuming && mode(settings) == "filtered" {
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
        let name = table.full_name();
        if let Some(wanted) = settings
            .identities
            .iter()
            .find(|wanted| wanted.tables.is_match(&name))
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

async fn publish(session: &mut Session, settings: &Settings) -> Result<()> {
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
    tables.retain(|table| table.published.is_none() && table.is_wanted(settings));
    if mode(settings) == "filtered" && !tables.is_empty() {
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
