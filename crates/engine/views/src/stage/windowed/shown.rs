//! The windows that a view has written, but still stores for the events of a quiet partition.
//!
//! The keys of a store start with the window, so one key separates the entries that are in the result from the others. It follows the early
//! watermark, and never goes back. A change before it is a correction.

use bytes::Bytes;
use mainstem_jobs::JobState;
use mainstem_rows::codec::{self, Corrupt};

use crate::stage::Flow;
use crate::stage::store::{PREFIX, prefix};
use crate::stage::timers::Quota;

/// The state has that key under these bytes and the prefix of the store.
const SHOWN: [u8; 3] = [codec::VERSION, 0xFF, 0xF1];

pub(super) struct ShownWindows {
    prefix: [u8; PREFIX],
    end: Vec<u8>,
}

impl ShownWindows {
    pub(super) fn read(store: u16, state: &JobState) -> Self {
        let prefix = prefix(store);
        let end = state.get(&[&SHOWN[..], &prefix].concat());
        Self {
            end: end.unwrap_or(&prefix).to_vec(),
            prefix,
        }
    }

    /// The entries before this key are in the result.
    pub(super) fn end(&self) -> &[u8] {
        &self.end
    }

    /// Returns the further entries whose time plus `delay` the early watermark has reached.
    ///
    /// If they are too many for a step, the rest stays for the next one. `group` returns the part of a key that must go together, without the prefix.
    pub(super) fn extend(
        self,
        flow: &mut Flow<'_>,
        delay: i64,
        group: impl Fn(&[u8]) -> Result<&[u8], Corrupt>,
    ) -> Result<Vec<(Bytes, Bytes)>, Corrupt> {
        let open = flow.time.early.saturating_sub(delay).saturating_add(1);
        let mut end = codec::with_time(&self.prefix, open, &[]);
        let (mut due, mut quota, mut left) = (Vec::<(Bytes, Bytes)>::new(), Quota::of(flow), None);
        for (entry, value) in flow.state.scan_from(&self.prefix, &self.end) {
            if entry >= &end[..] {
                break;
            }
            if quota.is_spent()
                && let Some((last, _)) = due.last()
                && group(last)? != group(entry)?
            {
                end = [&self.prefix[..], group(entry)?].concat();
                left = Some(codec::read_time(group(entry)?)?.0);
                break;
            }
            quota.spend(entry.len() + value.len());
            due.push((Bytes::copy_from_slice(entry), Bytes::copy_from_slice(value)));
        }
        if end > self.end {
            flow.state
                .set(&[&SHOWN[..], &self.prefix].concat(), Some(&end));
        }
        if let Some(window) = left {
            flow.hold_back(window.saturating_add(delay));
        }
        Ok(due)
    }
}
