//! Keeps the [`Undo`] of a connector in its offsets, because the comment of a shared publication isn't the connector's to change.

use std::sync::Mutex;

use mainstem_plugin::{Batch, Error, Pending, Source, SourceOffset};
use mainstem_stdx::lock;
use serde_json::{Map, Value as Json};

use super::error::{CaptureError, Result};
use super::identity::Undo;
use crate::cdc::pieces;

const VERSION: u64 = 1;

#[derive(Default)]
pub struct StoredUndo(Mutex<State>);

#[derive(Default)]
struct State {
    undo: Undo,
    is_changed: bool,
}

/// A task that has set identities and then failed to start. It stores their list before it fails, or the next attempt would take them for the user's.
pub struct FailedStart {
    pub offsets: Vec<SourceOffset>,
    pub error: Option<Error>,
}

fn partition(prefix: &str, piece: usize) -> Map<String, Json> {
    Map::from_iter([
        ("identities".to_owned(), prefix.into()),
        ("piece".to_owned(), piece.into()),
    ])
}

impl StoredUndo {
    pub fn from_offsets(prefix: &str, offsets: &[SourceOffset]) -> Result<Self> {
        let stored = pieces::read(offsets, VERSION, |piece| partition(prefix, piece));
        let stored = stored.map_err(|_| CaptureError::BadOffset("list of identities"))?;
        Ok(Self(Mutex::new(State {
            undo: stored.unwrap_or_default(),
            is_changed: false,
        })))
    }

    pub fn get(&self) -> Undo {
        lock(&self.0).undo.clone()
    }

    pub fn is_empty(&self) -> bool {
        lock(&self.0).undo.is_empty()
    }

    pub fn set(&self, undo: Undo) {
        let mut state = lock(&self.0);
        state.is_changed |= !undo.is_empty() || !state.undo.is_empty();
        state.undo = undo;
    }

    /// Empty unless the list has changed since the last call.
    pub fn take_offsets(&self, prefix: &str) -> Vec<SourceOffset> {
        let mut state = lock(&self.0);
        match std::mem::take(&mut state.is_changed) {
            true => pieces::write(&state.undo, VERSION, |piece| partition(prefix, piece)),
            false => Vec::new(),
        }
    }
}

impl Source for FailedStart {
    fn poll(&mut self) -> Pending<'_, Batch> {
        let batch = Batch {
            records: Vec::new(),
            offsets: std::mem::take(&mut self.offsets),
            has_more: false,
        };
        Box::pin(async { Ok(batch) })
    }

    fn committed(&mut self) -> Pending<'_, ()> {
        Box::pin(async { self.error.take().map_or(Ok(()), Err) })
    }
}
