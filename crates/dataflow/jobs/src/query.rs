//! Runs a [`Body`] as a member of a group: the steps of a turn, and their commits.

mod ahead;
mod commit;
pub(crate) mod dry;
pub(crate) mod fillers;
mod tables;
mod turns;

use std::time::Duration;

use mainstem_client::{ClusterOptions, RecordList};
use mainstem_problem::Problem;

use self::ahead::Ahead;
use self::commit::OpenCommit;
use crate::body::Body;
use crate::body::output::Output;
use crate::clock::Clock;
use crate::group::{JobGroup, Member};
use crate::job::{Job, JobError};
use crate::limits::{
    COMMIT_PAUSE, COMPUTE_TIME, OUTPUT_BYTES, RECORD_OUTPUT_BYTES, TIMED_STEP_RECORDS_MIN,
};
use crate::log::{ClusterLog, JobLog, PartitionOffsets, ReopenableLog};
use crate::query::dry::DryLog;
use crate::runtime::share::Reserved;
use crate::state::disk::DiskError;
use crate::status::JobStatus;
use crate::task::open_transaction::OpenTransactionWatch;
use crate::task::session::Session;
use crate::{body::step, task};

/// Runs a job as a group of one, under its own transactional id. See [`run_in`].
pub async fn run<L: ReopenableLog, B: Body>(
    log: &mut L,
    job: &Job,
    body: impl FnMut() -> B,
    status: &JobStatus,
) -> Result<(), JobError> {
    let (group, mut driver) = (JobGroup::new(job.id(), Some(COMMIT_PAUSE)), log.reopen());
    tokio::select! {
        biased;
        done = run_in(&group, log, job, body, status) => done,
        never = group.drive(&mut driver) => match never {},
    }
}

/// Runs a job until it is finished or stopped, or fails for good. `body` makes a new body for each start.
///
/// Somebody else must [drive](JobGroup::drive) the group.
pub async fn run_in<L: JobLog, B: Body>(
    group: &JobGroup,
    log: &mut L,
    job: &Job,
    mut body: impl FnMut() -> B,
    status: &JobStatus,
) -> Result<(), JobError> {
    let mut first = Some(body());
    let output = first.as_ref().and_then(Body::output);
    let mut member = Member::new(log, group, job, output, status);
    let work = || Query::new(first.take().unwrap_or_else(&mut body));
    task::run(&mut member, job, work, status).await
}

/// Runs a job that writes nothing, and calls `on_commit` after each step. Its state is only in memory, so any failure ends it.
pub async fn run_dry(
    cluster: ClusterOptions,
    job: &Job,
    body: impl Body,
    status: &JobStatus,
    on_commit: impl AsyncFnMut(),
) -> Result<(), JobError> {
    let cluster = ClusterLog::new(cluster);
    let mut own = DryLog {
        cluster: cluster.reopen(),
        job,
        on_commit: async || {},
    };
    let mut driver = DryLog {
        cluster,
        job,
        on_commit,
    };
    let group = JobGroup::new(job.id(), Some(COMMIT_PAUSE));
    let (mut member, mut fenced) = (Member::new(&mut own, &group, job, None, status), None);
    tokio::select! {
        biased;
        done = task::attempt(&mut member, job, Query::new(body), status, &mut fenced) => done,
        never = group.drive(&mut driver) => match never {},
    }
}

/// The result of a step, and the memory that it keeps until it is committed.
type Computed = (Output, Reserved);

struct Query<B> {
    body: B,
    /// True before the first step since the start.
    is_new: bool,
    /// The output has at least this many partitions.
    partitions: usize,
    /// The partitions of the output that get keys. See [`Body::keeps_keys_in_place`].
    spread: Option<u32>,
    /// True if the last step could have had twice as many calls.
    has_few_calls: bool,
    /// The records that it computes in about [`COMPUTE_TIME`].
    records_max: usize,
    /// When it last computed a large step, unless it has released its free memory since.
    large_step_at: Option<i64>,
    /// Why its own results may be wrong.
    doubts: Vec<Problem>,
    /// Why its group holds it back. The status shows this instead of the doubts.
    held_back: Option<Problem>,
    open_transactions: OpenTransactionWatch,
    /// The sources of its tables have caught up with the events before these offsets. See [`Body::awaits_tables`].
    awaited: PartitionOffsets,
    /// True while it reads no events, because a replacement has stopped the views that write its tables.
    defers_events: bool,
    /// The commit that ends the turn, until it is complete.
    open: Option<OpenCommit>,
    ahead: Option<Ahead>,
}

