//! The web console and its API.

pub mod record;
