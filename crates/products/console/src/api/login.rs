//! Sessions for browsers, and tokens for programs.

use std::time::Duration;

use axum::Extension;
use mainstem_stdx::Secret;
use mainstem_web::Visitor;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::me::Identity;
use crate::http::{ApiError, Json, Need, Routes, WithCookie};
use crate::limits::BEARER_SECONDS;

pub(crate) const LOGIN: &str = "/api/login";

pub(super) fn routes(routes: Routes) -> Routes {
    routes
        .post(
            LOGIN,
            Need::Nothing,
            "Start a session, and set its cookie.",
            log_in,
        )
        .post(
            "/api/logout",
            Need::Login,
            "End the session or the token of this request.",
            log_out,
        )
        .post(
            "/api/tokens",
            Need::Login,
            "Issue a bearer token with the caller's rights.",
            issue,
        )
}

#[derive(Deserialize, JsonSchema)]
struct Credentials {
    user: String,
    password: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct TokenRequest {
    /// How long the token is valid. By default, an hour.
    seconds: Option<u32>,
}

#[derive(Serialize, JsonSchema)]
struct BearerToken {
    /// For `Authorization: Bearer`, on the console, the registry, Connect and `/metrics`.
    token: String,
    seconds: u32,
}

async fn log_in(
    Extension(visitor): Extension<Visitor>,
    credentials: Result<Json<Credentials>, ApiError>,
) -> Result<WithCookie<Identity>, ApiError> {
    // The parser's message could quote the password.
    let Json(Credentials { user, password }) = credentials
        .map_err(|_| ApiError::bad_request("A login needs the texts \"user\" and \"password\"."))?;
    let (rights, cookie) = visitor.log_in(&user, &Secret::new(password)).await?;
    Ok(WithCookie(cookie, Identity::of(&rights)))
}

async fn log_out(Extension(visitor): Extension<Visitor>) -> Result<WithCookie<()>, ApiError> {
    Ok(WithCookie(visitor.log_out().await?, ()))
}

async fn issue(
    Extension(visitor): Extension<Visitor>,
    Json(request): Json<TokenRequest>,
) -> Result<Json<BearerToken>, ApiError> {
    let seconds = request.seconds.unwrap_or(BEARER_SECONDS);
    let token = visitor
        .issue_token(Duration::from_secs(seconds.into()))
        .await?;
    let token = token.reveal().to_owned();
    Ok(Json(BearerToken { token, seconds }))
}
