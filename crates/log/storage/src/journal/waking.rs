//! When an append wakes the journal's writer. An idle writer would sync the first of several appends alone, and the others would wait for that sync.

use std::cell::RefCell;
use std::pin::pin;
use std::thread::Thread;

thread_local! {
    /// Set while this thread delays its wake-ups. It has the writers to wake.
    static DELAYED: RefCell<Option<Vec<Thread>>> = const { RefCell::new(None) };
}

pub(super) fn wake(writer: &Thread) {
    DELAYED.with_borrow_mut(|delayed| match delayed {
        Some(all) if all.iter().any(|it| it.id() == writer.id()) => {}
        Some(all) => all.push(writer.clone()),
        None => writer.unpark(),
    });
}

/// Wakes the writers also after a panic.
struct Delay(Option<Vec<Thread>>);

impl Drop for Delay {
    fn drop(&mut self) {
        let delayed = DELAYED.replace(self.0.take());
        delayed.iter().flatten().for_each(wake);
    }
}

/// Wakes the writer only when `appends` waits or ends, so that the appends until then share a sync.
pub async fn in_one_group<T>(appends: impl Future<Output = T>) -> T {
    let mut appends = pin!(appends);
    let poll = std::future::poll_fn(|context| {
        let _delay = Delay(DELAYED.replace(Some(Vec::new())));
        appends.as_mut().poll(context)
    });
    poll.await
}
