//! Prepares the publication.
//!
//! Invariant: the connector never publishes a table, or sets a replica identity, if the application's updates would then fail.
//! It removes a table only from a publication of its own, because other connectors may share any other.
//!
//! Invariant: a table is published only if the stored position says that it is still to be copied. Otherwise, after a kill, nothing would
//! show that its earlier rows are missing.

use std::collections::BTreeMap;

use super::catalog::{self, TableEntry};
use super::error::{CaptureError, LOCK_TIMEOUT, Result};
use super::identity::{ReplicaIdentityError, Survey, by_identity_error};
use super::limits::LOCK_REFUSALS_MAX;
use super::position::Position;
use super::session::{Session, identifier, literal};
use super::settings::Settings;
use super::{lock, table};

/// `None` if the publication doesn't exist.
pub async fn oid(session: &mut Session, settings: &Settings) -> Result<Option<u32>> {
    let name = literal(&settings.publication);
    let [oid] = session
        .row(&format!(
            "SELECT (SELECT oid FROM pg_publication WHERE pubname = {name})"
        ))
        .await?;
    Ok(oid.parse().ok())
}

/// The tables that are due, but whose records would mix with others. Fails if those of captured tables mix already.
pub fn conflicts(settings: &Settings, survey: &Survey) -> Result<BTreeMap<u32, CaptureError>> {
    let (mut owners, mut conflicts) = (BTreeMap::new(), BTreeMap::new());
    let tables = survey.tables.iter();
    let captured = tables.clone().filter(|table| table.is_captured(settings));
    for table in captured.chain(tables.filter(|table| table.is_due(settings))) {
        // From version 18 on, such a key is a replica identity error, or it is sent.
        if table.has_generated_key
            && table.generated.is_empty()
            && table.published.is_none()
            && !matches!(survey.autoset(table), Some(Ok(_)))
        {
            conflicts.insert(table.oid, CaptureError::GeneratedKey(table.full_name()));
            continue;
        }
        let topic = settings.topic(&table.schema, &table.name);
        let owner: &TableEntry = owners.entry(topic.clone()).or_insert(table);
        if owner.oid != table.oid {
            let tables = [owner.full_name(), table.full_name()];
            let error = CaptureError::SharedTopic { tables, topic };
            if table.published.is_some() {
                return Err(error);
            }
            conflicts.insert(table.oid, error);
        }
    }
    Ok(conflicts)
}

pub async fn survey<'a>(session: &mut Session, settings: &'a Settings) -> Result<Survey<'a>> {
    let tables = catalog::tables(session, &settings.publication, None).await?;
    Ok(Survey::new(
        settings,
        tables,
        catalog::publications(session).await?,
    ))
}

/// `None` if a migration has locked a table. It may wait for our snapshot, and PostgreSQL can't detect that deadlock.
pub async fn survey_if_free<'a>(
    session: &mut Session,
    settings: &'a Settings,
) -> Result<Option<Survey<'a>>> {
    session
        .execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SET LOCAL lock_timeout = '50ms'")
        .await?;
    let found = match survey(session, settings).await {
        Err(CaptureError::Server { code, .. }) if code == LOCK_TIMEOUT => None,
        found => Some(found?),
    };
    session.roll_back().await?;
    Ok(found)
}

pub async fn prepare(
    session: &mut Session,
    settings: &Settings,
    resumed: Option<&Position>,
) -> Result<()> {
    // Connectors that start together take turns. After an error, the end of the session frees the lock.
    session.execute("BEGIN; SET LOCAL lock_timeout = '5s'; SELECT pg_advisory_lock(hashtext('mainstem publication')); COMMIT").await?;
    // The publication has the list of the identities to undo.
    if settings.owns_publication() {
        create(session, settings).await?;
    }
    set_identities(session, settings, resumed).await?;
    create(session, settings).await?;
    add_tables(session, settings, resumed).await?;
    let survey = survey(session, settings).await?;
    conflicts(settings, &survey)?;
    let mut tables = survey.tables;
    tables.retain(|table| table.is_captured(settings));
    for table in &tables {
        let topic = settings.topic(&table.schema, &table.name);
        (settings.hidden_keys).assign(&topic, !table.has_hidden_key(settings));
    }
    let is_empty = tables
        .iter()
        .all(|table| settings.is_signal_table(&table.full_name()));
    let needs_tables = settings.publication_mode() == "filtered" && settings.tables_topic.is_none();
    if is_empty && resumed.is_none() && needs_tables {
        return Err(CaptureError::NoTables);
    }
    // A wrong key is easy to fix now. Once the WAL has changes without it, only a new snapshot helps.
    for entry in tables.iter().filter(|table| {
        (table.identity == 'i' || table.has_generated_key || !settings.keys.is_empty())
            && !table.has_hidden_key(settings)
    }) {
        let (relation, columns) = entry.describe(session).await?;
        table::check_key(settings, &relation, &columns)?;
    }
    session
        .execute("SELECT pg_advisory_unlock(hashtext('mainstem publication'))")
        .await
}

