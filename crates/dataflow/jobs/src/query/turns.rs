//! The loop of a view: it looks at its inputs, takes its turn in the group, and reports how far it is.

use std::collections::BTreeMap;
use std::time::Duration;

use mainstem_client::RecordList;
use mainstem_problem::Problem;
use mainstem_protocol::Str;

use super::Query;
use crate::body::Body;
use crate::clock::progress::Stored;
use crate::clock::{Read, Settling, Timing, ms};
use crate::group::Member;
use crate::job::JobError;
use crate::limits::{
    IDLE_WAIT, LARGE_STEP_RECORDS, LOOK, MARKER_WAIT, NODE_REST, OFFSETS_PAUSE, PIECE_ROWS,
    QUIET_WAIT, SCARCE_STEP_BYTES, STEP_BYTES, WATCHED_OFFSETS_FACTOR,
};
use crate::log::{JobLog, LogError, LogTopic};
use crate::query::fillers::Fillers;
use crate::runtime::background;
use crate::runtime::threads::Threads;
use crate::task::intake::Intake;
use crate::task::session::Session;
use crate::task::state_store::StateStore;
use crate::task::{Claimed, Work};

impl<'m, L: JobLog, B: Body> Work<Member<'m, L>> for Query<B> {
    const HAS_STATE: bool = true;

    fn timing(&self) -> Timing {
        self.body.timing()
    }

    /// A job joins a group with a commit under its own id, so no two groups can take it at once. If it is a member already, that
    /// commit is the group's: another worker may have claimed the group's id since this one did.
    async fn fence(
        &mut self,
        log: &mut Member<'m, L>,
        state_store: &mut StateStore,
    ) -> Result<(), JobError> {
        match state_store.progress.group.clone() {
            Some(stored) if Some(&stored) == log.group_id() => log.commit_with_group(),
            Some(stored) => state_store.fence(log, &stored).await?,
            None => {}
        }
        state_store.progress.group = log.group_id().cloned();
        Ok(())
    }

    fn note_failure(log: &mut Member<'m, L>, error: &JobError) {
        log.leave();
        if let JobError::Log(LogError::Missing { .. }) = error {
            log.note_blocked();
        }
    }

    async fn claim(
        &mut self,
        _: &BTreeMap<Str, LogTopic>,
        state_store: &StateStore,
    ) -> Result<Claimed, JobError> {
        Ok(Claimed {
            positions: state_store.progress.positions.clone(),
            least: Stored::default(),
        })
    }

    async fn run(
        &mut self,
        log: &mut Member<'m, L>,
        session: &mut Session<'_>,
        intake: Intake<'_>,
    ) -> Result<(), JobError> {
        let done = self.take_turns(log, session, intake).await;
        log.leave();
        self.note_doubt(session, None);
        if !matches!(done, Err(JobError::Log(_))) {
            // Without the release, the job's next owner fences the whole group.
            let _ = session.state_store.release(log).await;
        }
        done
    }
}

