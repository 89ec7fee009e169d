//! The commit protocol of views. A *group* is a set of related views that read each input once and commit together. See
//! `docs/adr/0065-commit-points-and-groups.md`.
//!
//! The rule: one transaction holds the output records, dead letters, changes of state and input positions of all views that have finished a step.
//! A view computes an *epoch*, which is one prefix of the inputs, only after the views that it reads have computed the same epoch.
//!
//! The reason: if views committed alone, a join of two of them could see one before a source transaction and the other after it. It would then
//! publish a result that no state of the source has. One transaction for many views also costs far less than one for each.
//!
//! Example: a transfer moves 10 from account A to account B. The view `debits` reads the first change, `credits` the second, and `balance` joins
//! both. All three compute the epoch that contains the whole transfer, so `balance` never shows the 10 as missing.
//!
//! Each view is a [`Member`] with its own thread, state and status. The [`driver`] holds the group's transactional id. It reads the inputs into the
//! [`cache`], and divides them into epochs. The [`schedule`] decides which member computes next. A member hands its records to the driver, and
//! its dependents get them from the cache before they are committed. After any failure of the driver, all members restart from their last commit.
//! A member whose topic refuses records stays out until that is over, so it holds back only its dependents.

mod cache;
mod driver;
mod member;
mod running;
mod schedule;
mod submission;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use mainstem_problem::Problem;
use mainstem_protocol::Str;
use mainstem_stdx::lock;
use tokio::sync::Notify;

use self::cache::Cache;
use self::schedule::{Joining, Schedule};
use self::submission::Submission;
use crate::log::{LogError, LogTopic};
use crate::status::Gauges;

pub(crate) use member::{Member, TableSupply};
pub(crate) use running::Groups;
pub use running::{GroupPlan, RunningGroupGuard};

/// The topics that the views of a group write, whether or not they run.
pub type Roster = BTreeMap<Str, ExpectedState>;

/// What a group expects of one of its views.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpectedState {
    Runs,
    /// All views with this number stop after one common epoch, and their commit points say so.
    Ends(u64),
    /// A replacement has stopped it. Its dependents go on with what it has written.
    Stopped,
}

/// What the driver and the members of a group share. Clones are cheap.
#[derive(Clone, Debug)]
pub struct JobGroup(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// The transactional id, and the name in commit points.
    id: Str,
    /// The shortest time between two commits. `None`: it depends on the inputs.
    commit_pause: Option<Duration>,
    board: Mutex<Board>,
    /// Wakes the driver.
    news: Notify,
    /// Ends the driver's wait for a commit. See [`Board::refusal`].
    refused: Notify,
}

/// The state of a group.
#[derive(Debug, Default)]
struct Board {
    own_memberships: BTreeMap<Str, GroupMembership>,
    tickets: u64,
    /// True while the driver holds the transactional id, as far as it knows.
    is_claimed: bool,
    /// True if a member needs a new claim.
    wants_claim: bool,
    /// True if the driver must look at the topics before its next epoch.
    wants_look: bool,
    /// True while the driver only waits for the last member of an epoch.
    is_collecting: bool,
    /// True once the driver has ended for good.
    is_closed: bool,
    joining: BTreeMap<Str, Joining>,
    /// In the order of their arrival, so a view comes before its dependents.
    queue: Vec<Submission>,
    /// The jobs with a submission in the open transaction.
    committing: BTreeSet<Str>,
    schedule: Schedule,
    cache: Cache,
    /// The inputs and outputs of all members, as of the last look.
    topics: BTreeMap<Str, LogTopic>,
    /// Outputs that somebody else writes to. Their dependents read them from the log.
    contested: BTreeSet<Str>,
    /// Set if a member has found why the open commit can't end.
    refusal: Option<LogError>,
    /// Until when the owner's quota holds back the next commit.
    throttled_until: i64,
    /// See [`crate::points::Gate::doubt`].
    doubt: Option<Problem>,
}

/// One start of a job, from its claim on.
#[derive(Debug)]
struct GroupMembership {
    /// A later start of the same job takes the membership, and so fences this one.
    ticket: u64,
    wake: Arc<Notify>,
    gauges: Gauges,
    output: Option<Str>,
    /// The topics that it has read, and those that it has written.
    read: BTreeSet<Str>,
    written: BTreeSet<Str>,
    failure: Option<LogError>,
}

impl JobGroup {
    pub fn new(id: Str, commit_pause: Option<Duration>) -> Self {
        Self(Arc::new(Shared {
            id,
            commit_pause,
            board: Mutex::default(),
            news: Notify::new(),
            refused: Notify::new(),
        }))
    }

    /// Names the outputs of all views. Their readers wait for them, also before they have joined.
    pub fn set_roster(&self, roster: &Roster) {
        self.change(|board| board.wants_look |= board.schedule.set_roster(roster));
        self.0.news.notify_one();
    }

    fn board(&self) -> MutexGuard<'_, Board> {
        lock(&self.0.board)
    }

    /// Changes the state, and wakes the members whose turn has come.
    fn change<T>(&self, change: impl FnOnce(&mut Board) -> T) -> T {
        let mut board = self.board();
        let result = change(&mut board);
        let woken = board.schedule.settle().into_iter();
        let woken = Vec::from_iter(
            woken.filter_map(|job| Some(board.own_memberships.get(&job)?.wake.clone())),
        );
        drop(board);
        for wake in woken {
            wake.notify_one();
        }
        result
    }
}

impl Board {
    /// Ends the starts of all members. One whose topic has caused the error gets it, and may fail for good. The others retry.
    fn fail(&mut self, error: &LogError) {
        let culprit = error.topic();
        let is_of_write = matches!(
            error,
            LogError::Write(_) | LogError::NoOutput { .. } | LogError::Unwritable { .. }
        );
        let is_blamed = |own_membership: &GroupMembership| {
            culprit.is_some_and(|it| {
                own_membership.written.contains(it)
                    || (!is_of_write && own_membership.read.contains(it))
            })
        };
        let is_known = self.own_memberships.values().any(is_blamed);
        for own_membership in self.own_memberships.values_mut() {
            let failure = match is_known && !is_blamed(own_membership) {
                true => LogError::Sibling(error.clone().into()),
                false => error.clone(),
            };
            own_membership.failure.get_or_insert(failure);
        }
        if let LogError::Moved { topic } = error {
            self.contested.insert(topic.clone());
        }
        self.reset();
        self.wake_all();
    }

    /// Drops everything that depends on the claim.
    fn reset(&mut self) {
        (self.is_claimed, self.refusal) = (false, None);
        self.joining.clear();
        self.queue.clear();
        self.committing.clear();
        self.schedule.reset();
        (self.cache, self.topics, self.doubt) = Default::default();
    }

    fn wake(&self, job: &Str) {
        if let Some(own_membership) = self.own_memberships.get(job) {
            own_membership.wake.notify_one();
        }
    }

    fn wake_all(&self) {
        for own_membership in self.own_memberships.values() {
            own_membership.wake.notify_one();
        }
    }

    /// True while records of the job may still be committed.
    fn has_submission(&self, job: &Str) -> bool {
        self.committing.contains(job) || self.queue.iter().any(|it| it.job == *job)
    }
}
