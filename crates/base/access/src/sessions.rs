//! Where the nodes of a cluster keep the sessions of their HTTP servers. To the store, keys and values are only text.

use std::fmt::Debug;
use std::pin::Pin;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionChange {
    Open(String),
    /// It has no effect on a session that was closed meanwhile.
    Renew(String),
    Close,
}

/// Resolves to true once a change is committed, and this node's store shows it.
pub type ChangeFuture = Pin<Box<dyn Future<Output = bool> + Send>>;

pub trait SessionStore: Debug + Send + Sync {
    fn get(&self, key: &str) -> Option<String>;

    fn all(&self) -> Vec<(String, String)>;

    /// The change goes on if the future is dropped.
    fn change(&self, changes: Vec<(String, SessionChange)>) -> ChangeFuture;
}
