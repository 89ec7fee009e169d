//! Sinks: places outside the log that keep the positions of their job themselves, in the same atomic step as its rows.
//!
//! Dead letters still go to the log, before the sink gets its rows. The state topic holds the positions up to which they are written. So after
//! a crash between the two, no letter is written again.
//!
//! Some records are refused only when the sink stores them, such as by a constraint of a database. The state has an entry for each of them until
//! the rest is stored.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use mainstem_client::Record;
use mainstem_protocol::Str;

use crate::job::{Job, JobError};
use crate::limits::SINK_SLOW;
use crate::log::{Log, Topic};
use crate::output::Rejected;
use crate::progress::{Position, Stored};
use crate::session::Session;
use crate::status::Status;
use crate::task::{self, Claimed, Work};

/// A record that a sink can't store, and the cause.
pub type Refused = (Record, String);

/// A place outside the log.
pub trait Sink {
    type Error: std::error::Error + Send + Sync + 'static;

    /// Takes over the job from any other worker, then returns its positions.
    fn claim(
        &mut self,
        topics: &BTreeMap<Str, Topic>,
    ) -> impl Future<Output = Result<Vec<Position>, Self::Error>>;

    /// Fetches what [`Self::add`] needs for these records, such as their schemas. It must find the same every time.
    fn prepare(&mut self, _: &[Record]) -> impl Future<Output = Result<(), JobError>> {
        async { Ok(()) }
    }

    /// Takes records for the next commit. Returns the indexes of those that it can't store, each with the cause.
    ///
    /// This must be pure: after a crash, the same records are rejected.
    fn add(&mut self, records: &[Record]) -> Result<Vec<(usize, String)>, Self::Error>;

    /// True if it is time for a commit, because enough was added or because of the time since the last one.
    fn is_due(&self, since: Duration) -> bool;

    /// Stores what was added, and the positions, in one atomic step. Fails if another worker has taken over the job.
    ///
    /// If some records can't be stored, it stores nothing and returns them. The next call leaves them out.
    fn commit(
        &mut self,
        positions: &[Position],
    ) -> impl Future<Output = Result<Vec<Refused>, Self::Error>>;

    /// True if the sink may succeed when the job starts again.
    fn is_retriable(error: &Self::Error) -> bool;

    /// True if another worker has claimed the job.
    fn is_fenced(error: &Self::Error) -> bool;
}

/// Copies records to a sink until the job is finished or stopped, or fails for good. `sink` makes a new sink for each start.
pub async fn run_sink<L: Log, S: Sink>(
    log: &mut L,
    job: &Job,
    mut sink: impl FnMut() -> S,
    status: &Status,
) -> Result<(), JobError> {
    let work = || Copying {
        job: job.name.clone(),
        sink: sink(),
        added: 0,
        rejected: 0,
        oldest: i64::MAX,
        committed_at: None,
    };
    task::run(log, job, work, status).await
}

struct Copying<S> {
    job: Str,
    sink: S,
    /// Records since the last commit, and how many of them the sink has rejected.
    added: usize,
    rejected: usize,
    /// The lowest timestamp of these records.
    oldest: i64,
    committed_at: Option<i64>,
}

impl<S: Sink> Copying<S> {
    fn failed(&self, error: S::Error) -> JobError {
        match S::is_fenced(&error) {
            true => JobError::TakenOver {
                job: self.job.clone(),
            },
            false => JobError::Sink {
                is_retriable: S::is_retriable(&error),
                cause: Box::new(error),
            },
        }
    }

