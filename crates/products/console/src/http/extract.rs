//! Extractors that fail with the console's [`ApiError`].

use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::request::Parts;
use serde::de::DeserializeOwned;

use super::ApiError;

/// The JSON body of a request or a response.
pub(crate) struct Json<T>(pub(crate) T);

/// The parameters in a path: one value, or a tuple.
pub(crate) struct Path<T>(pub(crate) T);

/// The parameters after `?`, as a struct.
pub(crate) struct Query<T>(pub(crate) T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Json<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &S) -> Result<Self, ApiError> {
        Ok(Self(
            mainstem_web::Json::from_request(request, state).await?.0,
        ))
    }
}

impl<T: DeserializeOwned + Send, S: Send + Sync> FromRequestParts<S> for Path<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        Ok(Self(
            mainstem_web::Path::from_request_parts(parts, state)
                .await?
                .0,
        ))
    }
}

impl<T: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for Query<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        match axum::extract::Query::try_from_uri(&parts.uri) {
            Ok(query) => Ok(Self(query.0)),
            Err(error) => {
                Err(ApiError::bad_request("A parameter in the URL is invalid.")
                    .why(error.body_text()))
            }
        }
    }
}
