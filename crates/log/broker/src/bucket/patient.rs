//! Repeats the requests that a store throttles or drops, gives up those that hang, and counts all.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::TryFutureExt;
use mainstem_backup::{BucketError, Listing, Pending, Store};
use tokio::time::{sleep, timeout};

use super::limits::{REQUEST, RETRY_PAUSES_MS};

#[derive(Debug)]
pub(super) struct Patient {
    store: Arc<dyn Store>,
    pub(super) uploaded: AtomicU64,
    pub(super) downloaded: AtomicU64,
    pub(super) requests: AtomicU64,
    pub(super) errors: AtomicU64,
}

/// The store with a node's retries and time limit.
pub fn patient(store: Arc<dyn Store>) -> Arc<dyn Store> {
    Arc::new(Patient::new(store))
}

impl Patient {
    pub(super) fn new(store: Arc<dyn Store>) -> Self {
        let [uploaded, downloaded, requests, errors] = [0; 4].map(AtomicU64::new);
        Self {
            store,
            uploaded,
            downloaded,
            requests,
            errors,
        }
    }

    fn send<'a, T: Send + 'a>(
        &'a self,
        request: impl Fn() -> Pending<'a, T> + Send + 'a,
    ) -> Pending<'a, T> {
        let attempts = async move {
            let mut pauses = RETRY_PAUSES_MS.into_iter();
            loop {
                add(&self.requests, 1);
                match (
                    request().await.inspect_err(|_| add(&self.errors, 1)),
                    pauses.next(),
                ) {
                    (
                        Err(BucketError::Store {
                            is_transient: true, ..
                        }),
                        Some(ms),
                    ) => sleep(Duration::from_millis(ms)).await,
                    (outcome, _) => return outcome,
                }
            }
        };
        Box::pin(timeout(REQUEST, attempts).unwrap_or_else(|_| {
            add(&self.errors, 1);
            Err(BucketError::Store {
                cause: format!("the store hasn't responded for {REQUEST:?}"),
                is_transient: true,
            })
        }))
    }
}

fn add(counter: &AtomicU64, more: usize) {
    counter.fetch_add(more as u64, Ordering::Relaxed);
}

impl Store for Patient {
    fn put<'a>(&'a self, key: &'a str, body: Bytes, crc: u32) -> Pending<'a, ()> {
        let bytes = body.len();
        let sent = self.send(move || self.store.put(key, body.clone(), crc));
        Box::pin(sent.inspect_ok(move |()| add(&self.uploaded, bytes)))
    }

    fn get<'a>(&'a self, key: &'a str, range: Option<Range<u64>>) -> Pending<'a, Bytes> {
        let sent = self.send(move || self.store.get(key, range.clone()));
        Box::pin(sent.inspect_ok(|body| add(&self.downloaded, body.len())))
    }

    fn size<'a>(&'a self, key: &'a str) -> Pending<'a, Option<u64>> {
        self.send(|| self.store.size(key))
    }

    fn list<'a>(&'a self, folder: &'a str, token: Option<String>) -> Pending<'a, Listing> {
        self.send(move || self.store.list(folder, token.clone()))
    }

    fn delete<'a>(&'a self, key: &'a str) -> Pending<'a, ()> {
        self.send(|| self.store.delete(key))
    }
}
