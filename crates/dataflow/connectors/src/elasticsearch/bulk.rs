//! The queue of actions: what the next bulk request holds, and what its response means.
//!
//! Invariant: the last action sent for a document is its newest. If one is sent again, so are the later ones for the same document.

use std::collections::{BTreeSet, VecDeque};

use mainstem_plugin::{BadRecord, Config, Origin};
use serde::Deserialize;
use serde_json::Value as Json;

use super::action::Action;
use super::error::SearchError;
use crate::http::Response;

/// The filter shrinks the response to what [`Bulk::apply`] reads.
pub const PATH: &str = "_bulk?filter_path=items.*.status,items.*.error";

pub struct Bulk {
    pub queue: VecDeque<Action>,
    pub rejected: Vec<(Origin, BadRecord)>,
    batch_size: usize,
    /// Less than `batch_size` while the sink looks for an action that fails a whole request.
    actions_max: usize,
    bytes_max: usize,
    in_flight: usize,
}

#[derive(Deserialize)]
struct Items {
    items: Vec<Item>,
}

#[derive(Deserialize)]
struct Item {
    #[serde(rename = "index", alias = "update", alias = "delete")]
    outcome: Outcome,
}

#[derive(Deserialize)]
struct Outcome {
    status: u16,
    #[serde(default)]
    error: Json,
}

impl Bulk {
    pub fn new(config: &Config) -> Self {
        Self {
            queue: VecDeque::new(),
            rejected: Vec::new(),
            batch_size: config.number("batch.size"),
            actions_max: config.number("batch.size"),
            bytes_max: config.number("bulk.size.bytes"),
            in_flight: 0,
        }
    }

    pub fn is_full(&self) -> bool {
        self.queue.len() >= self.batch_size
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
        match response.status {
            200 => return self.apply_items(&response.body),
            400 | 413 if self.in_flight > 1 => self.actions_max = self.in_flight / 2,
            400 | 413 => {
                let cause = BadRecord::new(SearchError::of_response(response));
                self.rejected
                    .extend(self.queue.pop_front().map(|action| (action.origin, cause)));
            }
            _ => return Err(SearchError::of_response(response)),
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
            // A version conflict means that the index has this record already, or a newer one.
            if outcome.error.is_null() || (outcome.status == 409 && action.is_versioned) {
                continue;
            }
            let cause = SearchError::status(outcome.status, &outcome.error);
            if cause.is_transient() {
                delayed.insert(document());
                again.push(action);
                result = Err(cause);
            } else if outcome.status == 400 {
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