    /// Stores everything that can be stored, and writes a dead letter for each other record.
    async fn commit(
        &mut self,
        log: &mut impl Log,
        session: &mut Session<'_>,
    ) -> Result<(), JobError> {
        let positions = session.inputs.progress(&[]);
        loop {
            let committed = self.sink.commit(&positions);
            let committed = report_if_slow(log, &self.job, session.status, committed).await;
            let refused = committed.map_err(|error| self.failed(error))?;
            if refused.is_empty() {
                break;
            }
            self.rejected += refused.len();
            let mut letters = Vec::new();
            for (record, cause) in refused {
                let topic = session.inputs.topics().get(&record.topic);
                let id = topic.map_or("", |topic| &topic.id);
                let key = format!("{id} {} {}", record.partition, record.offset);
                // After a crash, the same record is refused again.
                if session.ledger.state.get(key.as_bytes()).is_none() {
                    session.ledger.state.put(key.into(), Bytes::new());
                    letters.push(Rejected::Record { record, cause });
                }
            }
            if !letters.is_empty() {
                session.commit(log, &letters.into(), &[]).await?;
            }
        }
        // The next transaction stores this. Until then, the entries have no effect.
        let state = &mut session.ledger.state;
        let keys = state.scan(b"").map(|(key, _)| Bytes::copy_from_slice(key));
        for key in keys.collect::<Vec<_>>() {
            state.remove(key);
        }
        Ok(())
    }
}

/// Waits for a sink. Its own timeouts may be long, so the status tells what the job waits for.
pub async fn report_if_slow<T>(
    log: &mut impl Log,
    job: &str,
    status: &Status,
    work: impl Future<Output = T>,
) -> T {
    let mut work = pin!(work);
    let mut waited = Duration::ZERO;
    loop {
        tokio::select! {
            biased;
            done = &mut work => return done,
            () = log.sleep(SINK_SLOW) => {}
        }
        waited += SINK_SLOW;
        let seconds = waited.as_secs();
        let problem = format!("{job}: the sink hasn't responded for {seconds} s");
        status.interrupt(problem);
    }
}

impl<S: Sink> Work for Copying<S> {
    const HAS_STATE: bool = false;

    async fn claim(
        &mut self,
        topics: &BTreeMap<Str, Topic>,
        stored: &[Position],
    ) -> Result<Claimed, JobError> {
        let claimed = self.sink.claim(topics).await;
        let positions = claimed.map_err(|error| self.failed(error))?;
        Ok(Claimed {
            positions,
            least: Stored::new(stored),
        })
    }

    async fn step(
        &mut self,
        log: &mut impl Log,
        session: &mut Session<'_>,
        records: &[Record],
        must_commit: bool,
    ) -> Result<usize, JobError> {
        self.sink.prepare(records).await?;
        let added = self.sink.add(records);
        let rejected = added.map_err(|error| self.failed(error))?;
        self.added += records.len();
        self.rejected += rejected.len();
        let times = records.iter().map(|record| record.timestamp);
        self.oldest = times.fold(self.oldest, i64::min);
        let letters = rejected.into_iter().filter_map(|(index, cause)| {
            let record = records.get(index)?;
            let topic = session.inputs.topics().get(&record.topic)?;
            let written = session.least.next(topic, record.partition);
            let is_new = written.is_none_or(|written| record.offset >= written);
            let record = record.clone();
            is_new.then_some(Rejected::Record { record, cause })
        });
        let letters: Vec<Rejected> = letters.collect();
        if !letters.is_empty() {
            session.commit(log, &letters.into(), &[]).await?;
        }
        let since = log.now() - *self.committed_at.get_or_insert(log.now());
        let since = Duration::from_millis(since.unsigned_abs());
        // Only a commit shows that the sink works again, and the next one may be minutes away.
        let is_urgent = must_commit || session.status.is_retrying();
        if self.added > 0 && (is_urgent || self.sink.is_due(since)) {
            self.commit(log, session).await?;
            session.committed_at = log.now();
            self.committed_at = Some(session.committed_at);
            let written = self.added - self.rejected;
            let committed_at = session.committed_at;
            session
                .status
                .note_committed(written, self.oldest, committed_at);
            (self.added, self.rejected, self.oldest) = (0, 0, i64::MAX);
        }
        Ok(self.added)
    }
}
