//! Counts the running redrives of each user, so that those which wait for a quota can't pile up.

use std::sync::{Arc, Mutex, Weak};

use mainstem_access::Principal;
use mainstem_stdx::lock;

use crate::error::RequestError;
use crate::limits::REDRIVES_PER_USER;

#[derive(Default)]
pub(crate) struct Redrives(Mutex<Vec<Weak<Principal>>>);

/// A redrive counts until this is dropped.
pub(crate) type Ticket = Arc<Principal>;

impl Redrives {
    pub(crate) fn admit(&self, user: &Principal) -> Result<Ticket, RequestError> {
        let mut running = lock(&self.0);
        running.retain(|ticket| ticket.strong_count() > 0);
        let users = running.iter().filter_map(Weak::upgrade);
        if users.filter(|other| **other == *user).count() >= REDRIVES_PER_USER {
            return Err(RequestError::TooManyRedrives);
        }
        let ticket = Arc::new(user.clone());
        running.push(Arc::downgrade(&ticket));
        Ok(ticket)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_redrives_hold_back_only_their_own_user() {
        let redrives = Redrives::default();
        let admit = |name| redrives.admit(&Principal::user(name));
        let mut tickets: Vec<_> = (0..REDRIVES_PER_USER)
            .map(|_| admit("ann").unwrap())
            .collect();
        assert!(admit("ann").is_err() && admit("bob").is_ok());
        tickets.pop();
        assert!(admit("ann").is_ok());
    }
}
