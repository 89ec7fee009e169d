//! OpenID Connect's authorization code flow, with PKCE (RFC 7636).
//!
//! Invariant: the node stores nothing between the two steps. The browser keeps a random seed in a cookie, and the state, the nonce and PKCE's
//! verifier are hashes of that seed. So any node can finish a sign-on, but only for the browser that began it.

use std::sync::Arc;

use axum::http::StatusCode;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64_URL, Engine};
use futures::future::BoxFuture;
use mainstem_access::{Login, Principal};
use mainstem_security::sasl::{equal_secrets, fingerprint};
use mainstem_stdx::Secret;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::{Method, RequestBuilder, Url};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::provider::{Problem, shortened};
use super::verifier::user_in;
use super::{Provider, ProviderError, TokenError, TokenRules, Verifier};
use crate::ApiError;
use crate::limits::{DISCOVERY_LIFETIME, DISCOVERY_RETRY, SIGN_ON_CLOCK_SKEW};

/// The console's page to which the provider sends the browser back.
const CALLBACK_PATH: &str = "/login/callback";
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// The console's registration at a provider.
#[derive(Clone, Debug)]
pub struct SignOnSettings {
    /// How the node reaches the provider.
    pub provider: Provider,
    /// Exactly as in the provider's tokens.
    pub issuer: String,
    /// The audience of ID tokens.
    pub client_id: String,
    /// `None` for a public client.
    pub client_secret: Option<Secret>,
    /// Separated by spaces.
    pub scopes: String,
    /// The claim with the user's name.
    pub user_claim: String,
    /// Goes before every name.
    pub user_prefix: String,
    /// A claim, and a value that it must have or contain.
    pub required_claim: Option<(String, String)>,
}

/// Single sign-on at one provider.
#[derive(Debug)]
pub struct SignOn {
    settings: SignOnSettings,
    /// Marks the sessions. It changes with the settings that decide who a user is, and that ends them.
    pub(crate) stamp: [u8; 32],
    /// The last discovery, and until when it counts.
    discovered: Mutex<Option<(Discovered, Instant)>>,
}

/// The parameters with which the provider has sent the browser back.
#[derive(Debug)]
pub struct Callback {
    /// The node exchanges it for an ID token.
    pub code: Secret,
    /// Ties the callback to the browser.
    pub state: String,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum SignOnError {
    #[error("it took too long, or it began in another tab or browser")]
    State,
    #[error("the identity provider's code was used before, or has expired")]
    Code,
    #[error("the identity provider hasn't verified the address {user:?}")]
    Unverified { user: String },
    #[error("{user:?} lacks the claim that oidc.required.claim demands")]
    NotAdmitted { user: String },
    #[error(transparent)]
    Token(#[from] TokenError),
    #[error(transparent)]
    Provider(#[from] ProviderError),
}

type Discovered = Result<Arc<Endpoints>, ProviderError>;

#[derive(Debug)]
struct Endpoints {
    authorization: Url,
    token: Url,
    user_info: Option<Url>,
    /// False if the client's secret goes into the request's body.
    takes_basic: bool,
    verifier: Verifier,
}

#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct Tokens {
    id_token: String,
    access_token: Option<String>,
}

impl SignOn {
    /// Doesn't call the provider yet.
    pub fn new(settings: SignOnSettings) -> Self {
        let deciding = serde_json::json!([
            settings.issuer,
            settings.client_id,
            settings.user_claim,
            settings.user_prefix,
            settings.required_claim
        ]);
        Self {
            stamp: fingerprint(deciding.to_string().as_bytes()),
            settings,
            discovered: Mutex::default(),
        }
    }

    /// Calls the provider, so that the log shows a wrong issuer before anyone logs in.
    pub fn prepare(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            if let Err(error) = self.endpoints().await {
                tracing::warn!(%error, "single sign-on doesn't work yet; the next login tries again");
            }
        })
    }

