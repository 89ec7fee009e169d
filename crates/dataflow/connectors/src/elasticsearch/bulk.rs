//! The queue of actions: what the next bulk request holds, and what its response means.
//!
//! Invariant: the last action sent for a document is its newest. If one is sent again, so are the later ones for the same document.

use std::borrow::Cow;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use mainstem_plugin::{BadRecord, Config, Origin};
use serde::Deserialize;
use serde_json::Value as Json;

use super::action::Action;
use super::error::SearchError;
use super::limits::STALE_DOCUMENTS_MAX;
use crate::http::Response;

/// The filter shrinks the response to what [`Bulk::apply`] reads.
pub const PATH: &str =
    "_bulk?filter_path=items.*.status,items.*.error,items.*.result,items.*._index";

pub struct Bulk {
    pub queue: VecDeque<Action>,
    pub rejected: Vec<(Origin, BadRecord)>,
    /// Records that had no effect, and aren't in `rejected`.
    pub dropped: usize,
    /// The indexes that got writes through an alias.
    pub aliased: BTreeSet<String>,
    /// Index and id of the documents whose last record met a higher version. A repeat after a crash ends with the record that has this version,
    /// so only the documents of another writer stay here.
    stale: BTreeSet<(Arc<str>, String)>,
    /// With versions from a header, old records are expected.
    has_offsets_as_versions: bool,
    is_upsert: bool,
    batch_size: usize,
    /// Less than `batch_size` while the sink looks for an action that fails a whole request.
    actions_max: usize,
    bytes_max: usize,
    in_flight: usize,
}

#[derive(Deserialize)]
struct Items<'a> {
    #[serde(borrow)]
    items: Vec<Item<'a>>,
}

#[derive(Deserialize)]
struct Item<'a> {
    #[serde(borrow, rename = "index", alias = "update", alias = "delete")]
    outcome: Outcome<'a>,
}

#[derive(Deserialize)]
struct Outcome<'a> {
    status: u16,
    #[serde(borrow, default, rename = "_index")]
    index: Cow<'a, str>,
    #[serde(borrow, default)]
    result: Cow<'a, str>,
    #[serde(default)]
    error: Json,
}

impl Bulk {
    pub fn new(config: &Config) -> Self {
        Self {
            queue: VecDeque::new(),
            rejected: Vec::new(),
            dropped: 0,
            aliased: BTreeSet::new(),
            stale: BTreeSet::new(),
            has_offsets_as_versions: config.text("external.version.header").is_empty(),
            is_upsert: config.text("write.method") == "upsert",
            batch_size: config.number("batch.size"),
            actions_max: config.number("batch.size"),
            bytes_max: config.number("bulk.size.bytes"),
            in_flight: 0,
        }
    }

    pub fn is_full(&self) -> bool {
        self.queue.len() >= self.batch_size
    }

    pub fn warning(&self) -> Option<String> {
        let (index, id) = self.stale.first()?;
        Some(format!(
            "records were dropped: the index {index} has documents, such as \"{id}\", with a higher version than the offset of their last record. \
             Another program wrote them, or their keys moved to another partition; use a new index, external.version.header or write.method=upsert"
        ))
    }

    /// The body of the next request. Its actions stay in the queue until [`Self::apply`].
    pub fn request(&mut self) -> Option<Vec<u8>> {
        let mut body = Vec::new();
        self.in_flight = 0;
        for action in self.queue.iter().take(self.actions_max) {
            if self.in_flight > 0 && body.len() + action.lines.len() > self.bytes_max {
                break;
            }
            body.extend(&action.lines);
            self.in_flight += 1;
        }
        (self.in_flight > 0).then_some(body)
    }

    /// Removes the actions that are done or rejected. After a transient error, the queue has the rest.
    pub fn apply(&mut self, response: &Response) -> Result<(), SearchError> {
        if response.status == 200 {
            return self.apply_items(&response.body);
        }
        let cause = SearchError::of_response(response);
        if !cause.blames_document() {
            return Err(cause);
        }
        if self.in_flight > 1 {
            self.actions_max = self.in_flight / 2;
        } else if let Some(action) = self.queue.pop_front() {
            self.rejected.push((action.origin, BadRecord::new(cause)));
        }
        Ok(())
    }

    fn apply_items(&mut self, body: &[u8]) -> Result<(), SearchError> {
        let Items { items } = serde_json::from_slice(body).map_err(|_| SearchError::Unreadable)?;
        if items.len() != self.in_flight {
            return Err(SearchError::Unreadable);
        }
        self.actions_max = self.batch_size.min(self.actions_max * 2);
        let (mut again, mut delayed, mut result) = (Vec::new(), BTreeSet::new(), Ok(()));
        for (action, Item { outcome }) in self.queue.drain(..self.in_flight).zip(items) {
            let document = || (action.index.clone(), action.id.clone());
            if !delayed.is_empty() && delayed.contains(&document()) {
                again.push(action);
                continue;
            }
            if outcome.error.is_null() {
                if *outcome.index != *action.index && !self.aliased.contains(&*outcome.index) {
                    self.aliased.insert(outcome.index.into_owned());
                }
                // An ingest pipeline dropped the document. For an upsert, it means that the document has these values.
                self.dropped += usize::from(outcome.result == "noop" && !self.is_upsert);
                if !self.stale.is_empty() {
                    self.stale.remove(&document());
                }
                continue;
            }
            if outcome.status == 409 && action.is_versioned {
                self.dropped += 1;
                if self.has_offsets_as_versions && self.stale.len() < STALE_DOCUMENTS_MAX {
                    self.stale.insert(document());
                }
                continue;
            }
            let cause = SearchError::status(outcome.status, &outcome.error);
            if cause.is_transient() {
                delayed.insert(document());
                again.push(action);
                result = Err(cause);
            } else if cause.blames_document() {
                self.rejected.push((action.origin, BadRecord::new(cause)));
            } else {
                return Err(cause);
            }
        }
        for action in again.into_iter().rev() {
            self.queue.push_front(action);
        }
        result
    }
}
