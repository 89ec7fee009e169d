//! Extractors that fail with [`ApiError`]. Those of axum fail with plain text.

use std::str::FromStr;

use axum::body::Bytes;
use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::request::Parts;
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::ApiError;

/// The JSON body of a request or a response.
#[derive(Debug)]
pub struct Json<T>(pub T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Json<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &S) -> Result<Self, ApiError> {
        let body = Bytes::from_request(request, state).await;
        let body =
            body.map_err(|error| ApiError::with_status(error.status(), error.body_text()))?;
        let value = serde_json::from_slice(&body).map(Self);
        value.map_err(|error| bad_request(format!("The request body is invalid: {error}")))
    }
}

impl<T: Serialize> IntoResponse for Json<T> {
    fn into_response(self) -> Response {
        axum::Json(self.0).into_response()
    }
}

/// The parameters in a path.
#[derive(Debug)]
pub struct Path<T>(pub T);

impl<T: DeserializeOwned + Send, S: Send + Sync> FromRequestParts<S> for Path<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        match axum::extract::Path::from_request_parts(parts, state).await {
            Ok(path) => Ok(Self(path.0)),
            // Java servers treat `/tasks/x` as a path that doesn't exist.
            Err(error) => Err(ApiError::with_status(
                StatusCode::NOT_FOUND,
                error.body_text(),
            )),
        }
    }
}

/// The parameters after `?`, read as Java servers read them.
#[derive(Clone, Debug, Default)]
pub struct Query(Vec<(String, String)>);

impl Query {
    /// The parameters of a URI.
    pub fn of(uri: &Uri) -> Result<Self, ApiError> {
        match axum::extract::Query::try_from_uri(uri) {
            Ok(query) => Ok(Self(query.0)),
            Err(error) => Err(bad_request(error.body_text())),
        }
    }

    /// The first value of a parameter.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.all(name).next()
    }

    /// All values of a parameter, as in `expand=status&expand=info`.
    pub fn all<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        let named = self.0.iter().filter(move |(key, _)| key == name);
        named.map(|(_, value)| value.as_str())
    }

    /// True if the value is `true` in any case. Python clients send `True`.
    pub fn flag(&self, name: &str) -> bool {
        self.get(name)
            .is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// The value of a numeric parameter.
    pub fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, ApiError> {
        let number = self.get(name).map(str::parse).transpose();
        number.map_err(|_| bad_request(format!("The parameter '{name}' is not a valid number")))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Query {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        Self::of(&parts.uri)
    }
}

fn bad_request(message: String) -> ApiError {
    ApiError::with_status(StatusCode::BAD_REQUEST, message)
}
