//! Runs blocking work for many logs on several threads. The file system commits concurrent syncs together.

use std::sync::{Mutex, PoisonError};
use std::thread::{Builder, scope};

/// Maps the items on up to `threads` threads, including the caller's. The results keep their order. An error skips the rest.
pub fn in_parallel<T, R: Send, E: Send>(
    threads: usize,
    items: impl ExactSizeIterator<Item = T> + Send,
    work: impl Fn(T) -> Result<R, E> + Sync,
) -> Result<Vec<R>, E> {
    let threads = threads.min(items.len());
    let items = Mutex::new(Some(items.enumerate()));
    let items = || items.lock().unwrap_or_else(PoisonError::into_inner);
    let run = || {
        let taken = std::iter::from_fn(|| items().as_mut()?.next());
        Vec::from_iter(taken.map(|(at, item)| (at, work(item).inspect_err(|_| *items() = None))))
    };
    let mut results = scope(|scope| {
        // If a thread can't be started, the others do its work.
        let helpers = (1..threads).filter_map(|_| Builder::new().spawn_scoped(scope, run).ok());
        let (helpers, mut results) = (Vec::from_iter(helpers), run());
        for helper in helpers {
            let done = helper.join();
            results.extend(done.unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        results
    });
    results.sort_unstable_by_key(|(at, _)| *at);
    results.into_iter().map(|(_, result)| result).collect()
}
