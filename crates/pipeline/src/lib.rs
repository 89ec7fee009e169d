//! Pipelines as files: a folder declares topics, connectors, SQL, quality rules, alerts and tests. This crate prints nothing.
