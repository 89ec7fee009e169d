//! Sessions of the console, and tokens. Pure: the caller passes the time.
//!
//! Invariant: the table holds only digests, so a dump of it logs nobody in.

use std::collections::BTreeMap;
use std::time::Duration;

use mainstem_access::Login;
use tokio::time::Instant;

use crate::limits::{SESSION_IDLE_MAX, SESSIONS_MAX, SESSIONS_PER_USER_MAX};

/// A keyed hash of a secret.
pub(crate) type Digest = [u8; 32];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Cookie,
    /// Never ends for being idle.
    Token,
}

pub(crate) struct Session {
    kind: Kind,
    login: Login,
    ends_at: Instant,
    used_at: Instant,
}

impl Session {
    pub(crate) fn new(kind: Kind, login: Login, now: Instant, lifetime: Duration) -> Self {
        Self {
            kind,
            login,
            ends_at: now + lifetime,
            used_at: now,
        }
    }

    fn is_live(&self, now: Instant) -> bool {
        now < self.ends_at && (self.kind == Kind::Token || now < self.used_at + SESSION_IDLE_MAX)
    }
}

#[derive(Default)]
pub(crate) struct Sessions(BTreeMap<Digest, Session>);

impl Sessions {
    /// False if the table is full. A user's new session may evict one of that user, but never one of another.
    pub(crate) fn insert(&mut self, digest: Digest, new: Session) -> bool {
        self.0.retain(|_, old| old.is_live(new.used_at));
        let siblings = self
            .0
            .iter()
            .filter(|(_, old)| old.kind == new.kind && old.login.principal == new.login.principal);
        if siblings.clone().count() >= SESSIONS_PER_USER_MAX
            && let Some((&oldest, _)) = siblings.min_by_key(|(_, old)| old.used_at)
        {
            self.0.remove(&oldest);
        }
        let has_room = self.0.len() < SESSIONS_MAX;
        if has_room {
            self.0.insert(digest, new);
        }
        has_room
    }

    /// The login of a live session. The request counts as activity.
    pub(crate) fn visit(&mut self, digest: &Digest, kind: Kind, now: Instant) -> Option<Login> {
        let session = self.0.get_mut(digest);
        let session = session.filter(|session| session.kind == kind && session.is_live(now))?;
        session.used_at = now;
        Some(session.login.clone())
    }

    pub(crate) fn is_live(&self, digest: &Digest, now: Instant) -> bool {
        self.0
            .get(digest)
            .is_some_and(|session| session.is_live(now))
    }

    pub(crate) fn remove(&mut self, digest: &Digest) {
        self.0.remove(digest);
    }
}
