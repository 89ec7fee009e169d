//! Adds the command line's hints to the errors of Connect's REST API.

use mainstem_monitor::connect::ConnectError;

use crate::failure::Failure;
use crate::profile::http::advice;

impl From<ConnectError> for Failure {
    fn from(error: ConnectError) -> Self {
        let message = error.to_string();
        match error {
            ConnectError::Url => Self::usage(message, "check --connect-url"),
            ConnectError::Unreachable { .. } => Self::Unreachable {
address: None,
                message,
                hint: "start a node, or use another address: --connect-url URL   ·   a secured node needs https:// and --ca FILE".to_owned(),
            },
            ConnectError::Timeout { .. } => Self::Unreachable {
address: None,
                message,
                hint: "wait longer: --timeout 2m".to_owned(),
            },
            ConnectError::NoConnector {
                near: Some(near), ..
            } => Self::with_hint(message, format!("did you mean \"{near}\"?")),
            ConnectError::NoConnector { .. } => {
                Self::with_hint(message, "list them: mainstem connector list")
            }
            ConnectError::NoPath { .. } => {
                Self::with_hint(message, "check the address: --connect-url URL")
            }
            ConnectError::Refused { status, .. } => Self::No {
                message,
                hint: advice(status.as_u16()).map(str::to_owned),
            },
            _ => Self::no(message),
        }
    }
}
