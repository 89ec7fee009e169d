//! Runs a [`Body`]: each step is one transaction.

use std::collections::BTreeMap;

use mainstem_client::Record;
use mainstem_protocol::Str;

use crate::body::Body;
use crate::job::{Job, JobError};
use crate::limits::{OUTPUT_BYTES, RECORD_OUTPUT_BYTES};
use crate::log::{Log, Topic};
use crate::output::Output;
use crate::progress::Position;
use crate::session::Session;
use crate::state::State;
use crate::status::Status;
use crate::task::{self, Claimed, Work};

/// Runs a job until it is finished or stopped, or fails for good. `body` makes a new body for each start.
pub async fn run<L: Log, B: Body>(
    log: &mut L,
    job: &Job,
    mut body: impl FnMut() -> B,
    status: &Status,
) -> Result<(), JobError> {
    task::run(
        log,
        job,
        || Query {
            body: body(),
            is_new: true,
        },
        status,
    )
    .await
}

struct Query<B> {
    body: B,
    /// True before the first step since the start.
    is_new: bool,
}

impl<B: Body> Query<B> {
    /// Computes a step. `None` if its result is too large, and fewer records may have a smaller one.
    fn compute(
        &mut self,
        records: &[Record],
        now: i64,
        state: &mut State,
    ) -> Result<Option<Output>, JobError> {
        let room = match records.len() {
            ..=1 => RECORD_OUTPUT_BYTES,
            _ => OUTPUT_BYTES,
        };
        let mut output = Output::with_room(room);
        let cause = match self.body.step(records, now, state, &mut output) {
            Ok(()) if !output.is_full() => return Ok(Some(output)),
            Ok(()) => format!("its result has more than {} MB", room >> 20),
            Err(error) if B::is_too_large(&error) => error.to_string(),
            Err(error) => return Err(JobError::Body(Box::new(error))),
        };
        state.abort();
        match records {
            [only] => Err(JobError::TooLarge {
                topic: only.topic.clone(),
                partition: only.partition,
                offset: only.offset,
                cause,
            }),
            _ => Ok(None),
        }
    }
}

impl<B: Body> Work for Query<B> {
    const HAS_STATE: bool = true;

    async fn claim(
        &mut self,
        _: &BTreeMap<Str, Topic>,
        stored: &[Position],
    ) -> Result<Claimed, JobError> {
        Ok(Claimed {
            positions: stored.to_vec(),
            least: Vec::new(),
        })
    }

    /// Commits the records in one transaction, or in several if their result is large.
    async fn step(
        &mut self,
        log: &mut impl Log,
        session: &mut Session<'_>,
        records: &[Record],
        _: bool,
    ) -> Result<usize, JobError> {
        self.body.prepare(records).await?;
        let (mut left, mut count) = (records, records.len());
        // Some results exist without input: count(*) is 0.
        if std::mem::take(&mut self.is_new) && records.is_empty() && session.inputs.lag() == 0 {
            match self.compute(&[], log.now(), &mut session.ledger.state)? {
                Some(output) if !output.records().is_empty() => {
                    let written = (output.records(), output.rejected());
                    session.commit(log, written, &[]).await?;
                }
                _ => session.ledger.state.abort(),
            }
        }
        while !left.is_empty() {
            let (part, after) = left.split_at(count.min(left.len()));
            let Some(output) = self.compute(part, log.now(), &mut session.ledger.state)? else {
                count = part.len() / 2;
                continue;
            };
            let written = (output.records(), output.rejected());
            session.commit(log, written, after).await?;
            let oldest = part.iter().map(|record| record.timestamp).min();
            let (status, now) = (session.status, session.committed_at);
            status.note_committed(written.0.len(), oldest.unwrap_or(now), now);
            for problem in output.warnings() {
                status.warn(format!("{}: {problem}", session.job.name));
            }
            left = after;
        }
        Ok(0)
    }
}
