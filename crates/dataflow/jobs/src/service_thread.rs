//! A thread with a runtime for one service.

use std::io;
use std::thread::JoinHandle;

use tokio::sync::oneshot;

use crate::background;

#[derive(Clone, Copy)]
pub enum Priority {
    Normal,
    /// Producers and consumers go first.
    Low,
}

/// Dropping this tells the service to stop, and waits for it.
pub struct ServiceThread(Option<(oneshot::Sender<()>, JoinHandle<()>)>);

impl ServiceThread {
    pub fn spawn(
        name: &'static str,
        priority: Priority,
        serve: impl AsyncFnOnce(oneshot::Receiver<()>) -> io::Result<()> + Send + 'static,
    ) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let (stop, stopped) = oneshot::channel();
        let work = move || {
            if let Err(error) = runtime.block_on(serve(stopped)) {
                tracing::error!(%error, "{name} has stopped");
            }
        };
        let thread = match priority {
            Priority::Normal => background::spawn(name, work)?,
            Priority::Low => background::spawn_low(name, work)?,
        };
        Ok(Self(Some((stop, thread))))
    }
}

impl Drop for ServiceThread {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            let _ = thread.join(); // a panic is in the log already
        }
    }
}
