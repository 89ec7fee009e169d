//! The answers of functions that no commit covers yet. They outlast a new start of the task, because a service may bill each call.
//!
//! Example: a sink gets 500 embeddings, and its database refuses the commit. The next start reads the same records, and finds their answers here.

use std::collections::BTreeMap;

use mainstem_plugin::{BadRecord, Call};

use crate::limits::KEPT_ANSWERS_BYTES;

/// By the index of the transform, and the origin and the row of the call.
type Answers = BTreeMap<(usize, String, String), Result<String, BadRecord>>;

#[derive(Default)]
pub(crate) struct KeptAnswers {
    /// Those that the next commit covers.
    current: Answers,
    /// Those of earlier starts that this one hasn't reached. It may need several commits for them.
    earlier: Answers,
    /// True if the next commit covers one of `earlier`.
    is_repeating: bool,
    /// At least the size of both maps.
    bytes: usize,
}

impl KeptAnswers {
    pub(super) fn note_start(&mut self) {
        self.earlier.append(&mut self.current);
    }

    /// Answers the calls that an earlier start has made.
    pub(super) fn recall(&mut self, transform: usize, calls: &mut [Call]) {
        if self.earlier.is_empty() {
            return;
        }
        for call in calls {
            let key = (transform, call.origin.clone(), call.row.clone());
            // A source may repeat a call within one commit.
            if let Some(answer) = self.earlier.remove(&key) {
                self.is_repeating = true;
                self.current.insert(key.clone(), answer);
            }
            call.answer = self.current.get(&key).cloned();
        }
    }

    pub(super) fn keep(&mut self, transform: usize, calls: &[Call]) {
        for call in calls {
            if let Some(answer) = call
                .answer
                .as_ref()
                .filter(|_| self.bytes < KEPT_ANSWERS_BYTES)
            {
                let key = (transform, call.origin.clone(), call.row.clone());
                if self.current.insert(key, answer.clone()).is_none() {
                    let text = answer.as_ref().unwrap_or_else(|cause| &cause.cause);
                    self.bytes += call.origin.len() + call.row.len() + text.len();
                }
            }
        }
    }

    pub(super) fn note_commit(&mut self) {
        // After new calls, the earlier ones won't come again.
        let has_calls = !self.current.is_empty() || self.bytes >= KEPT_ANSWERS_BYTES;
        let has_passed_them = has_calls && !self.is_repeating;
        if has_passed_them || self.earlier.is_empty() {
            *self = Self::default();
        }
        self.current.clear();
        self.is_repeating = false;
    }
}
