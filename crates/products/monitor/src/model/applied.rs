//! A pipeline that `mainstem pipeline apply` has stored.

use std::collections::BTreeSet;

use serde::Deserialize;

#[derive(Clone, Debug)]
pub struct AppliedPipeline {
    pub name: String,
    pub claims: BTreeSet<Claim>,
}

/// Something that a pipeline owns.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct Claim {
    /// Such as `topic`, `definition` or `connector`.
    pub kind: String,
    pub name: String,
}
