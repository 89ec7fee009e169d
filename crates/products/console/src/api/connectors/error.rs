//! Connect's errors as responses.
//!
//! Invariant: a message of Connect may quote a secret, so only [`without_secrets`] passes one on.

use axum::http::StatusCode;
use mainstem_monitor::connect::ConnectError;
use mainstem_monitor::connect::secrets::SecretConfig;

use crate::http::ApiError;

pub(super) fn without_secrets(error: ConnectError, config: &SecretConfig) -> ApiError {
    match error {
        ConnectError::Refused { status, message } => refused(status).why(config.hide(&message)),
        other => other.into(),
    }
}

pub(super) fn unavailable(cause: impl std::fmt::Display) -> ApiError {
    ApiError::unavailable("Connect isn't available.")
        .why(cause)
        .remedy("Start Connect, or give the console its address with --connect-url.")
}

fn refused(status: StatusCode) -> ApiError {
    let own = if status.is_client_error() {
        status
    } else {
        StatusCode::BAD_GATEWAY
    };
    ApiError::new(own, "Connect refused the request.")
}

impl From<ConnectError> for ApiError {
    fn from(error: ConnectError) -> Self {
        match error {
            ConnectError::Refused { status, .. } if status == StatusCode::FORBIDDEN => {
                Self::forbidden(
                    "Only an admin may change a connector. Pausing one needs ALTER on its topics.",
                )
            }
            ConnectError::Refused { status, .. } => refused(status)
                .why(format!("It responded with {status}."))
                .remedy("Try again, or look at Connect's log."),
            ConnectError::Name => Self::bad_request("The name or the class is invalid.").why(error),
            ConnectError::NoConnector { name, near, .. } => Self::not_found(format!(
                "The connector {name} doesn't exist."
            ))
            .remedy(near.map_or_else(
                || "List the connectors: mainstem connector list".to_owned(),
                |near| format!("Did you mean {near}?"),
            )),
            _ => unavailable(error),
        }
    }
}
