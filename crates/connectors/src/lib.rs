//! The built-in connectors, one folder each. `docs/write-a-connector.md` shows how to add one.
//!
//! Invariant: a connector talks only to its own system. The runtime reads and writes the log.

use mainstem_plugin::Connector;

/// All connectors, in the order of the docs.
pub static CONNECTORS: &[&Connector] = &[];
