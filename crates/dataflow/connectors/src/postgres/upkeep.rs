//! Follows the application's migrations between the polls of the stream: it gives new tables and partitions their replica identity, and
//! removes a table from the source's own publication as soon as that makes its updates fail.

use tokio::time::Instant;

use super::error::{CaptureError, Result};
use super::limits::{LOCK_PAUSE, UPKEEP_INTERVAL, UPKEEP_REST};
use super::session::Session;
use super::settings::Settings;
use super::{lock, publication};

/// Changes with each new or dropped table, index and column, with each identity, and with the tables of publications. It locks no table.
const STAMP: &str = "SELECT concat(count(*), ' ', sum(xmin::text::int8), ' ', (SELECT sum(xmin::text::int8) FROM pg_publication_rel))
    FROM pg_class WHERE relpersistence = 'p'";

#[derive(Default)]
pub struct Upkeep {
    next_check: Option<Instant>,
    /// The [`STAMP`] of the last round. Empty if the next check must begin another.
    stamp: String,
    has_news: bool,
    /// Set while exclusive locks are put off.
    paused_until: Option<Instant>,
    /// The next round begins after this table, so that a busy one doesn't hold back the others.
    refused: u32,
}

impl Upkeep {
    pub fn make_due(&mut self) {
        self.next_check = None;
    }

    /// True once after the tables of the database have changed.
    pub fn take_news(&mut self) -> bool {
        std::mem::take(&mut self.has_news)
    }

    /// Our own snapshot would refuse every exclusive lock, so they wait until `is_streaming`.
    pub async fn run_if_due(
        &mut self,
        session: &mut Session,
        settings: &Settings,
        is_streaming: bool,
    ) -> Result<()> {
        let began = Instant::now();
        let has_work = settings.owns_publication()
            || !settings.identities.is_empty()
            || !settings.undo.is_empty();
        if !has_work || self.next_check.is_some_and(|at| began < at) {
            return Ok(());
        }
        let [stamp] = session.row(STAMP).await?;
        let resumes = is_streaming && self.paused_until.take_if(|at| *at <= began).is_some();
        if resumes || stamp != self.stamp {
            self.has_news |= !self.stamp.is_empty() && stamp != self.stamp;
            self.stamp = stamp;
            self.round(session, settings, is_streaming).await?;
        }
        let rest = UPKEEP_INTERVAL.max(began.elapsed() * UPKEEP_REST);
        self.next_check = Some(Instant::now() + rest);
        Ok(())
    }

    async fn round(
        &mut self,
        session: &mut Session,
        settings: &Settings,
        is_streaming: bool,
    ) -> Result<()> {
        let Some(survey) = publication::survey_if_free(session, settings).await? else {
            self.stamp.clear();
            return Ok(());
        };
        let (mut steps, mut undo) = (survey.steps(false), survey.undo());
        steps.sort_by_key(|step| (step.is_exclusive(), step.table <= self.refused));
        for step in steps {
            if step.is_exclusive() && (!is_streaming || self.paused_until.is_some()) {
                self.paused_until.get_or_insert_with(Instant::now);
                break;
            }
            let is_done = match lock::take(session, settings, &step, &mut undo).await {
                Err(error @ CaptureError::Server { .. }) if !error.is_retriable() => {
                    tracing::warn!(%error, statement = step.sql, "can't change a table");
                    false
                }
                taken => taken?,
            };
            if is_done {
                tracing::info!(statement = step.sql, "changed a table");
            }
            if !step.is_exclusive() {
                // The table may get its old identity now, or needs another attempt.
                self.stamp.clear();
            } else if !is_done {
                (self.refused, self.paused_until) = (step.table, Some(Instant::now() + LOCK_PAUSE));
            }
        }
        Ok(())
    }
}
