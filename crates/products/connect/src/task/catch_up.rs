//! Answers the views that wait until a capture source has caught up with its database. See [`mainstem_jobs::points::catch_up`].

use mainstem_jobs::JobLog;
use mainstem_jobs::limits::ANNOUNCEMENT_AGE;
use mainstem_jobs::points::catch_up;
use mainstem_plugin::Source;
use mainstem_protocol::Str;

use super::{TaskError, since};

/// Belongs to one run of the source's commit points.
pub(super) struct CatchUpAnswers {
    source: Str,
    run: i64,
    answered: u64,
    /// The request that the source has marked its log for.
    marked: Option<u64>,
    published_at: i64,
}

impl CatchUpAnswers {
    pub(super) fn new(log: &impl JobLog, source: Str, run: i64) -> Self {
        let last = log.points().borrow().answered(&source);
        Self {
            answered: last.map_or(0, |(_, number)| number),
            source,
            run,
            marked: None,
            published_at: 0,
        }
    }

    /// Call it once the batches so far are committed, and have their point.
    pub(super) async fn answer(
        &mut self,
        log: &mut impl JobLog,
        source: &mut dyn Source,
        pattern: Option<&Str>,
    ) -> Result<(), TaskError> {
        let asked = log.points().borrow().asked(&self.source);
        if self.marked.is_none() && asked > self.answered {
            source.mark_log_end().await?;
            self.marked = Some(asked);
        }
        let reached =
            (self.marked).take_if(|_| source.has_reached_mark() && !source.is_in_transaction());
        if reached.is_some() || since(log, self.published_at) >= ANNOUNCEMENT_AGE {
            (self.answered, self.published_at) = (reached.unwrap_or(self.answered), log.now());
            let (writer, entries) = catch_up::answer(
                &self.source,
                self.run,
                Some(self.answered),
                pattern.cloned(),
            );
            log.publish_point(&writer, &entries).await?;
        }
        Ok(())
    }
}
