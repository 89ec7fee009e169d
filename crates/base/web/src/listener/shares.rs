//! Divides a server's connections among machines, so that nobody can take all without a login.
//!
//! Invariant: if there is no room, a newcomer evicts a connection that has never logged in. One that has logged in stays.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::Waker;

use futures::task::AtomicWaker;
use mainstem_security::network_of;
use tokio::time::Instant;

use crate::limits::{LOGIN_GRACE, QUARTERS_PER_ADDRESS, QUARTERS_REMOTE};

pub(super) struct Shares {
    quarter: usize,
    /// Oldest first.
    taken: Vec<Weak<Share>>,
}

/// One open connection.
pub(super) struct Share {
    /// `None` for this machine, which has millions of addresses.
    address: Option<IpAddr>,
    since: Instant,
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

    /// `remote` is the address of another machine. Returns `None` if that has used up its share.
    pub(super) fn take(&mut self, remote: Option<IpAddr>, now: Instant) -> Option<Arc<Share>> {
        let (address, open) = (remote.map(network_of), self.open());
        if address.is_some() {
            let mut others = open.clone();
            others.retain(|share| share.address.is_some());
            let own = others.iter().filter(|share| share.address == address);
            if own.clone().count() >= QUARTERS_PER_ADDRESS * self.quarter {
                return None;
            }
            if others.len() >= QUARTERS_REMOTE * self.quarter {
                let own = own.filter(|share| share.is_anonymous()).count();
                let (victim, _) = victim(&others).filter(|(_, count)| *count > own)?;
                victim.evict();
            }
        }
        let share = Arc::new(Share {
            address,
            since: now,
            has_login: AtomicBool::new(false),
            is_evicted: AtomicBool::new(false),
            waker: AtomicWaker::new(),
        });
        self.taken = open.iter().chain([&share]).map(Arc::downgrade).collect();
        Some(share)
    }

    /// Evicts an anonymous connection of a full server, once it has had its time to log in.
    pub(super) fn make_room(&self, now: Instant) {
        if let Some((victim, _)) = victim(&self.open())
            && now >= victim.since + LOGIN_GRACE
        {
            victim.evict();
        }
    }

    fn open(&self) -> Vec<Arc<Share>> {
        let open = self.taken.iter().filter_map(Weak::upgrade);
        open.filter(|share| !share.is_evicted.load(Ordering::Acquire))
            .collect()
    }
}

/// The oldest anonymous connection of the machine that has the most, and how many that has.
fn victim(open: &[Arc<Share>]) -> Option<(&Share, usize)> {
    let anonymous = open.iter().filter(|share| share.is_anonymous());
    let mut counts = BTreeMap::<Option<IpAddr>, usize>::new();
    for share in anonymous.clone() {
        *counts.entry(share.address).or_default() += 1;
    }
    let counted = anonymous.map(|share| (&**share, counts[&share.address]));
    counted.rev().max_by_key(|(_, count)| *count)
}

impl Share {
    fn is_anonymous(&self) -> bool {
        !self.has_login.load(Ordering::Relaxed)
    }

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

    /// Connects from each address, or from `here`. A `!` logs in. In the result, `+` is open, `-` was refused, and `x` was evicted.
    fn connect(addresses: &str) -> String {
        connect_and(addresses, |_, _| ())
    }

    /// `then` also gets the time of the connections.
    fn connect_and(addresses: &str, then: impl FnOnce(&Shares, Instant)) -> String {
        let (mut shares, now) = (Shares::new(8), Instant::now());
        let take = |word: &str| {
            let share = shares.take(word.trim_end_matches('!').parse().ok(), now)?;
            if word.ends_with('!') {
                share.note_login();
            }
            Some(share)
        };
        let taken: Vec<_> = addresses.split(' ').map(take).collect();
        then(&shares, now);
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
    fn a_full_server_evicts_from_the_machine_with_the_most_anonymous_connections() {
        let cases = [
            ("10.0.0.1 here! here here", LOGIN_GRACE, "++x+"),
            ("10.0.0.1 here! here here", LOGIN_GRACE / 2, "++++"),
            ("here 10.0.0.1 10.0.0.1", LOGIN_GRACE, "+x+"),
            ("here! 10.0.0.1!", LOGIN_GRACE, "++"),
        ];
        for (addresses, age, expected) in cases {
            let found = connect_and(addresses, |shares, now| shares.make_room(now + age));
            assert_eq!(found, expected, "{addresses} {age:?}");
        }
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
