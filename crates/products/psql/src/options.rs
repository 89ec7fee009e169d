//! What the port needs from its node.

use mainstem_child::Child;
use mainstem_web::Gate;
use tokio::sync::watch;

pub struct PsqlOptions {
    /// The process that runs [`crate::Sessions`].
    pub queries: Child,
    /// Gets a value after each change of a right.
    pub metadata_changes: watch::Receiver<()>,
    pub gate: Gate,
}
