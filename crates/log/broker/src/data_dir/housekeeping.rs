//! Background work on a thread of its own: retention, checkpoints, and deleting files.

use std::cell::Cell;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use mainstem_metadata::MetadataImage;
use mainstem_storage::Tails;

use crate::config::BrokerProperties;
use crate::data_dir::ballast;
use crate::data_dir::log_dirs::LogDirs;
use crate::data_dir::retention::RetentionPass;
use crate::data_dir::space::DiskSpace;
use crate::limits::{CHECKPOINT, DISK_LOOK, DISK_LOW_RETENTION, PRODUCER_EXPIRY};
use crate::observe::holds::{HoldSource, Holds};
use crate::replica::partitions::Partitions;
use crate::runtime::clock::now_ms;
use crate::runtime::trusted_clock::TrustedClock;

/// The longest interval. It's practically forever, but can still be added to an `Instant`.
const FAR_AWAY: Duration = Duration::from_secs(3_600 * 24 * 365);

#[derive(Debug)]
enum Chore {
    RemoveDir(PathBuf),
    Retain(Holds),
    Stop,
}

/// Sends chores to the housekeeper.
#[derive(Clone, Debug)]
pub(crate) struct Housekeeping {
    chores: Sender<Chore>,
    stopping: Arc<AtomicBool>,
}

/// Receives chores on the housekeeper's thread.
#[derive(Debug)]
pub(crate) struct Chores(Receiver<Chore>, Arc<AtomicBool>);

pub(crate) fn mailbox() -> (Housekeeping, Chores) {
    // Bound: one chore for each renamed directory on disk, and one for each check of the retention.
    let (chores, receiver) = channel();
    let stopping = Arc::new(AtomicBool::new(false));
    let chores = Housekeeping {
        chores,
        stopping: stopping.clone(),
    };
    (chores, Chores(receiver, stopping))
}

impl Housekeeping {
    pub(crate) fn remove_dir(&self, path: PathBuf) {
        let _ = self.chores.send(Chore::RemoveDir(path));
    }

    /// Stops the housekeeper after its current chore. The next start removes the remaining directories.
    pub(crate) fn stop(&self) {
        self.stopping.store(true, Ordering::Release);
        let _ = self.chores.send(Chore::Stop);
    }
}

/// The parts of the node that the housekeeper maintains.
#[derive(Debug)]
pub(crate) struct Housekeeper {
    pub(crate) metadata: Arc<ArcSwap<MetadataImage>>,
    pub(crate) partitions: Arc<Partitions>,
    pub(crate) log_dirs: Arc<LogDirs>,
    pub(crate) space: Arc<DiskSpace>,
    pub(crate) clock: Arc<TrustedClock>,
    pub(crate) tails: Option<Arc<Tails>>,
    /// A member writes its ballast soon after its start. A standalone node waits for a checkpoint, because many run only briefly.
    pub(crate) is_member: bool,
    pub(crate) has_ballast: Cell<bool>,
    pub(crate) holds: Option<Arc<dyn HoldSource>>,
    /// Holds arrive there.
    pub(crate) mailbox: Housekeeping,
    /// When a lack of space last caused a check of the retention.
    pub(crate) made_room: Cell<Option<Instant>>,
}

impl Housekeeper {
    /// Runs until it's stopped. `properties` has the intervals of the duties.
    pub(crate) fn run(&self, properties: &BrokerProperties, chores: &Chores) {
        let mut duties = duties(properties);
        loop {
            let waits = duties
                .iter()
                .map(|duty| duty.due)
                .min()
                .map_or(CHECKPOINT, |due| {
                    due.saturating_duration_since(Instant::now())
                });
            match chores.0.recv_timeout(waits) {
                _ if chores.1.load(Ordering::Acquire) => return,
                Ok(Chore::RemoveDir(path)) => {
                    if let Err(error) = self.log_dirs.disk.remove_dir(&path) {
                        tracing::warn!(path = %path.display(), %error, "can't remove the directory of a deleted topic; the next start tries again");
                    }
                }
                Ok(Chore::Retain(holds)) => self.retention().with_holds(holds),
                Ok(Chore::Stop) | Err(RecvTimeoutError::Disconnected) => return,
                Err(RecvTimeoutError::Timeout) => {}
            }
            // Also check the duties after each chore, so that many deletions can't delay them.
            for duty in &mut duties {
                duty.perform_if_due(self);
            }
        }
    }

    /// Syncs partitions after `flush.ms`, for topics where the page cache is otherwise enough.
    fn flush_old(&self) {
        let now_ms = now_ms();
        for partition in self.partitions.all() {
            partition.sync_when_due(now_ms);
        }
    }

