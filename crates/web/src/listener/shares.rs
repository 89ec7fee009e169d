//! Divides a server's connections among other machines, so that one of them can't take all without a login.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

use crate::gate::attempts::network;
use crate::limits::{QUARTERS_PER_ADDRESS, QUARTERS_REMOTE};

/// The open connections of each address that has some.
type Counts = Arc<Mutex<BTreeMap<IpAddr, usize>>>;

pub(super) struct Shares {
    quarter: usize,
    counts: Counts,
}

/// One open connection.
pub(super) struct Share {
    address: IpAddr,
    counts: Counts,
}

impl Shares {
    pub(super) fn new(connections_max: usize) -> Self {
        Self {
            quarter: (connections_max / 4).max(1),
            counts: Counts::default(),
        }
    }

    pub(super) fn take(&self, address: IpAddr) -> Option<Share> {
        let address = network(address);
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        let own = counts.get(&address).copied().unwrap_or(0);
        let all: usize = counts.values().sum();
        if own >= QUARTERS_PER_ADDRESS * self.quarter || all >= QUARTERS_REMOTE * self.quarter {
            return None;
        }
        counts.insert(address, own + 1);
        let counts = self.counts.clone();
        Some(Share { address, counts })
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(count @ 2..) = counts.remove(&self.address) {
            counts.insert(self.address, count - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_machines_leave_room_for_each_other_and_for_this_one() {
        let shares = Shares::new(8);
        let take = |address: &str| shares.take(address.parse().unwrap());
        let addresses =
            "10.0.0.1 10.0.0.1 10.0.0.1 fd00::1 fd00::2 fd00::3 10.0.0.2 10.0.0.3 10.0.0.4";
        let taken: Vec<_> = addresses.split(' ').map(take).collect();
        let outcome = taken
            .iter()
            .map(|share| if share.is_some() { '+' } else { '-' });
        assert_eq!(outcome.collect::<String>(), "++-++-++-");
        drop(taken);
        assert!(shares.counts.lock().unwrap().is_empty());
    }
}
