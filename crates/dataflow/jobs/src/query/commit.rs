//! How a view commits its steps, and reports them.

use mainstem_client::RecordList;
use mainstem_problem::{Problem, ProblemKind};

use super::{Computed, Query};
use crate::body::Body;
use crate::group::Member;
use crate::job::JobError;
use crate::log::JobLog;
use crate::task::session::Session;

/// A step whose records the driver has, but may not have committed yet.
pub(super) struct OpenCommit {
    /// Without its results.
    computed: Computed,
    written: usize,
    /// The lowest timestamp of the records that it has read.
    oldest: Option<i64>,
}

impl<B: Body> Query<B> {
    /// Commits the step over `records`, and the steps that it asks for. `is_last` is false if the caller has more to commit.
    ///
    /// A commit that ends the turn stays in [`Query::open`], so that the next step can overlap it.
    pub(super) async fn commit(
        &mut self,
        log: &mut Member<'_, impl JobLog>,
        session: &mut Session<'_>,
        computed: Computed,
        (records, unprocessed, is_last): (&RecordList, &RecordList, bool),
    ) -> Result<(), JobError> {
        let mut next = Some(computed);
        while let Some((mut output, reserved)) = next.take() {
            let asks_for_step = output.asks_for_step();
            if is_last && !asks_for_step {
                log.set_ending();
            }
            session.state_store.keep_doubts(&output.stored_doubts);
            let written = output.count();
            let mut results = output.take_results();
            if let Some(count) = self.spread {
                results.spread(count);
            }
            log.set_results(results);
            session.write(log, &output, unprocessed).await?;
            let open = OpenCommit {
                computed: (output, reserved),
                written,
                oldest: records.timestamps().min(),
            };
            if !log.has_turn() {
                self.open = Some(open);
                break;
            }
            self.complete(log, session, open).await?;
            if asks_for_step {
                next = self.compute(log, RecordList::EMPTY, session).await?;
            }
        }
        Ok(())
    }

    /// Waits for a commit. Nothing reports a step or writes its state to disk before that.
    pub(super) async fn complete(
        &mut self,
        log: &mut Member<'_, impl JobLog>,
        session: &mut Session<'_>,
        open: OpenCommit,
    ) -> Result<(), JobError> {
        log.await_commit().await?;
        let (status, now, output) = (session.status, log.now(), &open.computed.0);
        session.note_committed(now, output);
        status.note_committed(open.written, open.oldest.unwrap_or(now), now);
        let name = &session.job.name;
        let problem = |kind, cause: &String| Problem::new(kind, cause).reported_by(name);
        for cause in output.warnings() {
            status.report(problem(ProblemKind::StepWarning, cause));
        }
        let doubts = output
            .doubts
            .iter()
            .map(|cause| problem(ProblemKind::SuspectResults, cause));
        self.doubts = session.state_store.with_doubts(name, doubts.collect());
        status.set_doubts(
            self.held_back
                .as_ref()
                .map_or(&self.doubts[..], std::slice::from_ref),
        );
        // To wait for more memory while it holds this could deadlock.
        drop(open);
        session.state_store.tend(log, status).await
    }
}
