//! Watches a cluster: lag, rates, time series and alerts.

pub mod alerts;
mod metric;
pub mod yaml;

pub use metric::{Metric, SubjectKind, Unit};
