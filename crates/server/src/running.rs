//! The order in which products stop.

use mainstem_jobs::ServiceThread;
use mainstem_sql::SqlWorker;

use crate::monitoring::Monitoring;
use crate::services::Services;

/// The running products. Dropping this stops them in the order of the fields, and waits for them.
pub struct Running {
    /// The name and the URL of each service.
    pub urls: Vec<(&'static str, String)>,
    /// One for each service that is off because its usual port is taken.
    pub warnings: Vec<String>,
    pub(crate) _holds: Option<ServiceThread>,
    pub(crate) _loads: Option<ServiceThread>,
    pub(crate) _mirrors: Option<ServiceThread>,
    pub(crate) _directory: Option<ServiceThread>,
    pub(crate) _ingest: Option<ServiceThread>,
    pub(crate) _catalog: Option<ServiceThread>,
    pub(crate) _psql: Option<ServiceThread>,
    pub(crate) _monitoring: Option<Monitoring>,
    pub(crate) _sql_processes: Option<ServiceThread>,
    pub(crate) _worker: Option<SqlWorker>,
    pub(crate) _services: Services,
}
