//! Watches for problems that don't stop the stream: a slot that fills the disk, and tables that come or go.

use std::collections::BTreeSet;

use tokio::time::Instant;

use super::catalog::{self, SlotEntry, TableEntry};
use super::error::{CaptureError, LOCK_TIMEOUT, Result, list};
use super::identity::Survey;
use super::limits::MONITOR_INTERVAL;
use super::publication;
use super::session::Session;
use super::settings::Settings;

#[derive(Default)]
pub struct Monitor {
    checked: Option<Instant>,
    /// The captured tables at the first check.
    expected: Option<Vec<String>>,
    /// The transactions that were writing at the last check.
    writers: BTreeSet<String>,
    pub warnings: Vec<String>,
}

impl Monitor {
    /// Returns the new tables that the connector can publish now.
    pub async fn check_if_due(
        &mut self,
        session: &mut Session,
        settings: &Settings,
    ) -> Result<Vec<TableEntry>> {
        if self
            .checked
            .is_some_and(|checked| checked.elapsed() < MONITOR_INTERVAL)
        {
            return Ok(Vec::new());
        }
        let slot = catalog::slot(session, &settings.slot).await?;
        let mut warnings = Vec::from_iter(slot.and_then(|slot| slot_warning(settings, &slot)));
        let mut new = Vec::new();
        if let Some(survey) = survey_unless_locked(session, settings).await? {
            warnings.extend(survey.warnings());
            warnings.extend(self.table_warnings(settings, &survey.tables));
            let obstacles = survey.obstacles();
            new = survey.tables;
            new.retain(|table| {
                table.is_due(settings) && !obstacles.contains_key(&table.oid) && table.is_permitted
            });
        }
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
        for warning in warnings
            .iter()
            .filter(|warning| !self.warnings.contains(warning))
        {
            tracing::warn!("{warning}");
        }
        (self.warnings, self.checked) = (warnings, Some(Instant::now()));
        Ok(new)
    }

    fn table_warnings(&mut self, settings: &Settings, tables: &[TableEntry]) -> Vec<String> {
        let names = |test: &dyn Fn(&TableEntry) -> bool| {
            Vec::from_iter(
                tables
                    .iter()
                    .filter(|table| test(table))
                    .map(TableEntry::full_name),
            )
        };
        let mut captured = names(&|table| table.is_captured(settings));
        captured.sort_unstable();
        let mut gone = self
            .expected
            .get_or_insert_with(|| captured.clone())
            .clone();
        gone.retain(|name| captured.binary_search(name).is_err());
        let has_partitions = tables
            .iter()
            .any(|table| table.is_partition && table.is_captured(settings));
        let is_left_out = |table: &TableEntry| {
            table.published.is_none() && settings.captures(&table.schema, &table.name)
        };
        let findings = [
            (
                gone,
                "dropped, renamed or removed from the publication. If that was intended, restart the task",
            ),
            (
                names(&|table| table.is_due(settings) && !table.is_permitted),
                "not captured, because database.user must own the table and the publication, and be able to read all rows",
            ),
            (
                names(&|table| {
                    table.is_partitioned
                        && !table.is_partition
                        && !has_partitions
                        && is_left_out(table)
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

/// Listing a publication can wait for an `ALTER TABLE`, which waits for our snapshot. PostgreSQL can't detect that deadlock.
async fn survey_unless_locked<'a>(
    session: &mut Session,
    settings: &'a Settings,
) -> Result<Option<Survey<'a>>> {
    session
        .execute("BEGIN; SET LOCAL lock_timeout = '50ms'")
        .await?;
    let survey = match publication::survey(session, settings).await {
        Err(CaptureError::Server { code, .. }) if code == LOCK_TIMEOUT => {
            session.finish().await?;
            None
        }
        listed => Some(listed?),
    };
    session.execute("ROLLBACK").await?;
    Ok(survey)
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
