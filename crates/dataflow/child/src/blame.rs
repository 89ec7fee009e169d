//! Finds the job that crashes a process again and again, so that the others can run.
//!
//! After a first crash, jobs report to the node when they compute. At each later crash, those that were computing get a strike. A busy job
//! can get some by chance. So jobs with [`STRIKES_FOR_TURNS`] take turns, and from then on only the culprit gets more.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::limits::{PROBATION, STRIKES_FOR_TURNS, STRIKES_MAX};

/// By job: how many crashes happened while it was computing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Strikes(BTreeMap<String, u32>);

impl Strikes {
    pub(crate) fn note_crash(&mut self, lifetime: Duration, computing: BTreeSet<String>) {
        if lifetime >= PROBATION {
            self.0.retain(|_, count| *count >= STRIKES_MAX);
        }
        for job in computing {
            *self.0.entry(job).or_default() += 1;
        }
    }
}

/// The jobs of a process that has replaced a crashed one. By default, nobody is suspected.
#[derive(Clone, Default)]
pub struct Suspects(Option<Arc<Probation>>);

type Tell = dyn Fn(&str, bool) + Send + Sync;

struct Probation {
    strikes: Strikes,
    end: Instant,
    /// Tells the node that a job begins or ceases to compute.
    tell: Box<Tell>,
    turn: tokio::sync::Mutex<()>,
}

/// A job must not start.
#[derive(Clone, Copy, Debug)]
pub struct CrashLoop {
    pub crashes: u32,
}

/// A job that may run.
pub struct Suspect {
    job: String,
    takes_turns: bool,
    all: Suspects,
}

impl Suspects {
    pub(crate) fn new(strikes: Strikes, tell: Box<Tell>) -> Self {
        Self(Some(Arc::new(Probation {
            strikes,
            end: Instant::now() + PROBATION,
            tell,
            turn: tokio::sync::Mutex::new(()),
        })))
    }

    /// A job gets another chance under a new name.
    pub fn admit(&self, job: String) -> Result<Suspect, CrashLoop> {
        let strikes = self.0.as_ref().and_then(|it| it.strikes.0.get(&job));
        match strikes.copied().unwrap_or(0) {
            crashes @ STRIKES_MAX.. => Err(CrashLoop { crashes }),
            crashes => Ok(Suspect {
                job,
                takes_turns: crashes >= STRIKES_FOR_TURNS,
                all: self.clone(),
            }),
        }
    }
}

impl Suspect {
    /// Runs the job's work.
    pub async fn watch<T>(self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        while let Some(probation) = self.all.0.as_ref().filter(|it| Instant::now() < it.end) {
            let turn = match self.takes_turns {
                true => Some(probation.turn.lock().await),
                false => None,
            };
            let computing = Computing::begin(&self.job, probation);
            if let Poll::Ready(done) = futures::poll!(work.as_mut()) {
                return done;
            }
            drop((computing, turn));
            futures::pending!();
        }
        work.await
    }
}

/// A guard, because a panic ends only the job.
struct Computing<'a>(&'a str, &'a Probation);

impl<'a> Computing<'a> {
    fn begin(job: &'a str, probation: &'a Probation) -> Self {
        (probation.tell)(job, true);
        Self(job, probation)
    }
}

impl Drop for Computing<'_> {
    fn drop(&mut self) {
        (self.1.tell)(self.0, false);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use futures::FutureExt;
    use mainstem_stdx::lock;

    use super::*;

    /// The culprit crashes the process, if possible while the busy job computes. Returns the jobs that the node sees computing.
    fn crash(strikes: &Strikes) -> Option<BTreeSet<String>> {
        let computing = Arc::new(Mutex::new(BTreeSet::new()));
        let told = computing.clone();
        let tell = move |job: &str, begins| match begins {
            true => assert!(lock(&told).insert(job.to_owned())),
            false => assert!(lock(&told).remove(job)),
        };
        let suspects = Suspects::new(strikes.clone(), Box::new(tell));
        let [idle, busy] = ["idle", "busy"].map(|job| suspects.admit(job.to_owned()).unwrap());
        let mut idle = pin!(idle.watch(std::future::pending::<()>()));
        assert!(idle.as_mut().now_or_never().is_none());
        let culprit = suspects.admit("culprit".to_owned()).ok()?;
        let mut culprit = pin!(culprit.watch(async { lock(&computing).clone() }));
        let meanwhile = busy
            .watch(async { culprit.as_mut().now_or_never() })
            .now_or_never();
        Some(
            meanwhile
                .flatten()
                .or_else(|| culprit.now_or_never())
                .unwrap(),
        )
    }

    #[test]
    fn only_the_culprit_is_stopped() {
        let mut strikes = Strikes::default();
        for _ in 0..STRIKES_MAX {
            strikes.note_crash(Duration::ZERO, crash(&strikes).unwrap());
        }
        assert_eq!(format!("{:?}", strikes.0), r#"{"busy": 2, "culprit": 4}"#);
        strikes.note_crash(PROBATION, BTreeSet::new());
        assert_eq!(format!("{:?}", strikes.0), r#"{"culprit": 4}"#);
        assert_eq!(crash(&strikes), None);
    }
}
