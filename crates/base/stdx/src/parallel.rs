//! Runs work on several threads, which end with the call.

use std::sync::Mutex;
use std::thread::{Builder, scope};

use crate::lock::lock;

/// Maps the items on up to `threads` threads, including the caller's. The results keep their order. An error skips the rest.
pub fn in_parallel<T, R: Send, E: Send>(
    threads: usize,
    items: impl ExactSizeIterator<Item = T> + Send,
    work: impl Fn(T) -> Result<R, E> + Sync,
) -> Result<Vec<R>, E> {
    in_parallel_with(Builder::new, threads, items, work)
}

/// The same, with threads from `builder`.
pub fn in_parallel_with<T, R: Send, E: Send>(
    builder: fn() -> Builder,
    threads: usize,
    items: impl ExactSizeIterator<Item = T> + Send,
    work: impl Fn(T) -> Result<R, E> + Sync,
) -> Result<Vec<R>, E> {
    let mut results = Vec::from_iter((0..items.len()).map(|_| None));
    let threads = threads.min(items.len());
    let waiting = Mutex::new(Some(items.zip(&mut results)));
    on_threads(builder, threads, &|| {
        let next = || lock(&waiting).as_mut()?.next();
        while let Some((item, result)) = next() {
            *result = Some(work(item).inspect_err(|_| *lock(&waiting) = None));
        }
    });
    drop(waiting);
    results.into_iter().flatten().collect()
}

fn on_threads(builder: fn() -> Builder, threads: usize, run: &(dyn Fn() + Sync)) {
    scope(|scope| {
        // If a thread can't be started, the others do its work.
        let helpers =
            Vec::from_iter((1..threads).filter_map(|_| builder().spawn_scoped(scope, run).ok()));
        run();
        for helper in helpers {
            helper
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        }
    });
}
