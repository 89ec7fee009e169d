//! Which passwords are worth a check: a cache of accepted ones, and limits for failures. Pure: the caller passes the time.
//!
//! Invariants:
//! - The cache doesn't speed up guessing: a wrong guess at a cached password counts, too.
//! - Failures from one address never lock a user out at another.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use mainstem_access::Login;
use tokio::time::Instant;

use super::sessions::Digest;
use crate::limits::{
    CACHED_PASSWORD_TIME, CACHED_PASSWORDS_MAX, FAILURE_COUNTERS_MAX, FAILURE_WINDOW,
    FAILURES_PER_ADDRESS_MAX, FAILURES_PER_USER_MAX,
};

/// A user name and a password from one address.
pub(super) struct Attempt {
    pub(super) address: IpAddr,
    pub(super) user: Digest,
    pub(super) password: Digest,
}

pub(super) enum Verdict {
    /// The password was right earlier. It may have changed since.
    Cached(Login),
    Blocked,
    Unknown,
}

/// An address, alone or with a user.
type Key = (IpAddr, Option<Digest>);

impl Attempt {
    fn of_user(&self) -> Key {
        (network(self.address), Some(self.user))
    }

    fn of_address(&self) -> Key {
        (network(self.address), None)
    }
}

/// One machine can use all addresses of an IPv6 /64.
pub(crate) fn network(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
    }
}

/// The share of the window that one failure takes.
fn cost((_, user): Key) -> Duration {
    FAILURE_WINDOW / user.map_or(FAILURES_PER_ADDRESS_MAX, |_| FAILURES_PER_USER_MAX)
}

struct Accepted {
    password: Digest,
    login: Login,
    at: Instant,
}

#[derive(Default)]
pub(super) struct Attempts {
    accepted: BTreeMap<Key, Accepted>,
    /// When all failures of each key will have expired.
    clear_at: BTreeMap<Key, Instant>,
}

impl Attempts {
    pub(super) fn judge(&mut self, attempt: &Attempt, now: Instant) -> Verdict {
        if self.is_blocked(attempt.of_user(), now) {
            return Verdict::Blocked;
        }
        let cached = self.accepted.get(&attempt.of_user());
        let cached = cached.filter(|cached| now < cached.at + CACHED_PASSWORD_TIME);
        // The digests are keyed, so the time of this comparison reveals nothing.
        if let Some(cached) = cached.filter(|cached| cached.password == attempt.password) {
            return Verdict::Cached(cached.login.clone());
        }
        if !self.is_blocked(attempt.of_address(), now) {
            return Verdict::Unknown;
        }
        if cached.is_some() {
            self.count(attempt.of_user(), now);
        }
        Verdict::Blocked
    }

    /// Counts a failure before the check, so that a peer gains nothing by disconnecting.
    pub(super) fn begin(&mut self, attempt: &Attempt, now: Instant) {
        self.count(attempt.of_user(), now);
        self.count(attempt.of_address(), now);
    }

    /// Takes back the failure that [`Self::begin`] has counted, and caches the password.
    pub(super) fn accept(&mut self, attempt: &Attempt, login: Login, now: Instant) {
        for key in [attempt.of_user(), attempt.of_address()] {
            if let Some(clear_at) = self.clear_at.get_mut(&key) {
                *clear_at = clear_at.checked_sub(cost(key)).unwrap_or(now);
            }
        }
        let accepted = Accepted {
            password: attempt.password,
            login,
            at: now,
        };
        self.accepted.insert(attempt.of_user(), accepted);
        evict(&mut self.accepted, CACHED_PASSWORDS_MAX, |old| old.at);
    }

    /// Drops a cached password that has changed.
    pub(super) fn evict(&mut self, attempt: &Attempt) {
        self.accepted.remove(&attempt.of_user());
    }

    fn is_blocked(&self, key: Key, now: Instant) -> bool {
        let clear_at = self.clear_at.get(&key);
        clear_at.is_some_and(|clear_at| *clear_at + cost(key) > now + FAILURE_WINDOW)
    }

    fn count(&mut self, key: Key, now: Instant) {
        let clear_at = self.clear_at.entry(key).or_insert(now);
        *clear_at = now.max(*clear_at) + cost(key);
        evict(&mut self.clear_at, FAILURE_COUNTERS_MAX, |at| *at);
    }
}

/// Removes the earliest entry of a table that is too large.
fn evict<T>(table: &mut BTreeMap<Key, T>, entries_max: usize, time: impl Fn(&T) -> Instant) {
    if table.len() > entries_max
        && let Some((&earliest, _)) = table.iter().min_by_key(|(_, entry)| time(entry))
    {
        table.remove(&earliest);
    }
}
