//! The threads that serve the sockets, timers and background tasks of all jobs.
//!
//! A runtime for each job would cost four file descriptors, and jobs couldn't share connections. The threads live as long as the process.

use std::io;
use std::sync::{Mutex, mpsc};

use mainstem_stdx::lock;
use tokio::runtime::{Builder, Handle};

use crate::background;
use crate::limits::REACTORS;

/// The runtime for the next job. They take turns, and each starts with its first job.
pub(crate) fn next() -> io::Result<Handle> {
    static STARTED: Mutex<Vec<Handle>> = Mutex::new(Vec::new());
    let mut started = lock(&STARTED);
    let handle = match started.len() < REACTORS {
        true => start()?,
        false => started.remove(0),
    };
    started.push(handle.clone());
    Ok(handle)
}

/// The thread builds its own runtime. If the thread can't start, the caller would drop that runtime, which panics in a task.
fn start() -> io::Result<Handle> {
    let (built, handle) = mpsc::sync_channel(1);
    let serve = move || match Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => {
            let _ = built.send(Ok(runtime.handle().clone()));
            runtime.block_on(std::future::pending::<()>());
        }
        Err(error) => drop(built.send(Err(error))),
    };
    background::spawn_low("job-sockets", serve)?;
    handle.recv().map_err(io::Error::other)?
}
