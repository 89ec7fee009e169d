//! Ties a connection to the credential that it logged in with.
//!
//! Apache Kafka keeps a connection open after its user is deleted. Here a stolen password stops working when it's changed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use mainstem_metadata::Users;
use mainstem_security::sasl::ScramCredential;

#[derive(Debug)]
pub(crate) struct UsedCredential {
    user: String,
    credential: ArcSwap<ScramCredential>,
    /// Set from when the connection has deleted its own user until it gets the response.
    is_response_due: AtomicBool,
}

impl UsedCredential {
    pub(crate) fn new(user: &str, credential: Arc<ScramCredential>) -> Self {
        Self {
            user: user.to_owned(),
            credential: ArcSwap::new(credential),
            is_response_due: AtomicBool::new(false),
        }
    }

    /// Returns false once the credential is replaced or deleted.
    pub(crate) fn is_current(&self, users: &Users) -> bool {
        let used = self.credential.load();
        users.credential(&self.user, used.hash) == Some(&*used)
    }

    /// Whether a request that has waited may get its response.
    pub(crate) fn may_respond(&self, users: &Users) -> bool {
        self.is_current(users) || self.is_response_due.swap(false, Ordering::Relaxed)
    }

    /// Call this after the connection itself has changed a credential of `user`. It stays open if that is its own user, and the user still exists.
    /// A new password takes one request for each mechanism, and the client couldn't log in between them.
    pub(crate) fn follow_change(&self, user: &str, users: &Users) {
        if user != self.user || self.is_current(users) {
            return;
        }
        match users.credentials(user).next() {
            Some(current) => self.credential.store(current.clone()),
            None => self.is_response_due.store(true, Ordering::Relaxed),
        }
    }
}
