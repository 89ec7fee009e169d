//! Watches a cluster: lag, rates, time series and alerts.
