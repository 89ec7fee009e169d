//! Divides a server's connections among other machines, so that they can't take all without a login.
//!
//! Invariant: if there is no room, a new machine evicts a connection that has never logged in. One that has logged in stays.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::Waker;

use futures::task::AtomicWaker;
use mainstem_security::network_of;

use crate::limits::{QUARTERS_PER_ADDRESS, QUARTERS_REMOTE};

pub(super) struct Shares {
    quarter: usize,
    /// Oldest first.
    taken: Vec<Weak<Share>>,
}

/// One open connection.
pub(super) struct Share {
    address: IpAddr,
    has_login: AtomicBool,
    is_evicted: AtomicBool,
    waker: AtomicWaker,
}

impl Shares {
    pub(super) fn new(connections_max: usize) -> Self {
        Self {
            quarter: (connections_max / 4).max(1),
            taken: Vec::new(),
        }
    }

    pub(super) fn take(&mut self, address: IpAddr) -> Option<Arc<Share>> {
        let address = network_of(address);
        let mut open: Vec<_> = self.taken.iter().filter_map(Weak::upgrade).collect();
        open.retain(|share| !share.is_evicted.load(Ordering::Acquire));
        let own = open.iter().filter(|share| share.address == address).count();
        if own >= QUARTERS_PER_ADDRESS * self.quarter {
            return None;
        }
        if open.len() >= QUARTERS_REMOTE * self.quarter {
            victim(&open, address)?.evict();
        }
        let share = Arc::new(Share {
            address,
            has_login: AtomicBool::new(false),
            is_evicted: AtomicBool::new(false),
            waker: AtomicWaker::new(),
        });
        self.taken = open.iter().chain([&share]).map(Arc::downgrade).collect();
        Some(share)
    }
}

/// The oldest anonymous connection of the machine that has the most, if that has more than the newcomer.
fn victim(open: &[Arc<Share>], newcomer: IpAddr) -> Option<&Arc<Share>> {
    let anonymous = open
        .iter()
        .filter(|share| !share.has_login.load(Ordering::Relaxed));
    let mut counts = BTreeMap::<IpAddr, usize>::new();
    for share in anonymous.clone() {
        *counts.entry(share.address).or_default() += 1;
    }
    let count = |address| counts.get(&address).copied().unwrap_or(0);
    let oldest = anonymous.rev().max_by_key(|share| count(share.address));
    oldest.filter(|share| count(share.address) > count(newcomer))
}

impl Share {
    pub(super) fn note_login(&self) {
        self.has_login.store(true, Ordering::Relaxed);
    }

    /// If this is false, an eviction will wake the waker.
    pub(super) fn is_evicted(&self, waker: &Waker) -> bool {
        self.waker.register(waker);
        self.is_evicted.load(Ordering::Acquire)
    }

    fn evict(&self) {
        self.is_evicted.store(true, Ordering::Release);
        self.waker.wake();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Connects from each address. A `!` logs in. In the result, `+` is open, `-` was refused, and `x` was evicted.
    fn connect(addresses: &str) -> String {
        let mut shares = Shares::new(8);
        let take = |word: &str| {
            let share = shares.take(word.trim_end_matches('!').parse().unwrap())?;
            if word.ends_with('!') {
                share.note_login();
            }
            Some(share)
        };
        let taken: Vec<_> = addresses.split(' ').map(take).collect();
        let outcome = taken.iter().map(|share| match share {
            Some(share) if share.is_evicted(Waker::noop()) => 'x',
            Some(_) => '+',
            None => '-',
        });
        outcome.collect()
    }

    #[test]
    fn other_machines_leave_room_for_each_other_and_for_this_one() {
        let addresses =
            "10.0.0.1! 10.0.0.1! 10.0.0.1 fd00::1! fd00::2! fd00::3 10.0.0.2! 10.0.0.3! 10.0.0.4";
        assert_eq!(connect(addresses), "++-++-++-");
    }

    #[test]
    fn anonymous_machines_cant_keep_a_new_one_out() {
        let full = "10.0.0.1! 10.0.0.1 10.0.0.2 10.0.0.2 10.0.0.3 10.0.0.3";
        assert_eq!(connect(&format!("{full} 10.0.0.9")), "++x++++");
        assert_eq!(
            connect(&format!("{full} 10.0.0.9 10.0.0.2 10.0.0.3")),
            "++xxx++++"
        );
    }
}
