//! Prepares the publication.
//!
//! Invariant: the connector never publishes a table, or sets a replica identity, if the application's updates would then fail.
//! It never removes a table either, because other connectors may share the publication.
//!
//! Invariant: a table is published only if the stored position says that it is still to be copied. Otherwise, after a kill, nothing would
//! show that its earlier rows are missing.

use std::collections::BTreeMap;

use super::catalog::{self, TableEntry};
use super::error::{CaptureError, Result};
use super::identity::{Hazard, Survey, by_hazard};
use super::position::Position;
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

pub async fn survey<'a>(session: &mut Session, settings: &'a Settings) -> Result<Survey<'a>> {
    let tables = catalog::tables(session, &settings.publication).await?;
    Ok(Survey::new(
        settings,
        tables,
        catalog::publications(session).await?,
    ))
}

pub async fn prepare(
    session: &mut Session,
    settings: &Settings,
    resumed: Option<&Position>,
) -> Result<()> {
    // Connectors that start together take turns. The timeout limits how long our locks can block the application.
    session.execute("BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = '5s'; SELECT pg_advisory_xact_lock(hashtext('mainstem publication'))").await?;
    set_identities(session, settings)
        .await
        .map_err(CaptureError::of_listed_table)?;
    publish(session, settings, resumed)
        .await
        .map_err(CaptureError::of_listed_table)?;
    let mut tables = catalog::tables(session, &settings.publication).await?;
    tables.retain(|table| table.is_captured(settings));
    if tables.is_empty() && resumed.is_none() && settings.publication_mode() == "filtered" {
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

/// Skips an identity that would harm the application. The monitor warns about it.
async fn set_identities(session: &mut Session, settings: &Settings) -> Result<()> {
    let survey = survey(session, settings).await?;
    for table in &survey.tables {
        if let Some(Ok(wanted)) = survey.autoset(table) {
            let (table, identity) = (table.sql(), &wanted.sql);
            session
                .execute(&format!("ALTER TABLE {table} REPLICA IDENTITY {identity}"))
                .await?;
        }
    }
    Ok(())
}

async fn publish(
    session: &mut Session,
    settings: &Settings,
    resumed: Option<&Position>,
) -> Result<()> {
    let name = identifier(&settings.publication);
    let survey = survey(session, settings).await?;
    let obstacles = survey.obstacles();
    if !exists(session, settings).await? {
        let scope = match settings.publication_mode() {
            "disabled" => return Err(CaptureError::NoPublication(settings.publication.clone())),
            "all_tables" => refuse(&obstacles, survey.leaves()).map(|()| "FOR ALL TABLES")?,
            _ => "",
        };
        let via_root = settings.config.boolean("publish.via.partition.root");
        session
            .execute(&format!(
                "CREATE PUBLICATION {name} {scope} WITH (publish_via_partition_root = {via_root})"
            ))
            .await?;
    }
    let mut tables = Vec::from_iter(survey.tables.iter().filter(|table| table.is_due(settings)));
    if let Some(Position { copied, .. }) = resumed {
        let is_ahead = |oid| copied.as_ref().is_some_and(|copied| !copied.has_begun(oid));
        // A new table that can't be published must not stop the others. The monitor warns about it.
        tables.retain(|table| {
            is_ahead(table.oid) && !obstacles.contains_key(&table.oid) && table.is_permitted
        });
    }
    if !tables.is_empty() {
        refuse(&obstacles, tables.iter().copied())?;
        let added = commas(tables.iter().map(|table| table.sql()));
        session
            .execute(&format!("ALTER PUBLICATION {name} ADD TABLE {added}"))
            .await?;
    }
    Ok(())
}

/// Fails if one of the tables has an obstacle.
fn refuse<'a>(
    obstacles: &BTreeMap<u32, Hazard>,
    tables: impl Iterator<Item = &'a TableEntry>,
) -> Result<()> {
    match by_hazard(tables, |table| obstacles.get(&table.oid).copied()).pop_first() {
        Some((hazard, tables)) => Err(CaptureError::Unpublishable { tables, hazard }),
        None => Ok(()),
    }
}
