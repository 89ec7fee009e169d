//! Records over HTTP: JSON, the REST Proxy and OpenTelemetry logs. See `docs/adr/0037-records-over-http.md`.
//!
//! `gateway` admits a request and hands it to the thread of `service`. There `call` reads its head, a `format` turns its body into `records`,
//! and `store` produces them.
//!
//! Invariants:
//! - Records are produced in the caller's name, so the broker applies ACLs, quotas and contracts.
//! - Nothing is produced before the whole body has been read.
//! - A bad record costs only itself, unless its request has an idempotency key.

mod call;
mod clients;
mod format;
mod gateway;
mod limits;
mod origin;
mod records;
mod refusal;
mod service;
mod store;
#[cfg(test)]
mod tests;

pub use clients::IngestOptions;
pub use gateway::{IngestRequests, gateway};
pub use origin::{BrowserOrigin, OriginError};
