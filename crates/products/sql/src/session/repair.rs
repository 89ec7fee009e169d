//! `REBUILD` of a sink, or of what a database's source has captured. The statement stores a request, and the job's worker repairs the copy.

use std::time::{Duration, Instant};

use mainstem_jobs::reconcile::{ReconcileOutcome, ReconcileVerdict};
use mainstem_syntax::error::SqlError;

use super::{GLANCE, Session};
use crate::catalog::definitions::{Definition, Details};
use crate::catalog::permission::{PermissionError, require_admin};
use crate::jobs::report::{JobReport, JobState};
use crate::jobs::stored_sink::stored_sink;

impl Session {
    /// Returns the confirmation.
    pub(super) async fn rebuild_sink(
        &mut self,
        name: &str,
        old: &Definition,
    ) -> Result<String, SqlError> {
        check_running(name, old)?;
        let catalog = self.catalog().await?;
        catalog.check_settled([name].into_iter())?;
        let sink = stored_sink(old, &catalog)?;
        if !sink.has_table() && !sink.is_idempotent() {
            let message = format!(
                "the target of {name} can't be read back, and would get every row a second time"
            );
            return Err(SqlError::new(message)
                .hint("to send all rows again, drop the sink and create it again"));
        }
        self.change(name, |mut it| {
            it.sink_mut()
                .iter_mut()
                .for_each(|sink| sink.is_repair_due = true);
            it.restarts += 1;
            it
        })
        .await?;
        self.audit("sql.rebuild", name, None, None);
        self.first_report(name).await?;
        let mut report = self.await_request(name, None).await?;
        // The request ends a moment before its outcome is reported.
        let began = Instant::now();
        while sink.has_table()
            && !has_ended(&report)
            && began.elapsed() < crate::limits::REFILL_WAIT
        {
            tokio::time::sleep(GLANCE).await;
            report = self.first_report(name).await?;
        }
        self.confirm_rebuilt(name, report)
    }

    /// Waits until a sink has done what its definition requests, or can't go on.
    pub(super) async fn await_request(
        &mut self,
        name: &str,
        max_wait: Option<Duration>,
    ) -> Result<JobReport, SqlError> {
        let began = Instant::now();
        loop {
            let catalog = self.catalog().await?;
            let sink = catalog.get(name).and_then(Definition::sink);
            let is_due = sink.is_some_and(|it| it.is_repair_due || !it.earlier.is_empty());
            let report = self.first_report(name).await?;
            if !is_due || has_ended(&report) || max_wait.is_some_and(|it| began.elapsed() > it) {
                return Ok(report);
            }
            tokio::time::sleep(5 * GLANCE).await;
        }
    }

    /// Repairs the copy that a connector writes. `table` limits a source to one of its tables.
    pub(super) async fn rebuild_connector(
        &mut self,
        name: &str,
        table: Option<&str>,
    ) -> Result<String, SqlError> {
        require_admin(&self.rights, PermissionError::Database)?;
        let all = self.connected().await?.definitions.catalog().await?;
        all.connector(name)
            .map_or(Ok(()), |it| check_running(name, it))?;
        let ask = |wish: Option<&str>| {
            let wish = wish.map(str::to_owned);
            move |it: &mut Definition| {
                if let Details::Connector { rebuilds, .. } = &mut it.details {
                    rebuilds.clone_from(&wish);
                }
            }
        };
        self.change_connector(name, &ask(Some(table.unwrap_or("*"))))
            .await?;
        self.audit("sql.rebuild", table.unwrap_or(name), None, None);
        let report = loop {
            match self.await_connector(name, false).await? {
                Some(report) if !has_ended(&report) => tokio::time::sleep(5 * GLANCE).await,
                ended => break ended,
            }
        };
        self.change_connector(name, &ask(None)).await?;
        self.await_connector(name, false).await?;
        let report = report.ok_or_else(|| SqlError::new(format!("no worker runs {name}")))?;
        self.confirm_rebuilt(table.unwrap_or(name), report)
    }

    fn confirm_rebuilt(&mut self, name: &str, report: JobReport) -> Result<String, SqlError> {
        let Some(outcome) = report.reconciled else {
            return match report.state {
                JobState::Running => Ok(format!("rebuilt {name}")),
                state => Err(SqlError::new(format!(
                    "{name} isn't rebuilt yet, because its job is in the state {state}: {}",
                    report.problem.unwrap_or_default()
                ))),
            };
        };
        let ReconcileOutcome {
            repaired,
            differences,
            equal,
            ..
        } = outcome;
        let reasons = outcome.unchecked.join("; ");
        if outcome.verdict == ReconcileVerdict::Different {
            let colon = if reasons.is_empty() { "" } else { ": " };
            let message = format!(
                "{name} has {repaired} repaired rows, and {differences} that still differ{colon}{reasons}"
            );
            return Err(
                SqlError::new(message).hint(format!("to list them: mainstem reconcile {name}"))
            );
        } else if !outcome.has_compared_without_difference() {
            return Err(SqlError::new(format!(
                "{name} can't be compared with its input: {reasons}"
            )));
        }
        self.warnings.extend(outcome.unchecked);
        Ok(format!(
            "rebuilt {name}: repaired keys: {repaired}, equal rows: {equal}"
        ))
    }
}

/// True if the repair has an outcome, or the job doesn't run.
fn has_ended(report: &JobReport) -> bool {
    report.reconciled.is_some() || !matches!(report.state, JobState::Starting | JobState::Running)
}

fn check_running(name: &str, job: &Definition) -> Result<(), SqlError> {
    match job.is_paused || job.is_held {
        true => {
            Err(SqlError::new(format!("{name} is paused")).hint(format!("first: RESUME {name}")))
        }
        false => Ok(()),
    }
}
