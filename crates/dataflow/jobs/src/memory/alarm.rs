//! Waiting in virtual time. The clock jumps to the earliest alarm once no client makes calls, so the waits of several clients overlap.

use std::time::Duration;

use super::MemoryLog;
use crate::clock::ms;

/// Rounds of the executor without a call, after which all clients count as waiting. Those of one group wake each other in fewer.
const QUIET_ROUNDS: u32 = 4;

struct Alarm<'a>(&'a MemoryLog, i64);

impl Drop for Alarm<'_> {
    fn drop(&mut self) {
        let alarms = &mut self.0.contents().alarms;
        if let Some(at) = alarms.iter().position(|it| *it == self.1) {
            alarms.swap_remove(at);
        }
    }
}

impl MemoryLog {
    /// Waits for `time`. If it is `for_records`, any new record ends the wait.
    pub(super) async fn wait(&self, time: Duration, for_records: bool) {
        let (mut seen, appended) = {
            let mut contents = self.contents();
            let alarm = contents.elapsed + ms(time);
            contents.alarms.push(alarm);
            (contents.elapsed, contents.appended)
        };
        let (alarm, mut quiet) = (Alarm(self, seen + ms(time)), 0);
        loop {
            pass().await;
            let mut contents = self.contents();
            quiet = if contents.elapsed == seen {
                quiet + 1
            } else {
                0
            };
            seen = contents.elapsed;
            // An alarm that is due doesn't count, because a test that only yields sets one in every round.
            if quiet >= QUIET_ROUNDS
                && !contents
                    .alarms
                    .iter()
                    .any(|it| (seen + 1..alarm.1).contains(it))
            {
                contents.advance(Duration::from_millis(
                    (alarm.1 - seen).max(0).unsigned_abs(),
                ));
            }
            if contents.elapsed >= alarm.1 || (for_records && contents.appended != appended) {
                return;
            }
        }
    }
}

/// Lets other futures of the same thread run.
pub(super) async fn pass() {
    let mut has_passed = false;
    std::future::poll_fn(|context| {
        if has_passed {
            return std::task::Poll::Ready(());
        }
        has_passed = true;
        context.waker().wake_by_ref();
        std::task::Poll::Pending
    })
    .await;
}