    /// The provider's login page. `origin` is the console's, such as `https://kafka.example.com:8080`.
    pub(crate) async fn begin(&self, origin: &str, seed: &str) -> Result<Url, SignOnError> {
        let mut url = self.endpoints().await?.authorization.clone();
        url.query_pairs_mut()
            .append_pair("response_type", "code")
            .append_pair("client_id", &self.settings.client_id)
            .append_pair("redirect_uri", &format!("{origin}{CALLBACK_PATH}"))
            .append_pair("scope", &self.settings.scopes)
            .append_pair("state", &derive("state", seed))
            .append_pair("nonce", &derive("nonce", seed))
            .append_pair("code_challenge", &hash(&derive("verifier", seed)))
            .append_pair("code_challenge_method", "S256");
        Ok(url)
    }

    /// Exchanges the callback's code for the user's identity.
    pub(crate) async fn finish(
        &self,
        origin: &str,
        seed: Option<&str>,
        callback: &Callback,
    ) -> Result<Login, SignOnError> {
        let state = callback.state.as_bytes();
        let seed = seed.filter(|seed| equal_secrets(derive("state", seed).as_bytes(), state));
        let seed = seed.ok_or(SignOnError::State)?;
        let endpoints = self.endpoints().await?;
        let form = vec![
            ("grant_type", "authorization_code".to_owned()),
            ("code", callback.code.reveal().to_owned()),
            ("redirect_uri", format!("{origin}{CALLBACK_PATH}")),
            ("code_verifier", derive("verifier", seed)),
        ];
        let tokens = self.redeem(&endpoints, form).await?;
        let id = endpoints.verifier.claims(&tokens.id_token).await?;
        require("nonce", id["nonce"] == derive("nonce", seed))?;
        require("sub", id["sub"].is_string())?;
        let party = &id["azp"];
        require("azp", party.is_null() || *party == self.settings.client_id)?;
        // OpenID Connect Core, 3.1.3.7: with several audiences, only `azp` tells that the token was issued to this client.
        let mut audiences = id["aud"].as_array().into_iter().flatten();
        let is_only_ours = audiences.all(|audience| *audience == self.settings.client_id);
        require("azp", is_only_ours || !party.is_null())?;
        let info = self.user_info(&endpoints, &tokens, &id).await?;
        Ok(Login {
            principal: Principal::user(&self.admit(&id, &info)?),
            stamp: self.stamp,
        })
    }

