//! HTTP servers of the products: limits, JSON errors and local access.
//!
//! [`serve`] runs a router as a REST API in the style of Kafka Connect and Confluent's schema registry. Handlers use [`Json`], [`Path`] and
//! [`Query`] instead of axum's extractors, and fail with [`ApiError`]. So every error is `{"error_code":…,"message":"…"}`.

#![warn(missing_docs)]

mod error;
mod extract;
mod guard;
mod limits;
mod listener;
mod server;

pub use error::ApiError;
pub use extract::{Json, Path, Query};
pub use limits::Limits;
pub use listener::LimitedListener;
pub use server::{admit, serve};
