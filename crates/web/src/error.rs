//! The error response of every REST API.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde_json::json;

/// An error response: `{"error_code":…,"message":"…"}`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiError {
    /// The HTTP status.
    pub status: StatusCode,
    /// The status again, or a more exact code such as 40401.
    pub error_code: i32,
    /// The cause and the remedy.
    pub message: String,
}

impl ApiError {
    /// An error with a code of its own.
    pub fn new(status: StatusCode, error_code: i32, message: impl Into<String>) -> Self {
        Self {
            status,
            error_code,
            message: message.into(),
        }
    }

    /// An error whose code is its status.
    pub fn with_status(status: StatusCode, message: impl Into<String>) -> Self {
        Self::new(status, status.as_u16().into(), message)
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let body = json!({ "error_code": self.error_code, "message": self.message });
        (self.status, axum::Json(body)).into_response()
    }
}
