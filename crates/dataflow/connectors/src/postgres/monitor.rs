//! Watches for problems that don't stop the stream: a slot that fills the disk, and tables that come, go or change without events.

use std::collections::BTreeSet;

use tokio::time::Instant;

use super::captured_tables::CapturedTables;
use super::catalog::{self, SlotEntry, TableEntry, TableName};
use super::error::{CaptureError, LOCK_TIMEOUT, Result};
use super::limits::MONITOR_INTERVAL;
use super::session::Session;
use super::settings::Settings;
use super::{facts, publication};
use crate::cdc::incremental::missing_table;
use crate::cdc::limits::LISTED_MAX;
use crate::cdc::warnings::list;

#[derive(Default)]
pub struct Monitor {
    checked: Option<Instant>,
    /// The names of the tables that have gone since the task started.
    gone: BTreeSet<String>,
    /// The transactions that were writing at the last check.
    writers: BTreeSet<String>,
    /// The warnings of the last look that no lock prevented.
    table_warnings: Vec<String>,
    pub warnings: Vec<String>,
}

impl Monitor {
    pub fn make_due(&mut self) {
        self.checked = None;
    }

    pub fn is_due(&self) -> bool {
        (self.checked).is_none_or(|checked| checked.elapsed() >= MONITOR_INTERVAL)
    }

    /// Returns the new tables that the connector can publish now.
    pub async fn check_if_due(
        &mut self,
        session: &mut Session,
        settings: &Settings,
        captured_tables: Option<&mut CapturedTables>,
    ) -> Result<Vec<TableEntry>> {
        if !self.is_due() {
            return Ok(Vec::new());
        }
        let slot = catalog::slot(session, &settings.slot).await?;
        let mut warnings = Vec::from_iter(slot.and_then(|slot| slot_warning(settings, &slot)));
        // A look can wait for an `ALTER TABLE`, which waits for our snapshot. PostgreSQL can't detect that deadlock.
        session
            .execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SET LOCAL lock_timeout = '50ms'")
            .await?;
        let mut new = match self.look(session, settings, captured_tables).await {
            Err(CaptureError::Server { code, .. }) if code == LOCK_TIMEOUT => Vec::new(),
            looked => looked?,
        };
        session.roll_back().await?;
        warnings.extend(self.table_warnings.iter().cloned());
        // A snapshot would wait for a long transaction, and the changes of all other tables would wait with it.
        let earlier = std::mem::replace(&mut self.writers, catalog::writers(session).await?);
        if let Some(id) = earlier.intersection(&self.writers).next()
            && !new.is_empty()
        {
            let names = list(&Vec::from_iter(
                new.drain(..).map(|table| table.full_name()),
            ));
            warnings.push(format!(
                "{names}: not captured until the long transaction {id} ends, or the task restarts"
            ));
        }
        log_new(&warnings, &self.warnings);
        (self.warnings, self.checked) = (warnings, Some(Instant::now()));
        Ok(new)
    }

    async fn look(
        &mut self,
        session: &mut Session,
        settings: &Settings,
        mut captured_tables: Option<&mut CapturedTables>,
    ) -> Result<Vec<TableEntry>> {
        let survey = publication::survey(session, settings).await?;
        let conflicts = publication::conflicts(settings, &survey)?;
        let mut unlogged = catalog::unlogged(session).await?;
        unlogged.retain(|table| settings.captures(&table.schema, &table.name));
        if let Some(captured_tables) = &mut captured_tables {
            let dropped = || CaptureError::PublicationDropped(settings.publication.clone());
            let horizon = survey.horizon().ok_or_else(dropped)?;
            let found = facts::read(session, settings, &survey, &captured_tables.parts()).await?;
            self.gone
                .extend(captured_tables.look(settings, horizon, found));
            // A source of SQL tells only the readers of such a table.
            self.gone.retain(|_| settings.tables_topic.is_none());
        }
        let mut warnings = survey.warnings();
        warnings.extend(self.findings(
            settings,
            &survey.tables,
            &unlogged,
            captured_tables.as_deref(),
        ));
        let refused = survey.tables.iter().filter_map(|table| {
            let (name, conflict) = (table.full_name(), conflicts.get(&table.oid)?);
            Some(format!("{name}: not captured, because {conflict}"))
        });
        warnings.extend(refused.take(LISTED_MAX));
        let streamed = survey
            .tables
            .iter()
            .filter(|table| table.published.is_some() || table.is_due(settings));
        warnings.extend(missing_table(settings, streamed.map(TableEntry::full_name)));
        let awaiting = survey.awaiting();
        let waiting = survey.tables.iter();
        let waiting = waiting.filter(|it| it.is_due(settings) && awaiting.contains(&it.oid));
        let waiting = Vec::from_iter(waiting.map(TableEntry::full_name));
        warnings.extend((!waiting.is_empty()).then(|| {
            let names = list(&waiting);
            format!("{names}: captured as soon as no long transaction uses the table")
        }));
        self.table_warnings = warnings;
        let blockers = survey.blockers();
        let mut new = survey.tables;
        new.retain(|table| {
            table.is_due(settings)
                && !blockers.contains_key(&table.oid)
                && !conflicts.contains_key(&table.oid)
                && !awaiting.contains(&table.oid)
                && table.is_permitted
        });
        Ok(new)
    }

