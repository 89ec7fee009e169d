//! Logins through an identity provider. See `docs/adr/0039-single-sign-on.md`.
//!
//! A [`Verifier`] checks signed tokens, for OAUTHBEARER and for `Authorization: Bearer`. [`SignOn`] logs a browser in with OpenID Connect.
//!
//! Invariants:
//! - The node calls only URLs from its properties, and those that the issuer publishes. It never calls a URL from a token or a request.
//! - No error contains a token, a code or a secret.

mod keys;
mod provider;
mod sign_on;
mod verifier;

pub use provider::{Provider, ProviderError, UrlError};
pub use reqwest::Url;
pub(crate) use sign_on::SignOnError;
pub use sign_on::{Callback, SignOn, SignOnSettings};
pub use verifier::{Bearer, TokenError, TokenRules, Verifier};
