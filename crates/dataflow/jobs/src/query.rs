//! Runs a [`Body`]: each step is one transaction.

use std::collections::BTreeMap;

use mainstem_client::{ClusterOptions, Record};
use mainstem_protocol::Str;

use crate::body::Body;
use crate::clock::{Clock, Read, Settling, Timing};
use crate::disk::DiskError;
use crate::dry::DryLog;
use crate::fillers::Fillers;
use crate::intake::Intake;
use crate::job::{Job, JobError};
use crate::ledger::Ledger;
use crate::limits::{OUTPUT_BYTES, RECORD_OUTPUT_BYTES};
use crate::log::{ClusterLog, Log, Topic};
use crate::output::Output;
use crate::progress::Stored;
use crate::session::Session;
use crate::share::Reserved;
use crate::status::Status;
use crate::step;
use crate::task::{self, Claimed, Work};
use crate::threads::Threads;

/// Runs a job until it is finished or stopped, or fails for good. `body` makes a new body for each start.
pub async fn run<L: Log, B: Body>(
    log: &mut L,
    job: &Job,
    mut body: impl FnMut() -> B,
    status: &Status,
) -> Result<(), JobError> {
    task::run(log, job, || Query::new(body()), status).await
}

/// Runs a job that writes nothing, and calls `on_commit` after each step. Its state is only in memory, so any failure ends it.
pub async fn run_dry(
    cluster: ClusterOptions,
    job: &Job,
    body: impl Body,
    status: &Status,
    on_commit: impl AsyncFnMut(),
) -> Result<(), JobError> {
    let cluster = ClusterLog::new(cluster);
    let mut log = DryLog {
        cluster,
        job,
        on_commit,
    };
    task::attempt(&mut log, job, Query::new(body), status, &mut None).await
}

/// The result of a step, and the memory that it keeps until it is committed.
type Computed = (Output, Reserved);

struct Query<B> {
    body: B,
    /// True before the first step since the start.
    is_new: bool,
    /// The output has at least this many partitions.
    partitions: usize,
    /// True if the last step could have had twice as many calls.
    has_few_calls: bool,
}

impl<B: Body> Query<B> {
    fn new(body: B) -> Self {
        Self {
            body,
            is_new: true,
            partitions: 1,
            has_few_calls: false,
        }
    }

    /// See [`Body::same_partitions`].
    async fn grow_output(
        &mut self,
        log: &mut impl Log,
        session: &Session<'_>,
    ) -> Result<(), JobError> {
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
        log: &mut impl Log,
        records: &[Record],
        session: &mut Session<'_>,
    ) -> Result<Option<Computed>, JobError> {
        loop {
            let tried = self.try_step(log, records, session).await?;
            let Some(questions) = self.body.questions() else {
                return Ok(tried);
            };
            let (ledger, name) = (&mut session.ledger, questions.name);
            let mut spent = ledger.spent(name);
            let (count, round) = (questions.calls.len(), spent.round(questions.function));
            if records.len() > 1 && count > round {
                return Ok(None);
            }
            self.has_few_calls = count * 2 <= round;
            // The records that wait for a service aren't done.
            session
                .status
                .set_lag(session.inputs.lag() + records.len() as u64);
            let store = async |spent| ledger.store_spent(log, name, spent).await;
            questions.answer(session.status, &mut spent, store).await?;
            // A pause must also hold back a step whose calls have waited.
            session.status.resumed().await;
        }
    }