impl<B: Body> Query<B> {
    fn new(body: B) -> Self {
        Self {
            body,
            is_new: true,
            partitions: 1,
            spread: None,
            has_few_calls: false,
            records_max: usize::MAX,
            large_step_at: None,
            doubts: Vec::new(),
            held_back: None,
            open_transactions: OpenTransactionWatch::default(),
            awaited: PartitionOffsets::new(),
            defers_events: false,
            open: None,
            ahead: None,
        }
    }

    /// See [`Body::same_partitions`] and [`Body::keeps_keys_in_place`].
    async fn prepare_output(
        &mut self,
        log: &mut impl JobLog,
        session: &mut Session<'_>,
    ) -> Result<(), JobError> {
        if self.spread.is_none()
            && self.body.keeps_keys_in_place()
            && let Some(output) = self.body.output()
            && let Some(topic) = log.find(&output).await?
        {
            self.spread = Some(session.state_store.keep_spread(&topic));
        }
        if let Some(same) = self.body.same_partitions()
            && let Some(input) = session.inputs.topics().get(&same.input)
            && input.partitions.len() > self.partitions
        {
            log.grow(&same.output, input.partitions.len()).await?;
            self.partitions = input.partitions.len();
        }
        Ok(())
    }

    /// Computes a step. `None` if its result is too large, and fewer records may have a smaller one.
    async fn compute(
        &mut self,
        log: &mut Member<'_, impl JobLog>,
        records: &RecordList,
        session: &mut Session<'_>,
    ) -> Result<Option<Computed>, JobError> {
        let is_usable = |it: &Ahead| it.is_for(records) && !log.is_throttled();
        if let Some(ahead) = self.ahead.take().filter(is_usable) {
            return Ok(ahead.resume(&mut session.state_store));
        }
        loop {
            // A throttle can last for days, so the job must not hold shared memory meanwhile.
            let waited = session.status.unless_stopped(log.wait_for_quota()).await;
            waited.ok_or(JobError::Stopped)?;
            let tried = self.try_step(records, session).await?;
            let Some(questions) = self.body.questions() else {
                return Ok(tried);
            };
            let (state_store, name) = (&mut session.state_store, questions.name);
            let mut spent = state_store.spent(name);
            let (count, round) = (questions.calls.len(), spent.round(questions.function));
            if records.len() > 1 && count > round {
                return Ok(None);
            }
            self.has_few_calls = count * 2 <= round;
            // The records that wait for a service aren't done.
            session
                .status
                .set_lag(session.inputs.lag() + records.len() as u64);
            let store = async |spent| state_store.store_spent(log, name, spent).await;
            questions.answer(session.status, &mut spent, store).await?;
            // A pause must also hold back a step whose calls have waited.
            session.status.resumed().await;
        }
    }

    /// Also `None` if the step has questions.
    async fn try_step(
        &mut self,
        records: &RecordList,
        session: &mut Session<'_>,
    ) -> Result<Option<Computed>, JobError> {
        let state_store = &mut session.state_store;
        let room = match records.len() {
            ..=1 => RECORD_OUTPUT_BYTES,
            _ => OUTPUT_BYTES,
        };
        let (clock, state) = (&state_store.clock, &mut state_store.state);
        let mut stepped = step::run(
            &mut self.body,
            (records, room),
            (clock, state),
            session.status,
        )
        .await?;
        let output = stepped.output;
        self.note_time(records.len(), stepped.time);
        // The body may have cut the step short.
        if session.status.is_stopped() {
            return Err(JobError::Stopped);
        }
        let cause = match (state.committed.check(), stepped.result) {
            (Ok(()), _) if self.body.questions().is_some() => {
                state.abort();
                return Ok(None);
            }
            (Err(cause @ DiskError::ReadsTooMuch), _) => cause.to_string(),
            (Err(cause), _) => return Err(state_store.disk_error(session.status, cause)),
            (_, Ok(())) if !output.is_full() => {
                let causes: usize = output.rejected().iter().map(|it| it.cause().len()).sum();
                // The writer copies the result.
                stepped
                    .reserved
                    .shrink_to(2 * (stepped.written + causes + state.changed_bytes()));
                state_store.clock = stepped.clock;
                return Ok(Some((output, stepped.reserved)));
            }
            (_, Ok(())) => format!("its result has more than {} MB", room >> 20),
            (_, Err(error)) if B::is_too_large(&error) => error.to_string(),
            (_, Err(error)) => return Err(JobError::Body(Box::new(error))),
        };
        state.abort();
        match records.only() {
            None if records.is_empty() => Err(JobError::ClosesTooMuch { cause }),
            Some(only) => Err(JobError::TooLarge {
                topic: only.topic.clone(),
                partition: only.partition,
                offset: only.offset,
                cause,
            }),
            None => Ok(None),
        }
    }