/// True if every table must be captured from the start. Otherwise one that is in use, or can't be published, is left for later.
fn needs_all(settings: &Settings, resumed: Option<&Position>) -> bool {
    resumed.is_none() && settings.tables_topic.is_none()
}

/// Skips an identity that would harm the application. The monitor warns about it.
async fn set_identities(
    session: &mut Session,
    settings: &Settings,
    resumed: Option<&Position>,
) -> Result<()> {
    let survey = survey(session, settings).await?;
    let work = (survey.steps(settings.tables_topic.is_none()), survey.undo());
    // A stream that could continue mustn't wait.
    let refusals_max = resumed.map_or(LOCK_REFUSALS_MAX, |_| 1);
    match lock::take_all(session, settings, work, refusals_max)
        .await?
        .pop()
    {
        Some(step) if needs_all(settings, resumed) => Err(CaptureError::InUse(step.sql)),
        _ => Ok(()),
    }
}

/// Creates the publication if it is missing.
async fn create(session: &mut Session, settings: &Settings) -> Result<()> {
    if oid(session, settings).await?.is_some() {
        return Ok(());
    }
    let scope = match settings.publication_mode() {
        "disabled" => return Err(CaptureError::NoPublication(settings.publication.clone())),
        "all_tables" => {
            let survey = survey(session, settings).await?;
            refuse(&survey.blockers(), survey.leaves()).map(|()| "FOR ALL TABLES")?
        }
        _ => "",
    };
    // From version 18 on, updates fail if a full identity has a generated column that isn't published.
    let generated = match settings.owns_publication() && catalog::version(session).await? >= 18 {
        true => ", publish_generated_columns = stored",
        false => "",
    };
    let name = identifier(&settings.publication);
    let via_root = settings.config.boolean("publish.via.partition.root");
    let options = format!("publish_via_partition_root = {via_root}{generated}");
    session
        .execute(&format!(
            "CREATE PUBLICATION {name} {scope} WITH ({options})"
        ))
        .await
}

async fn add_tables(
    session: &mut Session,
    settings: &Settings,
    resumed: Option<&Position>,
) -> Result<()> {
    let survey = survey(session, settings).await?;
    let (blockers, awaiting) = (survey.blockers(), survey.awaiting());
    let mut conflicts = conflicts(settings, &survey)?;
    let mut tables = Vec::from_iter(survey.tables.iter().filter(|table| table.is_due(settings)));
    if !needs_all(settings, resumed) {
        let is_ahead =
            |oid| resumed.is_none_or(|it| it.copied.as_ref().is_some_and(|it| !it.has_begun(oid)));
        // A new table that can't be published must not stop the others. The monitor warns about it.
        tables.retain(|table| {
            is_ahead(table.oid)
                && !blockers.contains_key(&table.oid)
                && !conflicts.contains_key(&table.oid)
                && !awaiting.contains(&table.oid)
                && table.is_permitted
        });
    } else if let Some((_, conflict)) = conflicts.pop_first() {
        return Err(conflict);
    }
    refuse(&blockers, tables.iter().copied())?;
    let name = identifier(&settings.publication);
    for table in tables {
        let sql = format!("ALTER PUBLICATION {name} ADD TABLE {}", table.sql());
        let is_added = !awaiting.contains(&table.oid) && lock::attempt(session, &sql).await?;
        if !is_added && needs_all(settings, resumed) {
            return Err(CaptureError::InUse(sql));
        }
    }
    Ok(())
}

/// Fails if one of the tables has a blocker.
fn refuse<'a>(
    blockers: &BTreeMap<u32, ReplicaIdentityError>,
    tables: impl Iterator<Item = &'a TableEntry>,
) -> Result<()> {
    match by_identity_error(tables, |table| blockers.get(&table.oid).copied()).pop_first() {
        Some((identity_error, tables)) => Err(CaptureError::Unpublishable {
            tables,
            identity_error,
        }),
        None => Ok(()),
    }
}