    /// Also `None` if the step has questions.
    async fn try_step(
        &mut self,
        log: &mut impl Log,
        records: &[Record],
        session: &mut Session<'_>,
    ) -> Result<Option<Computed>, JobError> {
        // A throttle can last for days, so the job must not hold shared memory meanwhile.
        tokio::select! {
            biased;
            () = log.wait_for_quota() => {}
            () = session.status.stopped() => return Err(JobError::Stopped),
        }
        let ledger = &mut session.ledger;
        let room = match records.len() {
            ..=1 => RECORD_OUTPUT_BYTES,
            _ => OUTPUT_BYTES,
        };
        let (clock, state) = (&ledger.clock, &mut ledger.state);
        let mut stepped = step::run(
            &mut self.body,
            (records, room),
            (clock, state),
            session.status,
        )
        .await?;
        let output = stepped.output;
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
            (Err(cause), _) => return Err(ledger.disk_error(session.status, cause)),
            (_, Ok(())) if !output.is_full() => {
                let causes: usize = output.rejected().iter().map(|it| it.cause().len()).sum();
                // The writer copies the result.
                stepped
                    .reserved
                    .shrink_to(2 * (stepped.written + causes + state.changed_bytes()));
                ledger.clock = stepped.clock;
                return Ok(Some((output, stepped.reserved)));
            }
            (_, Ok(())) => format!("its result has more than {} MB", room >> 20),
            (_, Err(error)) if B::is_too_large(&error) => error.to_string(),
            (_, Err(error)) => return Err(JobError::Body(Box::new(error))),
        };
        state.abort();
        match records {
            [] => Err(JobError::ClosesTooMuch { cause }),
            [only] => Err(JobError::TooLarge {
                topic: only.topic.clone(),
                partition: only.partition,
                offset: only.offset,
                cause,
            }),
            _ => Ok(None),
        }
    }

    /// Commits the step over `records`, and the steps that it asks for.
    async fn commit(
        &mut self,
        log: &mut impl Log,
        session: &mut Session<'_>,
        computed: Computed,
        (records, unprocessed): (&[Record], &[Record]),
    ) -> Result<(), JobError> {
        let mut next = Some(computed);
        while let Some((output, reserved)) = next.take() {
            session.commit(log, &output, unprocessed).await?;
            report(session, records, &output);
            let asks_for_step = output.asks_for_step();
            // To wait for more while it holds this could deadlock.
            drop((output, reserved));
            session.ledger.tend(log, session.status).await?;
            if asks_for_step {
                next = self.compute(log, &[], session).await?;
            }
        }
        Ok(())
    }

    /// Idle partitions move the watermark, and some results exist without input: count(*) is 0.
    async fn step_without_records(
        &mut self,
        log: &mut impl Log,
        session: &mut Session<'_>,
        is_first: bool,
    ) -> Result<(), JobError> {
        session.survey(log.now(), &[]);
        let clock = &session.ledger.clock;
        // The last step before a crash may have asked for another.
        let is_due = clock.is_due() || (is_first && clock.watermark() > Clock::START);
        let has_no_input = is_first && session.inputs.lag() == 0;
        let ticks = self.body.follows_wall_clock();
        if !is_due && !has_no_input && !ticks {
            return Ok(());
        }
        let computed = self.compute(log, &[], session).await?;
        let is_due = is_due || (ticks && session.ledger.state.changed(&[]).next().is_some());
        match computed {
            Some(computed) if is_due || !computed.0.records().is_empty() => {
                self.commit(log, session, computed, (&[], &[])).await?;
            }
            _ => session.ledger.state.abort(),
        }
        Ok(())
    }

    /// Commits the records in one transaction, or in several if their result is large.
    async fn step(
        &mut self,
        log: &mut impl Log,
        session: &mut Session<'_>,
        records: &[Record],
    ) -> Result<(), JobError> {
        self.grow_output(log, session).await?;
        self.body.prepare(records).await?;
        let is_first = std::mem::take(&mut self.is_new);
        if is_first
            && self.body.is_unfinished(&session.ledger.state)
            && let Some(computed) = self.compute(log, &[], session).await?
        {
            self.commit(log, session, computed, (&[], records)).await?;
        }
        if records.is_empty() {
            self.step_without_records(log, session, is_first).await?;
        }
        let (mut left, mut count) = (records, records.len());
        while !left.is_empty() {
            let (part, after) = left.split_at(count.min(left.len()));
            session.survey(log.now(), after);
            let watermark = session.ledger.clock.watermark();
            let Some(computed) = self.compute(log, part, session).await? else {
                count = part.len() / 2;
                continue;
            };
            self.commit(log, session, computed, (part, after)).await?;
            // If a closing window made the step too large, the next ones are small again.
            if session.ledger.clock.watermark() > watermark || self.has_few_calls {
                count = count.saturating_mul(2);
            }
            left = after;
        }
        Ok(())
    }
}

impl<B: Body> Work for Query<B> {
    const HAS_STATE: bool = true;

    fn timing(&self) -> Timing {
        self.body.timing()
    }

    async fn claim(
        &mut self,
        _: &BTreeMap<Str, Topic>,
        ledger: &Ledger,
    ) -> Result<Claimed, JobError> {
        Ok(Claimed {
            positions: ledger.progress.positions.clone(),
            least: Stored::default(),
        })
    }

    async fn run(
        &mut self,
        log: &mut impl Log,
        session: &mut Session<'_>,
        mut intake: Intake<'_>,
    ) -> Result<(), JobError> {
        let (status, mut settling) = (session.status, Settling::default());
        session.ledger.state.threads = Threads::of_machine();
        let mut fillers = Fillers::new(log, session, self.body.fillers());
        status.set_filling(!session.inputs.have_caught_up());
        loop {
            status.resumed_or_crowded().await;
            if status.is_stopped() {
                return Ok(());
            }
            session.ledger.tend(log, status).await?;
            if status.is_paused() {
                continue;
            }
            let is_asked = intake.take_request();
            if is_asked || session.inputs.is_stale(log) {
                session.upstream.look(log).await?;
                session.inputs.look(log).await?;
                match is_asked {
                    true => session.inputs.aim(),
                    // The partition may be idle now.
                    false => intake.is_idle &= session.ledger.clock.waits_for().is_none(),
                }
            }
            intake.is_idle &= !fillers.look(log, session).await?;
            session.inputs.pause(log, session.ledger.clock.ahead());
            let is_still = session.ledger.clock.is_still() && !self.body.follows_wall_clock();
            let records = intake.gather(log, session.committed_at, is_still).await?;
            if status.is_stopped() {
                return Ok(());
            }
            status.note_read(records.len());
            session.inputs.advance(log);
            let is_awaited = intake.is_awaited(&mut session.inputs);
            self.step(log, session, &records).await?;
            intake.report(log, session.inputs.lag(), records.is_empty());
            drop(records);
            status.set_filling(status.is_filling() && !session.inputs.have_caught_up());
            status.note_released();
            let (group, positions) = (&mut session.group, session.inputs.positions());
            intake.is_idle = group.publish(log, positions, is_awaited, status).await;
            let read = Read {
                offsets: positions.values().sum::<i64>().unsigned_abs(),
                request: is_awaited.then_some(intake.request),
            };
            if let Some(read) = settling.settle(read, &session.ledger.clock) {
                status.set_processed(read.offsets);
                if read.request.is_some_and(|it| status.note_reached(it)) {
                    return Ok(());
                }
            }
        }
    }
}

/// Reports a step that is committed.
fn report(session: &Session<'_>, records: &[Record], output: &Output) {
    let oldest = records.iter().map(|record| record.timestamp).min();
    let (status, now) = (session.status, session.committed_at);
    status.note_committed(output.records().len(), oldest.unwrap_or(now), now);
    for problem in output.warnings() {
        status.warn(format!("{}: {problem}", session.job.name));
    }
    let doubt = output.doubt.as_ref();
    status.set_doubt(doubt.map(|doubt| format!("{}: {doubt}", session.job.name)));
}