    /// A long step would delay the job's lag, its pause and its stop.
    fn note_time(&mut self, records: usize, time: Duration) {
        if time > COMPUTE_TIME && records > 0 {
            let parts =
                usize::try_from(time.as_millis() / COMPUTE_TIME.as_millis()).unwrap_or(1) + 1;
            self.records_max = (records / parts).max(TIMED_STEP_RECORDS_MIN);
        } else if 2 * time < COMPUTE_TIME {
            self.records_max = self.records_max.max(records.saturating_mul(2));
        }
    }

    /// Idle partitions move the watermark, and some results exist without input: count(*) is 0.
    async fn step_without_records(
        &mut self,
        log: &mut Member<'_, impl JobLog>,
        session: &mut Session<'_>,
        is_first: bool,
    ) -> Result<(), JobError> {
        session.survey(log.now(), RecordList::EMPTY);
        let clock = &session.state_store.clock;
        // The last step before a crash may have asked for another.
        let is_due = clock.is_due() || (is_first && clock.watermark() > Clock::START);
        let has_no_input = is_first && session.inputs.lag() == 0;
        let ticks = self.body.follows_wall_clock();
        if !is_due && !has_no_input && !ticks {
            return Ok(());
        }
        let computed = self.compute(log, RecordList::EMPTY, session).await?;
        let is_due = is_due || (ticks && session.state_store.state.changed(&[]).next().is_some());
        match computed {
            Some(computed) if is_due || computed.0.count() > 0 => {
                self.commit(
                    log,
                    session,
                    computed,
                    (RecordList::EMPTY, RecordList::EMPTY, true),
                )
                .await?;
            }
            _ => session.state_store.state.abort(),
        }
        Ok(())
    }

    /// Commits the first `until` records in one transaction, or in several if their result is large or takes long.
    ///
    /// Returns the number that it has committed, if the others must [wait for the tables](tables).
    async fn step(
        &mut self,
        log: &mut Member<'_, impl JobLog>,
        session: &mut Session<'_>,
        (records, until): (&RecordList, usize),
    ) -> Result<Option<usize>, JobError> {
        self.prepare_output(log, session).await?;
        self.body.prepare(records).await?;
        let is_first = self.is_new;
        // The first turn can come before the first records.
        self.is_new &= records.is_empty() && session.inputs.lag() > 0;
        session.state_store.state.has_more_input = log.has_unread() || !records.is_empty();
        if is_first
            && self.body.is_unfinished(&session.state_store.state)
            && let Some(computed) = self.compute(log, RecordList::EMPTY, session).await?
        {
            self.commit(log, session, computed, (RecordList::EMPTY, records, false))
                .await?;
        }
        if records.is_empty() {
            self.step_without_records(log, session, is_first).await?;
        }
        let (mut done, mut count) = (0, until);
        while done < until {
            // A step that was computed ahead stays whole, however long it took.
            let limit = match self.ahead.as_ref().is_some_and(|it| it.is_for(records)) {
                true => count,
                false => count.min(self.records_max),
            };
            let most = records.slice(done..until.min(done.saturating_add(limit)));
            let end = done + self.body.step_size(&most, session.inputs.topics());
            let (part, after) = (
                &records.slice(done..end),
                &records.slice(end..records.len()),
            );
            session.survey(log.now(), after);
            session.state_store.state.has_more_input = log.has_unread() || !after.is_empty();
            let watermark = session.state_store.clock.watermark();
            let clock =
                (self.may_be_early(part, session)).then(|| session.state_store.clock.clone());
            // Calls of a service cost money, so their step isn't computed twice.
            if clock.is_some() && self.body.calls_services() {
                return Ok(Some(done));
            }
            let Some(computed) = self.compute(log, part, session).await? else {
                count = part.len() / 2;
                continue;
            };
            if let Some(clock) = clock.filter(|_| computed.0.unmatched > 0) {
                session.state_store.state.abort();
                session.state_store.clock = clock;
                return Ok(Some(done));
            }
            self.commit(log, session, computed, (part, after, after.is_empty()))
                .await?;
            // If a closing window made the step too large, the next ones are small again.
            if session.state_store.clock.watermark() > watermark || self.has_few_calls {
                count = count.saturating_mul(2);
            }
            done = end;
        }
        Ok(None)
    }
}
