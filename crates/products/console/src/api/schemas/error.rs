//! The registry's errors as responses.

use axum::http::StatusCode;
use mainstem_schema::client::ClientError;
use mainstem_stdx::nearest;

use crate::http::ApiError;

pub(super) fn no_subject(subject: &str, all: &[String]) -> ApiError {
    let near = [subject, &format!("{subject}-value")]
        .into_iter()
        .find_map(|name| nearest(name, all.iter().map(String::as_str)));
    ApiError::not_found(format!("The subject {subject} doesn't exist.")).remedy(near.map_or_else(
        || "List the subjects: mainstem schema list".to_owned(),
        |near| format!("Did you mean {near}?"),
    ))
}

impl From<ClientError> for ApiError {
    fn from(error: ClientError) -> Self {
        match error {
            // A plain 404 means that the URL doesn't lead to a registry.
            ClientError::Refused {
                status: status @ 400..500,
                error_code,
                message,
            } if error_code != 404 => {
                let status = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_REQUEST);
                Self::new(status, "The schema registry refused the request.").why(message)
            }
            ClientError::Subject | ClientError::TooManyImports | ClientError::Schema { .. } => {
                Self::bad_request(error)
            }
            _ => Self::unavailable("The schema registry isn't available.")
                .why(error)
                .remedy("Start the registry, or give the console its address with --registry-url."),
        }
    }
}
