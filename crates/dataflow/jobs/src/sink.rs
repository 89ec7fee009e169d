//! Sinks: places outside the log that keep the positions of their job themselves, in the same atomic step as its rows.
//!
//! Dead letters still go to the log, before the sink gets its rows. The state topic holds the positions up to which they are written. So after
//! a crash between the two, no letter is written again.
//!
//! Some records are refused only when the sink stores them, such as by a constraint of a database. The state has an entry for each of them until
//! the rest is stored.
//!
//! Some sinks can't keep positions, such as a cache. The state has theirs, and they move after the sink's commit.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use mainstem_client::Record;
use mainstem_protocol::Str;

use crate::job::{Job, JobError};
use crate::ledger::Ledger;
use crate::limits::{PROOF_AGE, SINK_SLOW};
use crate::log::{Log, Topic};
use crate::output::{Output, Rejected};
use crate::progress::{Position, Stored};
use crate::session::Session;
use crate::status::Status;
use crate::task::{self, Claimed, Work};

/// A record that a sink can't store, and the cause.
pub type Refused = (Record, String);

/// Starts the key of a position in the state. A topic id and a partition follow.
const NEXT: &str = "next ";

/// What a sink stores together with its rows. The state topic has the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keeps {
    /// Its positions, and which topic it copies. So it notices by itself that the topic was replaced.
    Topic,
    Positions,
    /// After a crash, it gets the records of its last commit again.
    Nothing,
}

/// A place outside the log.
pub trait Sink {
    type Error: std::error::Error + Send + Sync + 'static;

    fn keeps(&self) -> Keeps {
        Keeps::Topic
    }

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

    /// Where the records start that the last commit has held back, such as those of a file that isn't full.
    fn held(&self) -> &[Position] {
        &[]
    }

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
        proved_at: None,
        partitions: 0,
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
    /// When the job last proved that nobody has fenced it.
    proved_at: Option<i64>,
    /// How many partitions the sink has claimed.
    partitions: usize,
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
        let is_forgetful = self.sink.keeps() == Keeps::Nothing;
        loop {
            // After a long pause, this worker would write old rows over those of its successor.
            let is_old = |at: i64| u128::from(log.now().abs_diff(at)) >= PROOF_AGE.as_millis();
            if is_forgetful && self.proved_at.is_none_or(is_old) {
                self.proved_at = Some(log.now());
                session.commit(log, &Output::default(), &[]).await?;
            }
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
        let held = self.sink.held();
        let place = |position: &Position| (position.topic.clone(), position.partition);
        session.held = held.iter().map(|it| (place(it), it.next)).collect();
        // The next transaction stores this. Until then, the entries have no effect.
        let state = &mut session.ledger.state;
        let keys = state.scan(b"").map(|(key, _)| key);
        let keys = keys.filter(|key| !key.starts_with(NEXT.as_bytes()) && !is_held(key, held));
        for key in keys.map(Bytes::copy_from_slice).collect::<Vec<_>>() {
            state.remove(key);
        }
        let mut has_moved = false;
        for position in positions.iter().filter(|_| is_forgetful) {
            let next = session.held.get(&place(position)).unwrap_or(&position.next);
            let (key, next) = (key_of(position), next.to_string());
            if state.get(key.as_bytes()) != Some(next.as_bytes()) {
                state.put(key.into(), next.into());
                has_moved = true;
            }
        }
        if has_moved {
            self.proved_at = Some(log.now());
            session.commit(log, &Output::default(), &[]).await?;
        }
        Ok(())
    }
}

fn key_of(position: &Position) -> String {
    format!("{NEXT}{} {}", position.topic_id, position.partition)
}

/// The positions of a sink that keeps none. `read` has every partition that the job knows.
fn kept_positions(ledger: &Ledger, read: &[Position]) -> Result<Vec<Position>, JobError> {
    let mut positions = Vec::new();
    for position in read {
        if let Some(next) = ledger.state.get(key_of(position).as_bytes()) {
            let next = str::from_utf8(next).ok().and_then(|next| next.parse().ok());
            positions.push(Position {
                next: next.ok_or_else(|| ledger.unreadable(0))?,
                ..position.clone()
            });
        }
    }
    Ok(positions)
}

/// True for the entry of a refused record that a new start would read again.
fn is_held(key: &[u8], held: &[Position]) -> bool {
    let key = str::from_utf8(key).unwrap_or_default();
    held.iter().any(|first| {
        let offset = key.strip_prefix(&format!("{} {} ", first.topic_id, first.partition));
        offset.and_then(|offset| offset.parse().ok()) >= Some(first.next)
    })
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
        ledger: &Ledger,
    ) -> Result<Claimed, JobError> {
        let stored = &ledger.progress.positions;
        let is_replaced = |old: &&Position| {
            topics
                .get(&old.topic)
                .is_some_and(|it| it.id != old.topic_id)
        };
        if self.sink.keeps() != Keeps::Topic
            && let Some(old) = stored.iter().find(is_replaced)
        {
            let (job, topic) = (self.job.clone(), old.topic.clone());
            return Err(JobError::CopyOutdated { job, topic });
        }
        self.partitions = topics.values().map(|topic| topic.partitions.len()).sum();
        let claimed = self.sink.claim(topics).await;
        let mut positions = claimed.map_err(|error| self.failed(error))?;
        if self.sink.keeps() == Keeps::Nothing {
            positions = kept_positions(ledger, stored)?;
        }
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
        if session.inputs.positions().len() != self.partitions {
            return Err(JobError::NewPartitions);
        }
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
        let has_work = self.added > 0 || !session.held.is_empty();
        if has_work && (is_urgent || self.sink.is_due(since)) {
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