    /// One duty does both, so that an idle node wakes up only once.
    fn tick(&self) {
        self.flush_tails();
        self.look_at_space();
        // A standalone node counts its doubt from the first look after a jump.
        self.clock.now_ms();
        if self.is_member {
            self.keep_ballast();
        }
    }

    fn keep_ballast(&self) {
        let LogDirs { disk, dir, .. } = &*self.log_dirs;
        if !self.has_ballast.get() && !self.space.is_full() {
            self.has_ballast.set(ballast::restore(&**disk, dir));
        }
    }

    fn flush_tails(&self) {
        for (topic, index) in self.tails.iter().flat_map(|tails| tails.tick()) {
            if let Some(partition) = self.partitions.by_id(topic, index) {
                partition.sync_soon();
            }
        }
    }

    /// On a disk with little room, old segments are deleted at once, not at the next retention check.
    fn look_at_space(&self) {
        self.space.look();
        let is_due = self
            .made_room
            .get()
            .is_none_or(|it| it.elapsed() >= DISK_LOW_RETENTION);
        if self.space.is_low() && is_due {
            self.made_room.set(Some(Instant::now()));
            self.retention().empty_trash();
            self.retain();
        } else if self.space.is_full() {
            self.retention().without_holds();
        }
    }

    fn expire_producers(&self) {
        let now_ms = self.clock.expiry_ms();
        for partition in self.partitions.all() {
            partition.expire_producers(now_ms);
        }
    }

    fn checkpoint(&self) {
        if let Err(error) = self.log_dirs.checkpoint(&self.partitions, &self.metadata) {
            tracing::warn!(%error, "can't write checkpoints; the next start takes longer");
        }
        // Otherwise the records of a quiet partition would depend on the journal forever.
        for partition in self.partitions.all() {
            partition.flush_journaled();
        }
        self.keep_ballast();
    }

    fn retention(&self) -> RetentionPass<'_> {
        RetentionPass {
            partitions: self.partitions.all(),
            space: &self.space,
            now_ms: self.clock.expiry_ms(),
        }
    }

    fn retain(&self) {
        let pass = self.retention();
        if !pass.without_holds() {
            return;
        }
        let Some(source) = &self.holds else {
            return pass.with_holds(Holds::default());
        };
        let chores = self.mailbox.chores.clone();
        source.request(Box::new(move |holds| {
            let _ = chores.send(Chore::Retain(Holds::new(holds)));
        }));
    }
}

/// Work that is repeated at an interval.
struct Duty {
    every: Duration,
    due: Instant,
    perform: fn(&Housekeeper),
}

impl Duty {
    fn new(every: Duration, perform: fn(&Housekeeper)) -> Self {
        let every = every.min(FAR_AWAY);
        let due = Instant::now() + every;
        Self {
            every,
            due,
            perform,
        }
    }

    fn perform_if_due(&mut self, housekeeper: &Housekeeper) {
        if Instant::now() >= self.due {
            (self.perform)(housekeeper);
            self.due = Instant::now() + self.every;
        }
    }
}

fn duties(properties: &BrokerProperties) -> [Duty; 5] {
    let retention = interval(properties, "log.retention.check.interval.ms");
    let flush = interval(properties, "log.flush.scheduler.interval.ms");
    // Producers expire at most 10 % late.
    let expiry = interval(properties, "producer.id.expiration.ms") / 10;
    let expiry = expiry.min(PRODUCER_EXPIRY);
    [
        Duty::new(retention, Housekeeper::retain),
        Duty::new(flush, Housekeeper::flush_old),
        Duty::new(expiry, Housekeeper::expire_producers),
        Duty::new(CHECKPOINT, Housekeeper::checkpoint),
        Duty::new(DISK_LOOK, Housekeeper::tick),
    ]
}

fn interval(properties: &BrokerProperties, property: &str) -> Duration {
    let interval_ms = properties.number(property);
    Duration::from_millis(u64::try_from(interval_ms).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    //! The intervals of the duties.

    use super::*;

    #[test]
    fn each_duty_has_its_own_interval() {
        let check = |options: &[&str], every: [u64; 5]| {
            let mut properties = BrokerProperties::default();
            for option in options {
                properties.set(option).unwrap();
            }
            let found = duties(&properties).map(|duty| duty.every);
            assert_eq!(found, every.map(Duration::from_millis), "{options:?}");
        };
        let far_away = 31_536_000_000;
        check(&[], [300_000, far_away, 600_000, 60_000, 1_000]);
        check(
            &[
                "log.retention.check.interval.ms=900000",
                "log.flush.scheduler.interval.ms=2000",
                "producer.id.expiration.ms=50",
            ],
            [900_000, 2_000, 5, 60_000, 1_000],
        );
    }
}
