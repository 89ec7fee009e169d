//! Watches a cluster: lag, rates, time series and alerts.

pub mod alerts;
pub mod connect;
pub mod flow;
mod jobs;
mod limits;
mod metric;
pub mod model;
mod scrape;
pub mod series;
pub mod when;
pub mod yaml;

pub use jobs::JobCollector;
pub use metric::{Metric, SubjectKind, Unit};
pub use scrape::{ScrapeError, Scraper};
