//! Threads with a low priority that compute handshakes, so that the threads that serve requests don't.
//!
//! A worker polls a future for one step at a time. The future's socket stays with the runtime that accepted it, and that runtime wakes it.
//!
//! Invariants:
//! - Networks take turns, so a flood from one delays a step of another by one step.
//! - The caller owns its future. Dropping it closes the socket at once, however far the workers lag.
//! - A worker starts only when a step finds no idle one. So a process without TLS has none.
//! - On an overloaded machine, the workers may get no time for seconds. Then one thread with the usual priority stands in.

use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError, Weak};
use std::task::{Context, Wake, Waker};
use std::time::{Duration, Instant};

use mainstem_stdx::lock;
use tokio::sync::oneshot;

use super::limits::HANDSHAKE_NICENESS;

/// Its threads last as long as the process.
pub(super) struct Workers {
    threads_max: usize,
    state: Mutex<State>,
    has_work: Condvar,
    /// Wakes the stand-in.
    has_backlog: Condvar,
}

#[derive(Default)]
struct State {
    /// The tasks that are ready for a step. No network is empty.
    ready: HashMap<IpAddr, VecDeque<Arc<Task>>>,
    /// The keys of `ready`, in the order of their turns.
    turns: VecDeque<IpAddr>,
    threads: usize,
    idle_threads: usize,
    /// Since when steps are ready, and no worker has taken one.
    stalled_since: Option<Instant>,
}

/// `None` once it has ended.
type Work = Mutex<Option<Pin<Box<dyn Future<Output = ()> + Send>>>>;

struct Task {
    workers: Arc<Workers>,
    network: IpAddr,
    work: Weak<Work>,
    is_queued: AtomicBool,
}

impl Workers {
    pub(super) fn new(threads_max: usize) -> Arc<Self> {
        Arc::new(Self {
            threads_max,
            state: Mutex::default(),
            has_work: Condvar::new(),
            has_backlog: Condvar::new(),
        })
    }

    /// Starts the thread that takes steps while the workers have taken none for `stall_max`. It has the caller's priority.
    pub(super) fn with_stand_in(self: Arc<Self>, stall_max: Duration) -> Arc<Self> {
        let workers = self.clone();
        let thread = std::thread::Builder::new().name("handshakes-late".to_owned());
        // Without it, handshakes only wait longer.
        let _ = thread.spawn(move || workers.stand_in(stall_max));
        self
    }

    fn stand_in(&self, stall_max: Duration) {
        loop {
            let is_idle = |state: &mut State| state.stalled_since.is_none();
            let state = self.has_backlog.wait_while(lock(&self.state), is_idle);
            let mut state = state.unwrap_or_else(PoisonError::into_inner);
            let stall = state.stalled_since.map(|since| since.elapsed());
            let rest = stall_max.saturating_sub(stall.unwrap_or_default());
            let task = rest.is_zero().then(|| state.pop()).flatten();
            drop(state);
            match task {
                Some(task) => task.step(),
                None => std::thread::sleep(rest),
            }
        }
    }

    /// Returns `None` if the future panics. The future can't use timers, because a worker has no runtime.
    pub(super) async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        network: IpAddr,
        future: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let (sender, output) = oneshot::channel();
        let future = async move { drop(sender.send(future.await)) };
        let work: Arc<Work> = Arc::new(Mutex::new(Some(Box::pin(future))));
        self.push(Arc::new(Task {
            workers: self.clone(),
            network,
            work: Arc::downgrade(&work),
            is_queued: AtomicBool::new(true),
        }));
        output.await.ok()
    }

    fn push(self: &Arc<Self>, task: Arc<Task>) {
        let mut state = lock(&self.state);
        state.push(task);
        if state.idle_threads == 0 && state.threads < self.threads_max {
            let workers = self.clone();
            let thread = std::thread::Builder::new().name("handshakes".to_owned());
            // If the system refuses a thread, the next step tries again.
            state.threads += usize::from(thread.spawn(move || workers.serve()).is_ok());
        }
        drop(state);
        self.has_work.notify_one();
        self.has_backlog.notify_one();
    }

    fn serve(&self) {
        let _ = mainstem_os::system().lower_thread(HANDSHAKE_NICENESS);
        loop {
            self.next().step();
        }
    }

    fn next(&self) -> Arc<Task> {
        let mut state = lock(&self.state);
        loop {
            if let Some(task) = state.pop() {
                state.stalled_since = state.stalled_since.map(|_| Instant::now());
                return task;
            }
            state.idle_threads += 1;
            state = self
                .has_work
                .wait(state)
                .unwrap_or_else(PoisonError::into_inner);
            state.idle_threads -= 1;
        }
    }
}

impl State {
    fn push(&mut self, task: Arc<Task>) {
        let tasks = self.ready.entry(task.network).or_default();
        if tasks.is_empty() {
            self.turns.push_back(task.network);
        }
        // A flood's oldest connections are closed first. Their tasks must not pile up while the workers get no time.
        while tasks
            .pop_front_if(|old| old.work.strong_count() == 0)
            .is_some()
        {}
        tasks.push_back(task);
        self.stalled_since.get_or_insert_with(Instant::now);
    }

    fn pop(&mut self) -> Option<Arc<Task>> {
        let network = self.turns.pop_front()?;
        let tasks = self.ready.get_mut(&network)?;
        let task = tasks.pop_front();
        if tasks.is_empty() {
            self.ready.remove(&network);
        } else {
            self.turns.push_back(network);
        }
        self.stalled_since.take_if(|_| self.turns.is_empty());
        task
    }
}

impl Task {
    fn step(self: Arc<Self>) {
        let Some(work) = self.work.upgrade() else {
            return;
        };
        let mut work = lock(&work);
        self.is_queued.swap(false, Ordering::AcqRel);
        let waker = Waker::from(self);
        work.take_if(|future| {
            let poll = || future.as_mut().poll(&mut Context::from_waker(&waker));
            !catch_unwind(AssertUnwindSafe(poll)).is_ok_and(|polled| polled.is_pending())
        });
    }
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        if !self.is_queued.swap(true, Ordering::AcqRel) {
            self.workers.clone().push(self);
        }
    }
}
