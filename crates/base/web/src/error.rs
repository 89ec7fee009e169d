//! Error responses: [`ApiError`] in the form of Kafka Connect and the schema registry, and [`PageError`] in Mainstem's own.

use axum::http::StatusCode;
use axum::http::header::WWW_AUTHENTICATE;
use axum::response::{IntoResponse, Response};
use mainstem_access::Denied;
use serde_json::{Value, json};

/// The `WWW-Authenticate` of status 401. Some clients send their password only after it.
pub const CHALLENGE: &str = r#"Basic realm="Mainstem", charset="UTF-8""#;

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
        respond(self.status, body)
    }
}

/// An error of a page such as `/metrics`. It has the form of the console's errors: `{"error":{"code":…,"what":…,"why":…,"remedy":…}}`.
#[derive(Debug)]
pub struct PageError(ApiError);

impl PageError {
    /// `what` is a sentence.
    pub fn new(status: StatusCode, what: impl Into<String>) -> Self {
        Self(ApiError::with_status(status, what))
    }
}

impl<E: Into<ApiError>> From<E> for PageError {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for PageError {
    fn into_response(self) -> Response {
        let code = status_name(self.0.status);
        let error = json!({ "code": code, "what": self.0.message, "why": null, "remedy": null });
        respond(self.0.status, json!({ "error": error }))
    }
}

/// The `code` of an error that has only a status, such as `NOT_FOUND`.
pub fn status_name(status: StatusCode) -> String {
    let reason = status.canonical_reason().unwrap_or_default();
    reason.to_uppercase().replace(' ', "_")
}

fn respond(status: StatusCode, body: Value) -> Response {
    let challenge = [(WWW_AUTHENTICATE, CHALLENGE)];
    let challenge = (status == StatusCode::UNAUTHORIZED).then_some(challenge);
    (status, challenge, axum::Json(body)).into_response()
}
