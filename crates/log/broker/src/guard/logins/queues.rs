//! Bounded queues in which the logins of each address take turns. So a flood fills only the queue of its own address.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use mainstem_security::network_of;
use mainstem_stdx::lock;

use crate::limits::PASSWORD_ADDRESSES_MAX;

type TurnLock = Arc<tokio::sync::Mutex<()>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("too many passwords wait to be checked")]
pub(crate) struct Busy;

/// The turn of each address, and how many logins have or await it.
#[derive(Debug, Default)]
pub(super) struct AddressQueues(Mutex<HashMap<IpAddr, (TurnLock, usize)>>);

/// A login's place in the queue of its address.
pub(super) struct Place<'a> {
    queues: &'a AddressQueues,
    network: IpAddr,
    turn: TurnLock,
}

/// The first place of a queue.
pub(super) struct Turn<'a> {
    _held: tokio::sync::OwnedMutexGuard<()>,
    _place: Place<'a>,
}

impl AddressQueues {
    pub(super) fn join(&self, address: IpAddr, length_max: usize) -> Result<Place<'_>, Busy> {
        let network = network_of(address);
        let mut queues = self.lock();
        if queues.len() >= PASSWORD_ADDRESSES_MAX && !queues.contains_key(&network) {
            return Err(Busy);
        }
        let (turn, length) = queues.entry(network).or_default();
        if *length >= length_max {
            return Err(Busy);
        }
        *length += 1;
        Ok(Place {
            queues: self,
            network,
            turn: turn.clone(),
        })
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<IpAddr, (TurnLock, usize)>> {
        lock(&self.0)
    }
}

impl<'a> Place<'a> {
    pub(super) async fn turn(self) -> Turn<'a> {
        Turn {
            _held: self.turn.clone().lock_owned().await,
            _place: self,
        }
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut queues = self.queues.lock();
        match queues.get_mut(&self.network) {
            Some((_, length @ 2..)) => *length -= 1,
            _ => drop(queues.remove(&self.network)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_flood_fills_only_the_queue_of_its_own_network() {
        let queues = AddressQueues::default();
        let join = |address: &str| queues.join(address.parse().unwrap(), 64);
        let flood = (0..1_000).filter_map(|host| join(&format!("2001:db8::{host}")).ok());
        let mut flood: Vec<_> = flood.collect();
        assert_eq!(flood.len(), 64);
        let turn = flood.remove(0).turn().await;
        assert!(flood[1].turn.try_lock().is_err());
        assert!(join("10.0.0.1").unwrap().turn.try_lock().is_ok());
        drop(turn);
        drop(flood);
        assert!(queues.lock().is_empty());
    }
}
