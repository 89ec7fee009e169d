//! What handlers are written with: extractors, responses, errors and the table of routes.
//!
//! Invariant: a route can only use types that describe themselves, so `/api/openapi.json` can't drift from the handlers.

mod extract;
mod need;
mod openapi;
mod respond;
mod routes;

pub(crate) use crate::error::ApiError;
pub(crate) use extract::{Json, Path, Query};
pub(crate) use need::Need;
pub(crate) use respond::{Download, Events, Lines, WithCookie, json_line, ndjson};
pub(crate) use routes::{Routes, call};
