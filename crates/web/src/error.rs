//! The error response of every REST API.

use axum::http::StatusCode;
use axum::http::header::WWW_AUTHENTICATE;
use axum::response::{IntoResponse, Response};
use mainstem_access::Denied;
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

impl From<Denied> for ApiError {
    fn from(denied: Denied) -> Self {
        Self::with_status(StatusCode::FORBIDDEN, denied.to_string())
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let body = json!({ "error_code": self.error_code, "message": self.message });
        // Some clients send their password only after this challenge.
        let challenge = [(
            WWW_AUTHENTICATE,
            r#"Basic realm="Mainstem", charset="UTF-8""#,
        )];
        let challenge = (self.status == StatusCode::UNAUTHORIZED).then_some(challenge);
        (self.status, challenge, axum::Json(body)).into_response()
    }
}