    async fn redeem(
        &self,
        endpoints: &Endpoints,
        mut form: Vec<(&'static str, String)>,
    ) -> Result<Tokens, SignOnError> {
        let settings = &self.settings;
        let fill = |request: RequestBuilder| match &settings.client_secret {
            // RFC 6749, section 2.3.1, encodes both parts before Base64.
            Some(secret) if endpoints.takes_basic => {
                let id = utf8_percent_encode(&settings.client_id, RESERVED);
                let secret = utf8_percent_encode(secret.reveal(), RESERVED);
                request.basic_auth(id, Some(secret)).form(&form)
            }
            secret => {
                form.push(("client_id", settings.client_id.clone()));
                let secret = secret.as_ref().map(|it| it.reveal().to_owned());
                form.extend(secret.map(|it| ("client_secret", it)));
                request.form(&form)
            }
        };
        let target = (Method::POST, &endpoints.token);
        let tokens = settings.provider.call(target, "an ID token", fill).await;
        tokens.map_err(|error| match &error.problem {
            Problem::Refused { code } if code == "invalid_grant" => SignOnError::Code,
            _ => error.into(),
        })
    }

    /// Some providers leave the user's claims out of the ID token. Null if the token has all that are needed.
    async fn user_info(
        &self,
        endpoints: &Endpoints,
        tokens: &Tokens,
        id: &Value,
    ) -> Result<Value, SignOnError> {
        let settings = &self.settings;
        let required = settings.required_claim.as_ref();
        let lacks_one = id[&settings.user_claim].is_null()
            || required.is_some_and(|(name, _)| id[name].is_null());
        let (true, Some(url), Some(token)) =
            (lacks_one, &endpoints.user_info, &tokens.access_token)
        else {
            return Ok(Value::Null);
        };
        let fill = |request: RequestBuilder| request.bearer_auth(token);
        let call = settings.provider.call((Method::GET, url), "JSON", fill);
        let info: Value = call.await?;
        require("sub", info["sub"] == id["sub"])?;
        Ok(info)
    }

    /// The name of a user who may log in.
    fn admit(&self, id: &Value, info: &Value) -> Result<String, SignOnError> {
        let holder = |claim: &str| if id[claim].is_null() { info } else { id };
        let claim = self.settings.user_claim.as_str();
        let name = user_in(holder(claim), claim)?;
        let user = format!("{}{name}", self.settings.user_prefix);
        if claim == "email" {
            // Otherwise the address `admin` would be the super user.
            require(claim, name.contains('@'))?;
            // Some providers send the flag as text, and some don't send it.
            let is_denied = |flag: &Value| flag.as_bool() == Some(false) || *flag == "false";
            if is_denied(&id["email_verified"]) || is_denied(&info["email_verified"]) {
                return Err(SignOnError::Unverified { user });
            }
        }
        match &self.settings.required_claim {
            Some((name, value)) if !contains(&holder(name)[name], value) => {
                Err(SignOnError::NotAdmitted { user })
            }
            _ => Ok(user),
        }
    }

    async fn endpoints(&self) -> Discovered {
        let mut last = self.discovered.lock().await;
        if let Some((discovered, until)) = &*last
            && Instant::now() < *until
        {
            return discovered.clone();
        }
        let discovered = self.discover().await;
        let lifetime = match discovered.is_ok() {
            true => DISCOVERY_LIFETIME,
            false => DISCOVERY_RETRY,
        };
        *last = Some((discovered.clone(), Instant::now() + lifetime));
        discovered
    }

    async fn discover(&self) -> Discovered {
        let (provider, issuer) = (&self.settings.provider, &self.settings.issuer);
        let url = |text: &str| provider.url(text).map_err(|why| Problem::Url(why).at(text));
        let base = issuer.trim_end_matches('/');
        let place = url(&format!("{base}/.well-known/openid-configuration"))?;
        let call = provider.call((Method::GET, &place), "an OpenID configuration", |it| it);
        let found: Discovery = call.await?;
        if found.issuer != *issuer {
            let actual = shortened(&found.issuer);
            return Err(Problem::Issuer { actual }.at(place.as_str()));
        }
        let rules = TokenRules {
            issuer: Some(found.issuer),
            audiences: vec![self.settings.client_id.clone()],
            user_claim: self.settings.user_claim.clone(),
            clock_skew: SIGN_ON_CLOCK_SKEW,
            key_refresh: DISCOVERY_LIFETIME,
        };
        let methods = found.token_endpoint_auth_methods_supported;
        Ok(Arc::new(Endpoints {
            authorization: url(&found.authorization_endpoint)?,
            token: url(&found.token_endpoint)?,
            user_info: found.userinfo_endpoint.as_deref().map(url).transpose()?,
            takes_basic: methods.is_none_or(|all| all.iter().any(|it| it == "client_secret_basic")),
            verifier: Verifier::new(provider.clone(), url(&found.jwks_uri)?, rules),
        }))
    }
}

impl SignOnError {
    /// Who has failed to log in, for the audit log.
    pub(crate) fn claimed(&self) -> Principal {
        match self {
            Self::Unverified { user } | Self::NotAdmitted { user } => Principal::user(user),
            _ => Principal::anonymous(),
        }
    }
}

impl From<SignOnError> for ApiError {
    fn from(error: SignOnError) -> Self {
        let status = match error {
            SignOnError::Provider(_) | SignOnError::Token(TokenError::Unavailable(_)) => {
                StatusCode::BAD_GATEWAY
            }
            _ => StatusCode::UNAUTHORIZED,
        };
        Self::with_status(status, format!("Single sign-on failed: {error}."))
    }
}

fn require(claim: &str, is_right: bool) -> Result<(), TokenError> {
    let invalid = || TokenError::Claim(claim.to_owned());
    is_right.then_some(()).ok_or_else(invalid)
}

fn contains(claim: &Value, wanted: &str) -> bool {
    match claim {
        Value::Array(values) => values.iter().any(|value| contains(value, wanted)),
        Value::String(text) => text == wanted,
        Value::Bool(flag) => wanted.parse::<bool>() == Ok(*flag),
        _ => false,
    }
}

fn derive(purpose: &str, seed: &str) -> String {
    hash(&format!("{purpose}:{seed}"))
}

fn hash(text: &str) -> String {
    BASE64_URL.encode(fingerprint(text.as_bytes()))
}
