//! The connections that have logged in: how many each user has, and the keys that cancel their statements.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use mainstem_access::{Principal, Rights};
use mainstem_security::sasl::random_bytes;
use mainstem_sql::is_admin;
use mainstem_stdx::lock;
use tokio::sync::Notify;

use crate::error::{PsqlError, Result};
use crate::limits::SESSIONS_MAX;

/// A process id and a secret, in PostgreSQL's terms. Both are random here.
pub(crate) type CancelKey = (i32, i32);

#[derive(Default)]
pub(crate) struct Seats(Mutex<BTreeMap<CancelKey, Weak<Seat>>>);

/// It is free again once the connection and its queries have ended.
pub(crate) struct Seat {
    pub(crate) key: CancelKey,
    pub(crate) cancel: Notify,
    /// `None` for an admin, and without logins.
    holder: Option<Principal>,
}

impl Seats {
    pub(crate) fn take(&self, rights: &Rights) -> Result<Arc<Seat>> {
        let holder = rights.caller().filter(|_| !is_admin(rights));
        let holder = holder.map(|caller| caller.principal.clone());
        let mut seats = lock(&self.0);
        seats.retain(|_, seat| seat.strong_count() > 0);
        if seats.len() >= SESSIONS_MAX {
            return Err(PsqlError::Full(SESSIONS_MAX));
        }
        let own = seats
            .values()
            .filter_map(Weak::upgrade)
            .filter(|seat| seat.holder == holder);
        if holder.is_some() && own.count() >= SESSIONS_MAX / 2 {
            return Err(PsqlError::Full(SESSIONS_MAX / 2));
        }
        let random = || i32::from_be_bytes(random_bytes::<4>());
        let key = (random() & i32::MAX, random());
        let seat = Arc::new(Seat {
            key,
            cancel: Notify::new(),
            holder,
        });
        seats.insert(key, Arc::downgrade(&seat));
        Ok(seat)
    }

    /// Does nothing if the key is wrong, or if no statement runs.
    pub(crate) fn cancel(&self, key: CancelKey) {
        if let Some(seat) = lock(&self.0).get(&key).and_then(Weak::upgrade) {
            seat.cancel.notify_waiters();
        }
    }
}
