//! The limits of this crate.

/// Series in each family that the monitor adds to `/metrics`.
pub(crate) const MONITOR_SERIES_MAX: usize = 10_000;
/// How soon the connector of a topic's table returns after somebody has changed or deleted it.
pub(crate) const TABLES_CHECK: std::time::Duration = std::time::Duration::from_secs(10);
/// A look for tables reads the properties of all topics, so a burst of changes shares one.
pub(crate) const TABLES_PAUSE: std::time::Duration = std::time::Duration::from_millis(250);
/// How soon a child process notices a new cluster key.
pub(crate) const CLUSTER_KEY_CHECK: std::time::Duration = std::time::Duration::from_secs(1);
/// The pause of the process for queries when it is out of threads or descriptors.
pub(crate) const ACCEPT_PAUSE: std::time::Duration = std::time::Duration::from_millis(100);
/// How often a worker reports on the connectors of SQL statements.
pub(crate) const DATABASES_LOOK: std::time::Duration = std::time::Duration::from_millis(200);
