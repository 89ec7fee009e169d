//! Bookkeeping for comparing two graphs of types: cycles, repeated pairs and limits.
//!
//! A pair counts as compatible while it is being compared, which ends cycles. If it then fails,
//! all successes since its start are dropped, because they may rest on that assumption.

use std::collections::BTreeMap;

use crate::Incompatibility;
use crate::limits::{COMPARISON_DEPTH_MAX, COMPARISON_STEPS_MAX, REASON_BYTES_MAX, REASONS_MAX};

/// Paths are relative to the pair that was compared.
pub(crate) type Reasons = Vec<Incompatibility>;

pub(crate) fn reason(error_type: &'static str, description: impl Into<String>) -> Reasons {
    vec![Incompatibility::new(error_type, "", description)]
}

/// Prepends a step to each path.
pub(crate) fn at(step: impl std::fmt::Display, mut reasons: Reasons) -> Reasons {
    for reason in &mut reasons {
        reason.path = format!("/{step}{}", reason.path);
    }
    reasons
}

pub(crate) struct Memo<Pair> {
    results: BTreeMap<Pair, Reasons>,
    /// The pairs that count as compatible, in the order in which they started.
    compatible: Vec<Pair>,
    depth: usize,
    steps: usize,
    reason_bytes: usize,
    is_exhausted: bool,
}

impl<Pair: Ord + Copy> Memo<Pair> {
    pub(crate) fn new() -> Self {
        Self {
            results: BTreeMap::new(),
            compatible: Vec::new(),
            depth: 0,
            steps: 0,
            reason_bytes: 0,
            is_exhausted: false,
        }
    }

    /// Returns false once a limit is exceeded. The verdict is then "too complex".
    pub(crate) fn spend(&mut self, steps: usize) -> bool {
        self.steps += steps;
        self.is_exhausted |= self.steps > COMPARISON_STEPS_MAX
            || self.depth > COMPARISON_DEPTH_MAX
            || self.reason_bytes > REASON_BYTES_MAX;
        !self.is_exhausted
    }

    /// Returns the result if there is one. Otherwise compare the pair and call [`Self::leave`].
    pub(crate) fn enter(&mut self, pair: Pair) -> Option<Reasons> {
        if !self.spend(1) {
            return Some(Reasons::new());
        }
        if let Some(reasons) = self.results.get(&pair) {
            self.reason_bytes += size(reasons);
            return Some(reasons.clone());
        }
        self.depth += 1;
        self.results.insert(pair, Reasons::new());
        self.compatible.push(pair);
        None
    }

    pub(crate) fn leave(&mut self, pair: Pair, mut reasons: Reasons) -> Reasons {
        self.depth -= 1;
        if !reasons.is_empty() {
            while let Some(later) = self.compatible.pop().filter(|later| *later != pair) {
                self.results.remove(&later);
            }
            self.reason_bytes += size(&reasons);
            reasons.truncate(REASONS_MAX);
            self.results.insert(pair, reasons.clone());
        }
        reasons
    }

    /// Turns the reasons of the two roots into the verdict. `root` is the prefix of all paths.
    pub(crate) fn finish(self, root: &str, mut reasons: Reasons) -> Reasons {
        if self.is_exhausted {
            reasons.extend(reason(
                "SCHEMA_TOO_COMPLEX",
                "The schemas are too deep or too large to compare. Simplify them, or set the compatibility level to NONE",
            ));
        }
        for reason in &mut reasons {
            reason.path = format!("{root}/{}", reason.path.trim_start_matches('/'));
        }
        reasons
    }
}

fn size(reasons: &Reasons) -> usize {
    reasons
        .iter()
        .map(|reason| reason.path.len() + reason.description.len())
        .sum()
}
