//! The sessions that all nodes of a cluster share. They follow the rules of [`Sessions`], on the system's clock.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use mainstem_access::{Login, SessionChange, SessionStore};
use tokio::sync::Mutex;

use super::sessions::{Digest, Kind, Session, Sessions, digest_from, digest_text};
use crate::limits::{SESSION_RENEWAL, SESSION_SPREAD};

pub(super) struct Shared {
    store: Arc<dyn SessionStore>,
    /// One write at a time keeps the limits, and bounds the load on the controller.
    writing: Arc<Mutex<()>>,
}

fn now() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

impl Shared {
    pub(super) fn new(store: Arc<dyn SessionStore>) -> Self {
        let writing = Arc::default();
        Self { store, writing }
    }

    /// False if the table is full, or if the cluster has no majority.
    pub(super) async fn open(
        &self,
        digest: Digest,
        kind: Kind,
        login: Login,
        lifetime: Duration,
    ) -> bool {
        let _turn = self.writing.lock().await;
        let (stored, now) = (self.store.all(), now());
        let known = stored
            .iter()
            .filter_map(|(key, text)| Some((digest_from(key)?, Session::parse(text)?)));
        let mut table = Sessions(known.collect());
        let session = Session::new(kind, login, now, lifetime);
        let opened = (
            digest_text(&digest),
            SessionChange::Open(session.to_string()),
        );
        if !table.insert(digest, session) {
            return false;
        }
        let is_gone = |key: &String| digest_from(key).is_some_and(|it| !table.is_live(&it, now));
        let gone = stored.into_iter().map(|(key, _)| key).filter(is_gone);
        let changes = gone.map(|key| (key, SessionChange::Close)).chain([opened]);
        self.store.change(changes.collect()).await
    }

    pub(super) fn live(&self, digest: &Digest) -> Option<Session> {
        let session = Session::parse(&self.store.get(&digest_text(digest))?)?;
        session.is_live(now()).then_some(session)
    }

    pub(super) async fn visit(&self, digest: &Digest, kind: Kind) -> Option<Login> {
        if self.live(digest).is_none() {
            // Another node may have opened it a moment ago.
            tokio::time::sleep(SESSION_SPREAD).await;
        }
        let mut session = self.live(digest).filter(|it| it.kind == kind)?;
        let before = std::mem::replace(&mut session.used_at, now());
        if before + SESSION_RENEWAL < session.used_at
            && let Ok(turn) = self.writing.clone().try_lock_owned()
        {
            let renewal = (
                digest_text(digest),
                SessionChange::Renew(session.to_string()),
            );
            let renewed = self.store.change(vec![renewal]);
            tokio::spawn(async move { drop((renewed.await, turn)) });
        }
        Some(session.login)
    }

    /// False if the cluster has no majority.
    pub(super) async fn close(&self, digest: &Digest) -> bool {
        let closed = vec![(digest_text(digest), SessionChange::Close)];
        self.live(digest).is_none() || self.store.change(closed).await
    }
}
