//! The memory that the steps of many jobs share.
//!
//! A step reserves its whole limit before it computes, and keeps only the size of its result while it commits. It never waits for more while it
//! holds some, so nothing deadlocks, and no result depends on other jobs.
//!
//! Small steps have a small limit and a pool of their own, so they never wait for large ones. See [`crate::step`].

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use mainstem_stdx::lock;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::limits::SMALL_STEPS;

/// A permit stands for so many bytes.
const UNIT: usize = 1024;

/// The memory for the steps of all jobs of a process.
#[derive(Debug)]
pub struct StepMemory {
    large: Pool,
    small: Pool,
}

#[derive(Debug)]
struct Pool {
    all: Arc<Semaphore>,
    owners: Mutex<BTreeMap<String, Weak<Semaphore>>>,
    total: usize,
    step: u32,
}

impl StepMemory {
    /// `step` is the limit of one step. There is room for at least three, so that one owner can't keep the others waiting.
    /// All small steps together get as much again as one large step.
    pub fn new(total: usize, step: usize) -> Self {
        Self {
            large: Pool::new(total.max(step.saturating_mul(3)), step),
            small: Pool::new(step, step / SMALL_STEPS),
        }
    }

    /// The jobs of one owner get at most half. Jobs without an owner may use all.
    pub fn share(&self, owner: Option<&str>) -> MemoryShare {
        MemoryShare {
            large: self.large.part(owner),
            small: self.small.part(owner),
        }
    }
}

impl Pool {
    fn new(total: usize, step: usize) -> Self {
        let total = total.div_ceil(UNIT);
        Self {
            all: Arc::new(Semaphore::new(total)),
            owners: Mutex::default(),
            total,
            step: u32::try_from(step / UNIT).unwrap_or(u32::MAX),
        }
    }

    fn part(&self, owner: Option<&str>) -> Part {
        let mut owners = lock(&self.owners);
        owners.retain(|_, half| half.strong_count() > 0);
        let half = owner.map(|owner| {
            let known = owners.get(owner).and_then(Weak::upgrade);
            let half = known.unwrap_or_else(|| Arc::new(Semaphore::new(self.total / 2)));
            owners.insert(owner.to_owned(), Arc::downgrade(&half));
            half
        });
        Part {
            pools: half.into_iter().chain([self.all.clone()]).collect(),
            step: self.step,
        }
    }
}

/// Where a job reserves memory. The default has no limit.
#[derive(Clone, Debug, Default)]
pub struct MemoryShare {
    large: Part,
    pub(crate) small: Part,
}

/// What a job may use of one pool.
#[derive(Clone, Debug, Default)]
pub(crate) struct Part {
    /// The owner's pool is first, so that its waiting jobs don't stand in the queue of all.
    pools: Vec<Arc<Semaphore>>,
    step: u32,
}

impl MemoryShare {
    /// Waits for the memory of one step of any size. Jobs get it in the order in which they asked.
    pub async fn reserve(&self) -> Reserved {
        self.large.reserve().await
    }

    /// True if such a step would have to wait now.
    pub(crate) fn is_scarce(&self) -> bool {
        let step = self.large.step_bytes() / UNIT;
        let mut pools = self.large.pools.iter();
        pools.any(|pool| pool.available_permits() < step)
    }
}

impl Part {
    pub(crate) fn step_bytes(&self) -> usize {
        usize::try_from(self.step).map_or(usize::MAX, |step| step.saturating_mul(UNIT))
    }

    pub(crate) async fn reserve(&self) -> Reserved {
        let mut permits = Vec::new();
        for pool in &self.pools {
            permits.extend(pool.clone().acquire_many_owned(self.step).await); // nobody closes a pool
        }
        Reserved(permits)
    }
}

/// Memory that is free again when this is dropped.
#[derive(Debug, Default)]
pub struct Reserved(Vec<OwnedSemaphorePermit>);

impl Reserved {
    /// Frees all but `bytes`.
    pub fn shrink_to(&mut self, bytes: usize) {
        for permits in &mut self.0 {
            drop(permits.split(permits.num_permits().saturating_sub(bytes.div_ceil(UNIT))));
        }
    }
}