    fn findings(
        &mut self,
        settings: &Settings,
        tables: &[TableEntry],
        unlogged: &[TableName],
        captured_tables: Option<&CapturedTables>,
    ) -> Vec<String> {
        let names = |test: &dyn Fn(&TableEntry) -> bool| {
            Vec::from_iter(
                tables
                    .iter()
                    .filter(|table| test(table))
                    .map(TableEntry::full_name),
            )
        };
        for name in names(&|table| table.is_captured(settings) || table.is_due(settings)) {
            self.gone.remove(&name);
        }
        // The user has taken these out of the options.
        for name in names(&|table| !settings.captures(&table.schema, &table.name)) {
            self.gone.remove(&name);
        }
        let has_partitions = tables
            .iter()
            .any(|table| table.is_partition && table.is_captured(settings));
        let is_left_out =
            |table: &TableEntry| table.published.is_none() && table.is_chosen(settings);
        // Without a list, the publication chooses the tables.
        let is_expected = |table: &TableEntry| {
            let topic = settings.topic(&table.schema, &table.name);
            !settings.config.text("table.include.list").is_empty()
                || captured_tables.is_some_and(|captured_tables| captured_tables.has_topic(&topic))
        };
        let is_filtered = settings.publication_mode() == "filtered";
        let findings = [
            (
                names(&|table| table.is_wanted(settings) && table.lacks_key(settings)),
                "not captured, because the table is partitioned or has lost its key, or the source has transforms. Add a primary key that isn't deferrable, or name the table in table.exclude.list",
            ),
            (
                Vec::from_iter(self.gone.iter().cloned()),
                "dropped, renamed or removed from the publication. Its copies keep their rows. If that was intended, restart the task",
            ),
            (
                names(&|table| table.is_due(settings) && !table.is_permitted),
                "not captured, because database.user must own the table and the publication, and be able to read all rows",
            ),
            (
                names(&|table| {
                    !is_filtered
                        && is_left_out(table)
                        && table.is_wanted(settings)
                        && is_expected(table)
                }),
                "not captured, because the publication lacks the table. Add it there, or leave it out of the options",
            ),
            (
                Vec::from_iter(
                    unlogged
                        .iter()
                        .map(|table| format!("{}.{}", table.schema, table.name)),
                ),
                "not captured, because the table is unlogged. Run ALTER TABLE with SET LOGGED, or leave it out of the options",
            ),
            (
                names(&|table| {
                    let is_root = table.is_partitioned && !table.is_partition;
                    let has_other_cause = table.is_due(settings) || table.lacks_key(settings);
                    is_root && !has_partitions && !has_other_cause && is_left_out(table)
                }),
                "partitioned, and no partition is captured. Include the partitions, or set publish.via.partition.root=true",
            ),
        ];
        let found = findings.iter().filter(|(names, _)| !names.is_empty());
        found
            .map(|(names, finding)| format!("{}: {finding}", list(names)))
            .collect()
    }
}

pub fn log_new(warnings: &[String], logged: &[String]) {
    for warning in warnings.iter().filter(|warning| !logged.contains(warning)) {
        tracing::warn!("{warning}");
    }
}

fn slot_warning(settings: &Settings, slot: &SlotEntry) -> Option<String> {
    let held = slot.held_bytes?;
    let danger = match slot.safe_bytes {
        Some(safe) if safe < held => format!(
            "max_slot_wal_keep_size ends it after {} MiB more",
            safe.max(0) >> 20
        ),
        _ if held > settings.config.number::<i64>("slot.warning.bytes") => {
            "that can fill the server's disk".to_owned()
        }
        _ => return None,
    };
    Some(format!(
        "the replication slot {} holds {} MiB of WAL, and {danger}. Look for a long transaction, a running snapshot or a slow connector",
        settings.slot,
        held >> 20
    ))
}