impl<B: Body> Query<B> {
    async fn take_turns(
        &mut self,
        log: &mut Member<'_, impl JobLog>,
        session: &mut Session<'_>,
        mut intake: Intake<'_>,
    ) -> Result<(), JobError> {
        let (status, mut settling) = (session.status, Settling::default());
        session.state_store.state.threads = Threads::of_machine();
        let mut fillers = Fillers::new(log, session, self.body.fillers());
        // A report between these two would show a view that runs, and has all its rows.
        status.set_filling(!session.inputs.have_caught_up());
        status.note_started();
        status
            .unless_stopped(log.join(&session.inputs, self.body.needs_order()))
            .await
            .transpose()?;
        intake.start(log.now());
        let (mut is_due, mut unpublished_since) = (true, None);
        while self.await_resumption(log, session).await? {
            let is_asked = intake.take_request();
            is_due |= self.look(log, session, is_asked).await?;
            let is_filled = !fillers.look(log, session).await?;
            self.pause_streams(log, session)?;
            session.survey(log.now(), RecordList::EMPTY);
            is_due |= session.state_store.clock.is_due();
            let wait = match is_asked {
                true => Duration::ZERO,
                false => self.time_to_wait(session, is_filled, log.now()),
            };
            let has_turn = tokio::select! {
                biased;
                () = intake.changed(), if !log.has_turn() => continue,
                has_turn = log.await_turn(is_due, wait) => has_turn?,
            };
            // A step that waits would keep its memory from other jobs.
            self.ahead.take_if(|_| !has_turn);
            let had_records = has_turn && self.take_turn(log, session).await?;
            is_due &= !has_turn;
            let is_old = |at: &mut i64| (log.now() - *at).abs() >= ms(LOOK);
            if self.large_step_at.take_if(is_old).is_some() {
                background::release_free_memory();
            }
            intake.report(log, session.inputs.lag(), !had_records);
            status.set_filling(
                status.is_filling() && (log.has_turn() || !session.inputs.have_caught_up()),
            );
            self.note_wait(log, session).await?;
            let is_complete = !is_due && !log.has_turn();
            let is_awaited = is_complete && intake.is_awaited(&mut session.inputs);
            let (group, positions) = (&mut session.group, session.inputs.positions());
            group.interval = match status.is_watched() {
                true => log.offsets_interval() / WATCHED_OFFSETS_FACTOR,
                false => log.offsets_interval(),
            };
            let waited = (log.now() - *unpublished_since.get_or_insert(log.now())).abs();
            // Other jobs take these offsets to mean that the results are written.
            if (is_awaited || !has_turn || waited >= ms(OFFSETS_PAUSE))
                && !self.body.withholds_results(&session.state_store.state)
                && group.publish(log, positions, is_awaited, status).await
            {
                unpublished_since = None;
            }
            let read = Read {
                offsets: positions.values().sum::<i64>().unsigned_abs(),
                request: is_awaited.then_some(intake.request),
            };
            if is_complete && let Some(read) = settling.settle(read, &session.state_store.clock) {
                status.set_processed(read.offsets);
                if read.request.is_some_and(|it| status.note_reached(it)) {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Waits while the job is paused. False if it must stop.
    async fn await_resumption(
        &mut self,
        log: &mut Member<'_, impl JobLog>,
        session: &mut Session<'_>,
    ) -> Result<bool, JobError> {
        let status = session.status;
        while !status.is_stopped() {
            session.state_store.tend(log, status).await?;
            let is_paused = status.is_paused();
            log.set_stalled(is_paused)?;
            if !is_paused {
                return Ok(true);
            }
            self.ahead = None;
            // A failure of the group starts the job again, so that its dependents don't wait for it.
            tokio::select! {
                biased;
                () = status.resumed_or_crowded() => {}
                failure = log.failure() => return Err(failure.into()),
            }
        }
        Ok(false)
    }

    /// Looks for log ends once a second, or if somebody has asked. Returns true if the passing of time may have given the job work.
    async fn look(
        &self,
        log: &mut Member<'_, impl JobLog>,
        session: &mut Session<'_>,
        is_asked: bool,
    ) -> Result<bool, JobError> {
        if !is_asked && !session.inputs.is_stale(log) {
            return Ok(false);
        }
        // Idleness needs log ends from after the look at the views before this one. For the lag, those of the driver will do.
        if is_asked
            || session.state_store.clock.is_used()
            || !session.inputs.update(log, log.known_inputs())
        {
            session.upstream.look(log).await?;
            session.inputs.look(log).await?;
        }
        if is_asked {
            session.inputs.aim();
        }
        Ok(self.body.follows_wall_clock())
    }

    /// The time after which the job has work even without a turn or a request.
    fn time_to_wait(&self, session: &Session<'_>, is_filled: bool, now: i64) -> Duration {
        let is_still = session.state_store.clock.is_still() && !self.body.follows_wall_clock();
        let may_rest = is_still && session.status.lag() == 0 && !session.status.is_retrying();
        let offsets = session.group.due_in(session.inputs.positions(), now);
        let waits = [
            offsets.map(|it| it.max(MARKER_WAIT)),
            (!is_filled).then_some(IDLE_WAIT),
            (!may_rest || self.large_step_at.is_some()).then_some(LOOK),
        ];
        waits.into_iter().flatten().min().unwrap_or(NODE_REST)
    }

    /// Computes and commits the next records of the turn, and ends it after the last ones. Returns true if there were any.
    async fn take_turn(
        &mut self,
        log: &mut Member<'_, impl JobLog>,
        session: &mut Session<'_>,
    ) -> Result<bool, JobError> {
        if log.has_new_partitions(session.inputs.positions()) {
            session.inputs.look(log).await?;
        }
        let records = gather(log, session).await?;
        session.status.note_read(records.len());
        if !log.has_unread() {
            log.check_gaps().await?;
        }
        if let Some(done) = self.step(log, session, (&records, records.len())).await? {
            let rest = records.slice(done..records.len());
            Box::pin(self.step_after_tables(log, session, &rest)).await?;
        }
        self.ahead = None;
        let count = records.len();
        drop(records);
        session.status.note_released();
        if count >= LARGE_STEP_RECORDS {
            self.large_step_at = Some(log.now());
        }
        // A commit of offsets costs little beside such a step, and somebody may wait for the end of a backlog.
        if count >= PIECE_ROWS {
            session.group.clear_debt();
        }
        // The step may have moved the watermark, and so resumed a partition.
        self.pause_streams(log, session)?;
        session.state_store.state.has_more_input = false;
        // The last records of the turn may have been markers, or paused.
        if !log.has_unread()
            && self.body.withholds_results(&session.state_store.state)
            && let Some(computed) = self.compute(log, RecordList::EMPTY, session).await?
        {
            let records = (RecordList::EMPTY, RecordList::EMPTY, true);
            self.commit(log, session, computed, records).await?;
        }
        if let Some(open) = self.open.take() {
            self.ahead = self.compute_ahead(log, session).await?;
            self.complete(log, session, open).await?;
        } else if !log.has_unread() {
            log.end_turn().await?;
        }
        Ok(count > 0)
    }

    /// Reports whom the view waits for.
    async fn note_wait(
        &mut self,
        log: &mut Member<'_, impl JobLog>,
        session: &Session<'_>,
    ) -> Result<(), LogError> {
        self.open_transactions.look(log, &session.inputs).await?;
        let doubt = log
            .doubt()
            .or_else(|| self.open_transactions.problem.clone());
        self.note_doubt(session, doubt);
        Ok(())
    }

    pub(super) fn note_doubt(&mut self, session: &Session<'_>, doubt: Option<Problem>) {
        let doubt = doubt.map(|doubt| doubt.reported_by(&session.job.name));
        if doubt != self.held_back {
            if self.held_back.is_none() {
                self.doubts = session.status.doubts();
            }
            self.held_back = doubt;
            let shown = self
                .held_back
                .as_ref()
                .map_or(&self.doubts[..], std::slice::from_ref);
            session.status.set_doubts(shown);
        }
    }
}

/// Reads up to the goal of the turn, unless the step gets large. Streams that have waited for the tables follow them in the same step.
async fn gather(
    log: &mut Member<'_, impl JobLog>,
    session: &mut Session<'_>,
) -> Result<RecordList, JobError> {
    let (status, began) = (session.status, log.now());
    let (mut records, mut bytes) = (RecordList::default(), 0);
    session.inputs.aim_at_cut(log.cut_of_turn());
    loop {
        session.inputs.advance(log);
        // A job that will wait for memory should hold few records meanwhile.
        let limit = if status.is_memory_scarce() {
            SCARCE_STEP_BYTES
        } else {
            STEP_BYTES
        };
        if !log.has_unread() || bytes >= limit || (log.now() - began).abs() >= ms(QUIET_WAIT) {
            return Ok(records);
        }
        let read = status.unless_stopped(log.read(STEP_BYTES - bytes)).await;
        let added = session
            .inputs
            .overlap
            .admit_all(read.ok_or(JobError::Stopped)??);
        status.note_held(added.memory_share());
        bytes += added.memory();
        records.append(&added);
    }
}
