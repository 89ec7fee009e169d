//! What a monitor watches, and where it saves what it has seen.

use std::path::PathBuf;

use mainstem_client::ClusterOptions;
use mainstem_schema::client::HttpSecurity;

use crate::alerts::AlertOptions;

#[derive(Default)]
pub struct MonitorOptions {
    pub cluster: ClusterOptions,
    /// Where time series and alert history are saved, as the files `monitor.*`.
    pub directory: Option<PathBuf>,
    pub connect_url: Option<String>,
    /// The topic with that Connect's configurations, if it is known. The monitor doesn't call Connect before it exists.
    pub connect_configs: Option<String>,
    /// The `/metrics` page of a Mainstem node.
    pub metrics_url: Option<String>,
    /// For the two URLs.
    pub http: HttpSecurity,
    pub alerts: AlertOptions,
}
