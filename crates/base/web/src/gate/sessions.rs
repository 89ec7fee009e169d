//! Sessions of the console, and tokens. Pure: the caller passes the time, as a duration since any fixed moment.
//!
//! Invariant: the table holds only digests, so a dump of it logs nobody in.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64_URL, Engine};
use mainstem_access::{Login, Principal};

use crate::limits::{SESSION_IDLE_MAX, SESSIONS_MAX, SESSIONS_PER_USER_MAX};

/// A hash of a secret.
pub(crate) type Digest = [u8; 32];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Cookie,
    /// Never ends for being idle.
    Token,
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Self::Cookie => "cookie",
            Self::Token => "token",
        }
    }
}

pub(super) fn digest_text(digest: &Digest) -> String {
    BASE64_URL.encode(digest)
}

pub(super) fn digest_from(text: &str) -> Option<Digest> {
    BASE64_URL.decode(text).ok()?.try_into().ok()
}

pub(crate) struct Session {
    pub(super) kind: Kind,
    pub(super) login: Login,
    ends_at: Duration,
    pub(super) used_at: Duration,
}

impl Session {
    pub(crate) fn new(kind: Kind, login: Login, now: Duration, lifetime: Duration) -> Self {
        Self {
            kind,
            login,
            ends_at: now + lifetime,
            used_at: now,
        }
    }

    /// Reads the form that `Display` writes.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let [kind, ends_at, used_at, stamp, principal] = Vec::from_iter(text.splitn(5, ' '))[..]
        else {
            return None;
        };
        Some(Self {
            kind: [Kind::Cookie, Kind::Token]
                .into_iter()
                .find(|it| it.name() == kind)?,
            login: Login {
                principal: Principal::stored(principal),
                stamp: digest_from(stamp)?,
            },
            ends_at: Duration::from_millis(ends_at.parse().ok()?),
            used_at: Duration::from_millis(used_at.parse().ok()?),
        })
    }

    pub(super) fn is_live(&self, now: Duration) -> bool {
        now < self.ends_at && (self.kind == Kind::Token || now < self.used_at + SESSION_IDLE_MAX)
    }
}

/// The form in which a cluster stores it.
impl fmt::Display for Session {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (ends_at, used_at) = (self.ends_at.as_millis(), self.used_at.as_millis());
        let (kind, stamp) = (self.kind.name(), digest_text(&self.login.stamp));
        write!(
            out,
            "{kind} {ends_at} {used_at} {stamp} {}",
            self.login.principal
        )
    }
}

#[derive(Default)]
pub(crate) struct Sessions(pub(super) BTreeMap<Digest, Session>);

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
    pub(crate) fn visit(&mut self, digest: &Digest, kind: Kind, now: Duration) -> Option<Login> {
        let session = self.0.get_mut(digest);
        let session = session.filter(|session| session.kind == kind && session.is_live(now))?;
        session.used_at = now;
        Some(session.login.clone())
    }

    pub(crate) fn is_live(&self, digest: &Digest, now: Duration) -> bool {
        self.0
            .get(digest)
            .is_some_and(|session| session.is_live(now))
    }

    pub(crate) fn remove(&mut self, digest: &Digest) {
        self.0.remove(digest);
    }
}
