//! The limits of this crate.

use std::time::Duration;

/// Series in each family that the monitor adds to `/metrics`.
pub(crate) const MONITOR_SERIES_MAX: usize = 10_000;
/// How soon the connector of a topic's table returns after somebody has changed or deleted it.
pub(crate) const TABLES_CHECK: Duration = Duration::from_secs(10);
/// A look for tables reads the properties of all topics, so a burst of changes shares one.
pub(crate) const TABLES_PAUSE: Duration = Duration::from_millis(250);
/// How soon a child process notices a new cluster key.
pub(crate) const CLUSTER_KEY_CHECK: Duration = Duration::from_secs(1);
/// The pause of the process for queries when it is out of threads or descriptors.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How often a worker reports on the connectors of SQL statements.
pub(crate) const DATABASES_LOOK: Duration = Duration::from_millis(200);
/// Requests for the holds of the retention that wait for a response.
pub(crate) const HOLD_REQUESTS_MAX: usize = 16;
/// How often a node looks for loads that have stalled, and for replacements that have failed.
pub(crate) const LOADS_LOOK: Duration = Duration::from_secs(5);
/// How often it looks for topics of the trash whose rows have all expired.
pub(crate) const TRASH_LOOK: Duration = Duration::from_hours(1);
