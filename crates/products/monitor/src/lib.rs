//! Watches a cluster: lag, rates, time series and alerts.
//!
//! The `collector` takes a [`Snapshot`]. The `monitor` feeds its samples to the time `series` and to the `alerts`.
//!
//! Invariant: it is a client, so it also watches Apache Kafka. What it can't know is `None`, never a guess.

pub mod alerts;
mod collector;
pub mod connect;
pub mod directory;
pub mod flow;
mod jobs;
mod lag;
mod limits;
mod metric;
pub mod model;
mod monitor;
mod options;
mod scrape;
pub mod series;
mod slope;
mod urls;
pub mod yaml;

pub use collector::Collector;
pub use metric::{Metric, SubjectKind, Unit};
pub use model::{Int64, Snapshot};
pub use monitor::Monitor;
pub use options::MonitorOptions;
pub use scrape::{ScrapeError, Scraper};
pub use urls::split_urls;
