//! Pages of other parts of the binary, next to the node's own.

use std::sync::Arc;

use axum::Router;

use crate::observe::metrics::Text;

/// Adds families to `/metrics`.
#[derive(Clone)]
pub struct MoreMetrics(pub Arc<dyn Fn(&mut Text) + Send + Sync>);

impl std::fmt::Debug for MoreMetrics {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("MoreMetrics")
    }
}

/// Pages of other parts of the binary.
#[derive(Clone, Debug, Default)]
pub struct Pages {
    /// Serves all other paths. Without it, `/` lists the node's own.
    pub router: Option<Router>,
    pub metrics: Option<MoreMetrics>,
}
