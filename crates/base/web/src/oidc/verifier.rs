//! Checks a signed token (JWT): its signature, issuer, audience and times.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::future::BoxFuture;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{AlgorithmFamily, Validation};
use reqwest::Url;
use serde_json::Value;

use super::keys::Keys;
use super::{Provider, ProviderError};
use crate::limits::{CLOCK_SKEW_MAX, TOKEN_LIFETIME_MAX, USER_BYTES_MAX};

/// Which tokens are accepted.
#[derive(Clone, Debug)]
pub struct TokenRules {
    /// `None` accepts every issuer.
    pub issuer: Option<String>,
    /// A token must name one of these. If there are none, every audience is accepted.
    pub audiences: Vec<String>,
    /// The claim with the user's name.
    pub user_claim: String,
    /// How far the provider's clock may be from the node's.
    pub clock_skew: Duration,
    /// Keys that are older than this are loaded again.
    pub key_refresh: Duration,
}

/// Checks the tokens of one provider.
#[derive(Debug)]
pub struct Verifier {
    keys: Arc<Keys>,
    rules: TokenRules,
}

/// The holder of a valid token.
#[derive(Clone, Debug)]
pub struct Bearer {
    /// The name after `User:`.
    pub user: String,
    /// How much longer the token is accepted. At least a millisecond.
    pub lifetime: Duration,
}

/// Why a token isn't accepted. Its holder may see every message.
#[derive(Clone, Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum TokenError {
    #[error("the token isn't a JWT that is signed with RSA, P-256, P-384 or Ed25519")]
    Form,
    #[error("the token's key isn't among the identity provider's keys")]
    UnknownKey,
    #[error("the token's signature is wrong")]
    Signature,
    #[error("the token has expired")]
    Expired,
    #[error("the token isn't valid yet; check the clocks")]
    Early,
    #[error("the token's issuer (iss) isn't the expected one")]
    Issuer,
    #[error("the token's audience (aud) isn't an expected one")]
    Audience,
    #[error("the token's claim {0:?} is missing or invalid")]
    Claim(String),
    /// The token may be valid, so its holder should try again.
    #[error("the node can't load the identity provider's keys; its log has the cause")]
    Unavailable(#[from] ProviderError),
}

impl Verifier {
    /// `keys` is the URL of the provider's keys. It may start with `file:`. Nothing is loaded yet.
    pub fn new(provider: Provider, keys: Url, mut rules: TokenRules) -> Self {
        rules.clock_skew = rules.clock_skew.min(CLOCK_SKEW_MAX);
        let keys = Keys::new(provider, keys, rules.key_refresh);
        Self { keys, rules }
    }

    /// Starts to load the keys on the current runtime, so that the log shows a wrong URL before anyone logs in.
    pub fn prepare(&self) {
        self.keys.load_in_background();
    }

    /// Checks a token. This waits for the provider if the token's key is unknown or old.
    pub fn verify<'a>(&'a self, token: &'a str) -> BoxFuture<'a, Result<Bearer, TokenError>> {
        Box::pin(async move {
            let claims = self.claims(token).await?;
            let expiry = Duration::try_from_secs_f64(claims["exp"].as_f64().unwrap_or_default());
            let end = (expiry.unwrap_or_default()).saturating_add(self.rules.clock_skew);
            let left = end.saturating_sub(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default());
            // On the Kafka port, a lifetime of 0 ms means that the session never ends.
            if left.as_millis() == 0 {
                return Err(TokenError::Expired);
            }
            Ok(Bearer {
                user: user_in(&claims, &self.rules.user_claim)?.to_owned(),
                lifetime: left.min(TOKEN_LIFETIME_MAX),
            })
        })
    }

    pub(super) async fn claims(&self, token: &str) -> Result<Value, TokenError> {
        let header = jsonwebtoken::decode_header(token).map_err(|_| TokenError::Form)?;
        if AlgorithmFamily::Hmac.algorithms().contains(&header.alg) {
            return Err(TokenError::Form);
        }
        let key = self.keys.find(&header).await?;
        let key = key.ok_or(TokenError::UnknownKey)?;
        let mut validation = Validation::new(header.alg);
        validation.leeway = self.rules.clock_skew.as_secs();
        validation.validate_nbf = true;
        validation.validate_aud = !self.rules.audiences.is_empty();
        // The library skips the check of a missing claim, unless the claim is required.
        if validation.validate_aud {
            validation.set_audience(&self.rules.audiences);
            validation.required_spec_claims.insert("aud".to_owned());
        }
        if let Some(issuer) = &self.rules.issuer {
            validation.set_issuer(&[issuer]);
            validation.required_spec_claims.insert("iss".to_owned());
        }
        let decoded = jsonwebtoken::decode::<Value>(token, &key, &validation);
        let decoded = decoded.map_err(|error| match error.into_kind() {
            ErrorKind::InvalidSignature => TokenError::Signature,
            ErrorKind::ExpiredSignature => TokenError::Expired,
            ErrorKind::ImmatureSignature => TokenError::Early,
            ErrorKind::InvalidIssuer => TokenError::Issuer,
            ErrorKind::InvalidAudience => TokenError::Audience,
            ErrorKind::MissingRequiredClaim(name) | ErrorKind::InvalidClaimFormat(name) => {
                TokenError::Claim(name)
            }
            _ => TokenError::Form,
        })?;
        Ok(decoded.claims)
    }
}

/// A name is never trimmed or shortened, because it could then become another user's.
pub(super) fn user_in<'a>(claims: &'a Value, claim: &str) -> Result<&'a str, TokenError> {
    let name = claims[claim].as_str().unwrap_or_default();
    let is_plain = name == name.trim() && !name.contains(char::is_control);
    match is_plain && (1..=USER_BYTES_MAX).contains(&name.len()) {
        true => Ok(name),
        false => Err(TokenError::Claim(claim.to_owned())),
    }
}
