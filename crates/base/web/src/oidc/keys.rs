//! The provider's public keys (JWKS). They are loaded when a token needs them.
//!
//! Invariants:
//! - Loads are at least [`KEY_LOAD_INTERVAL`] apart, or the refresh time if that is shorter. No token can cause more.
//! - A key counts as unknown only after a load that began after its token arrived. Clients give up after a refusal, so a rotation must cause none.
//! - A failed load keeps the old keys.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, Header};
use mainstem_stdx::lock;
use reqwest::{Method, Url};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::{Mutex as Turns, OwnedMutexGuard};
use tokio::time::{Instant, sleep_until};

use super::{Provider, ProviderError};
use crate::limits::KEY_LOAD_INTERVAL;

#[derive(Debug)]
pub(super) struct Keys {
    provider: Provider,
    url: Url,
    refresh: Duration,
    loaded: Mutex<Loaded>,
    loading: Arc<Turns<()>>,
}

#[derive(Clone, Debug, Default)]
struct Loaded {
    keys: Arc<Vec<Key>>,
    /// When the last load began.
    began: Option<Instant>,
    /// Why the last load failed.
    error: Option<ProviderError>,
}

#[derive(Debug)]
struct Key {
    id: Option<String>,
    algorithm: Option<Algorithm>,
    key: DecodingKey,
}

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<Value>,
}

impl Keys {
    pub(super) fn new(provider: Provider, url: Url, refresh: Duration) -> Arc<Self> {
        Arc::new(Self {
            provider,
            url,
            refresh,
            loaded: Mutex::default(),
            loading: Arc::default(),
        })
    }

    /// The key that a token's header names. `None` if the provider doesn't have it.
    pub(super) async fn find(
        self: &Arc<Self>,
        header: &Header,
    ) -> Result<Option<DecodingKey>, ProviderError> {
        let (arrived, loaded) = (Instant::now(), self.loaded());
        if let Some(key) = loaded.find(header) {
            if loaded.error.is_some() {
                // The provider is down, so logins don't wait for it.
                self.load_in_background();
                return Ok(Some(key));
            }
            if self.is_fresh(&loaded) {
                return Ok(Some(key));
            }
        }
        loop {
            let turn = self.loading.clone().lock_owned().await;
            let now = self.loaded();
            match now.find(header) {
                Some(key) if now.began != loaded.began => return Ok(Some(key)),
                None if now.began >= Some(arrived) => return now.error.map_or(Ok(None), Err),
                // In a task of its own, so that a peer can't cancel it by disconnecting.
                _ => drop(tokio::spawn(self.clone().load(turn))),
            }
        }
    }

    pub(super) fn load_in_background(self: &Arc<Self>) {
        if let Ok(turn) = self.loading.clone().try_lock_owned() {
            tokio::spawn(self.clone().load(turn));
        }
    }

    async fn load(self: Arc<Self>, _turn: OwnedMutexGuard<()>) {
        if let Some(last) = self.loaded().began {
            sleep_until(last + KEY_LOAD_INTERVAL.min(self.refresh)).await;
        }
        let began = Instant::now();
        let (target, expected) = ((Method::GET, &self.url), "a set of keys (JWKS)");
        let set: Result<KeySet, _> = self.provider.call(target, expected, |it| it).await;
        let mut loaded = lock(&self.loaded);
        loaded.began = Some(began);
        match set {
            Ok(set) => {
                loaded.keys = Arc::new(set.keys.iter().filter_map(Key::read).collect());
                loaded.error = None;
            }
            Err(error) => {
                if loaded.error.is_none() {
                    tracing::warn!(%error, "can't load the identity provider's keys; the next login tries again");
                }
                loaded.error = Some(error);
            }
        }
    }

    fn is_fresh(&self, loaded: &Loaded) -> bool {
        loaded.began.is_some_and(|at| at.elapsed() < self.refresh)
    }

    fn loaded(&self) -> Loaded {
        lock(&self.loaded).clone()
    }
}

impl Loaded {
    /// A provider with one key may leave out its id.
    fn find(&self, header: &Header) -> Option<DecodingKey> {
        let found = self.keys.iter().find(|it| {
            (header.kid.is_none() || it.id == header.kid)
                && it.key.family().algorithms().contains(&header.alg)
                && it.algorithm.is_none_or(|only| only == header.alg)
        });
        found.map(|it| it.key.clone())
    }
}

impl Key {
    /// `None` unless it's a public key for signatures. Sets often have other keys too.
    fn read(json: &Value) -> Option<Self> {
        let key = DecodingKey::from_jwk(&Jwk::deserialize(json).ok()?).ok()?;
        let algorithm = Option::<Algorithm>::deserialize(&json["alg"]).ok()?;
        let id = json["kid"].as_str().map(str::to_owned);
        let signs = json["use"].as_str().is_none_or(|it| it == "sig");
        (signs && key.family() != AlgorithmFamily::Hmac).then_some(Self { id, algorithm, key })
    }
}
