//! The node's threads: one runtime for each core, a control runtime, and plain threads with names.

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::Notify;

use crate::limits::BLOCKING_STACK_BYTES;
use crate::runtime::tasks::erased;
use crate::runtime::wakeups::{RuntimeId, Wakeups};

pub(crate) fn core_count() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// A thread with a runtime of its own.
#[derive(Debug)]
pub(crate) struct Core {
    pub(crate) handle: Handle,
    stop: Arc<Notify>,
    thread: Option<JoinHandle<()>>,
}

impl Core {
    /// Starts the thread, and the task that completes its waits (see [`Wakeups`]).
    pub(crate) fn start(name: String, wakeups: &Arc<Wakeups>, id: RuntimeId) -> io::Result<Self> {
        let (core, wakeups) = (Self::plain(name)?, wakeups.clone());
        core.handle
            .spawn(erased(async move { wakeups.serve(id).await }));
        Ok(core)
    }

    /// Starts a thread that has no list of waits.
    pub(crate) fn plain(name: String) -> io::Result<Self> {
        let runtime: Runtime = Builder::new_current_thread()
            .enable_all()
            .thread_stack_size(BLOCKING_STACK_BYTES)
            .build()?;
        let handle = runtime.handle().clone();
        let stop = Arc::new(Notify::new());
        let stopped = stop.clone();
        let thread = spawn(&name, move || {
            runtime.block_on(stopped.notified());
            runtime.shutdown_timeout(Duration::from_millis(100));
        })?;
        Ok(Self {
            handle,
            stop,
            thread: Some(thread),
        })
    }

    /// Ends the thread and all of its tasks.
    pub(crate) fn stop(mut self) {
        self.end();
    }

    /// Like [`Self::stop`], for an owner that is being dropped.
    pub(crate) fn end(&mut self) {
        self.stop.notify_one();
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// Starts one runtime for each core.
pub(crate) fn start_cores(wakeups: &Arc<Wakeups>) -> io::Result<Vec<Core>> {
    (0..core_count())
        .map(|at| Core::start(format!("core-{at}"), wakeups, at))
        .collect()
}

/// Starts a thread with a name.
pub(crate) fn spawn<T: Send + 'static>(
    name: &str,
    run: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    std::thread::Builder::new().name(name.to_owned()).spawn(run)
}
