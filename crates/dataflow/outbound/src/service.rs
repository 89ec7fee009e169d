//! Sends requests to the service: login, retries and pauses.
//!
//! Invariant: the client follows no redirect, and uses a proxy only if the operator asks for that, because either gets around the [`Guard`].

use std::cell::Cell;
use std::time::Duration;

use aws_lc_rs::digest;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};
use bytes::Bytes;
use mainstem_plugin::{BadRecord, Config, Context, Error};
use mainstem_security::http::{Guard, GuardError, HttpPeer, client};
use mainstem_security::redact::Secrets;
use mainstem_stdx::{Backoff, HIDDEN};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use reqwest::dns::Resolve;
use reqwest::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue, RETRY_AFTER};
use reqwest::{Client, Method, Url};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::http::{self, HttpError, Response};
use crate::limits::{BACKOFF_MAX, EXCERPT_CHARS, TOKEN_MARGIN, URL_TOKEN_BYTES_MIN};
use crate::options::{self, TOKEN_URL};
use crate::verdict::{KnownError, ResponseRules, ResponseVerdict, retry_after};

/// What a part of a URL must escape.
pub const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

pub struct ServiceRequest<'a> {
    pub method: Method,
    pub url: &'a str,
    pub headers: Vec<(&'static str, String)>,
    pub body: Bytes,
}

/// A response, or the refusal of a service that blames a record.
pub type Delivered = Result<Response, BadRecord>;

/// The value of the header `Idempotency-Key` for a request that these parts identify.
pub fn idempotency_key(parts: &[&[u8]]) -> String {
    let mut hash = digest::Context::new(&digest::SHA256);
    parts.iter().for_each(|part| hash.update(part));
    BASE64_URL_SAFE_NO_PAD.encode(&hash.finish().as_ref()[..24])
}

/// Its login as a header has it, and the parts of its path and its query, both as sent and decoded. Any of them can be a webhook's token.
fn url_secrets(url: &Url) -> Secrets {
    let mut secrets = Secrets::default();
    // Some services take a token as the user, without a password.
    let login = format!("{}:{}", url.username(), url.password().unwrap_or_default());
    if login != ":" {
        let login = Vec::from_iter(percent_decode_str(&login));
        secrets.add(&BASE64_STANDARD.encode(login), HIDDEN);
    }
    let pairs = url.query().unwrap_or_default().split('&');
    let values = pairs.map(|pair| pair.split_once('=').map_or(pair, |(_, value)| value));
    let parts = url.path().split(['/', ':']).chain(values);
    let forms = parts.flat_map(|it| [it.into(), percent_decode_str(it).decode_utf8_lossy()]);
    for form in forms.chain(url.query_pairs().map(|(_, value)| value)) {
        if form.len() >= URL_TOKEN_BYTES_MIN {
            secrets.add(&form, HIDDEN);
        }
    }
    secrets
}

#[derive(Debug, thiserror::Error)]
enum ServiceError {
    #[error("{origin} responds with {status}: {excerpt:?}; {remedy}")]
    Status {
        origin: String,
        status: u16,
        excerpt: String,
        remedy: &'static str,
    },
    #[error("{TOKEN_URL} responds with {0} and no token; check the options oauth2.*")]
    NoToken(u16),
    #[error("can't resolve {host}: {cause}; check the URL")]
    Unresolved { host: String, cause: String },
}

#[derive(Default)]
struct Token {
    /// Empty before the first login with OAuth.
    text: String,
    /// `None` if the server hasn't said when it expires.
    renew_at: Option<Instant>,
}

pub struct HttpService {
    client: Client,
    origin: String,
    headers: HeaderMap,
    url_secrets: Secrets,
    rules: ResponseRules,
    config: Config,
    token: Mutex<Token>,
    /// `Retry-After` holds back all partitions.
    paused_until: Cell<Instant>,
    /// True if its user goes on after an error, and doesn't start again.
    pub(crate) outlives_errors: bool,
}

impl HttpService {
    /// Checks the addresses, and sends nothing.
    pub async fn new(
        context: &Context,
        server: &Url,
        rules: ResponseRules,
        content_type: &'static str,
    ) -> Result<Self, Error> {
        let (config, guard) = (&context.config, Guard::of_worker().map_err(Error::fatal)?);
        let mut urls = vec![server.clone()];
        if config.text("auth.type") == "OAUTH2" {
            urls.push(http::base_url(TOKEN_URL, config.text(TOKEN_URL))?);
        }
        let peer = HttpPeer::Service(guard.clone());
        for url in &urls {
            match check_host(&guard, url).await {
                // Often only the proxy can resolve public names.
                Err(Error::Retry(_)) if peer.uses_proxy(&urls) => {}
                checked => checked?,
            }
        }
        let millis = |option| Duration::from_millis(config.number(option));
        let client = client(
            peer,
            &urls,
            crate::tls::trust(context, options::STORES, &urls)?,
        )
        .user_agent(concat!("Mainstem/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(millis("http.connect.timeout.ms"))
        .timeout(millis("http.request.timeout.ms"));
        let mut headers = options::headers(config)?;
        headers
            .entry(CONTENT_TYPE)
            .or_insert(HeaderValue::from_static(content_type));
        Ok(Self {
            client: client.build().map_err(Error::fatal)?,
            origin: server.origin().ascii_serialization(),
            headers,
            rules,
            config: config.clone(),
            token: Mutex::default(),
            paused_until: Cell::new(Instant::now()),
            outlives_errors: false,
            url_secrets: url_secrets(server),
        })
    }

    /// Sends this header with each request, and hides it in errors.
    pub(crate) fn authorize(&mut self, mut value: HeaderValue) {
        value.set_sensitive(true);
        self.headers.insert(AUTHORIZATION, value);
    }

    pub async fn deliver(&self, request: &ServiceRequest<'_>) -> Result<Delivered, Error> {
        let mut backoff = Backoff::new(
            Duration::from_millis(self.config.number("retry.backoff.ms")),
            BACKOFF_MAX,
        );
        for _ in 0..self.config.number::<u32>("max.retries") {
            match self.attempt(request).await {
                // The status must say why nothing happens for so long.
                failure @ Err(Error::Retry(_))
                    if self.outlives_errors
                        && self.paused_until.get() > Instant::now() + BACKOFF_MAX =>
                {
                    return failure;
                }
                // The service may still be working on the request, so the caller must lower the load first.
                Err(error) if self.outlives_errors && is_timeout(&error) => return Err(error),
                Err(Error::Retry(_)) => {
                    tokio::time::sleep(backoff.next(uuid::Uuid::new_v4().as_u64_pair().1)).await;
                }
                outcome => return outcome,
            }
        }
        let outcome = self.attempt(request).await;
        if !self.outlives_errors {
            // The next start of the task has no record of the pause.
            self.pause().await;
        }
        outcome
    }

    async fn pause(&self) {
        while Instant::now() < self.paused_until.get() {
            tokio::time::sleep_until(self.paused_until.get()).await;
        }
    }

    async fn attempt(&self, request: &ServiceRequest<'_>) -> Result<Delivered, Error> {
        self.pause().await;
        let mut token = self.token_after("").await?;
        let mut response = self.send(request, token.as_deref()).await?;
        // Some services respond to an expired token with 403.
        if let (401 | 403, Some(stale)) = (response.status, &token) {
            token = self.token_after(stale).await?;
            response = self.send(request, token.as_deref()).await?;
        }
        let known = (self.rules.recognize)(response.status, &response.body);
        if let Some(KnownError::Status(status)) = known {
            response.status = status;
        }
        let failure = |remedy| ServiceError::Status {
            origin: self.origin.clone(),
            status: response.status,
            excerpt: self.excerpt(&response, token.as_deref()),
            remedy,
        };
        let (verdict, reason) = match known {
            Some(KnownError::Refused(reason)) => (ResponseVerdict::Refused, Some(reason)),
            Some(KnownError::Retry(remedy)) => (ResponseVerdict::Retry, Some(remedy)),
            Some(KnownError::Fatal(remedy)) => (ResponseVerdict::Fatal(remedy), None),
            _ => (self.rules.judge(&request.method, response.status), None),
        };
        match verdict {
            ResponseVerdict::Stored => Ok(Ok(response)),
            ResponseVerdict::Refused => Ok(Err(BadRecord::new(failure(
                reason.unwrap_or("it refuses the record"),
            )))),
            ResponseVerdict::Fatal(remedy) => Err(Error::fatal(failure(remedy))),
            ResponseVerdict::Retry => {
                let header = response
                    .headers
                    .get(RETRY_AFTER)
                    .and_then(|value| value.to_str().ok());
                if let Some(wait) =
                    header.and_then(|text| retry_after(text, jiff::Timestamp::now()))
                {
                    self.paused_until
                        .set(self.paused_until.get().max(Instant::now() + wait));
                }
                Err(Error::retry(failure(
                    reason.unwrap_or("retry.on.status.codes has this status"),
                )))
            }
        }
    }

    /// The start of the body. A service may quote the request, so this hides the logins, the words of the headers, and the parts of the URL.
    pub(crate) fn excerpt(&self, response: &Response, token: Option<&str>) -> String {
        if matches!(response.status, 401 | 403 | 407) {
            return HIDDEN.to_owned();
        }
        let given = self.headers.values().filter(|value| value.is_sensitive());
        let words = given.filter_map(|value| value.to_str().ok()?.split_whitespace().next_back());
        let login = [
            self.config.text("connection.user"),
            self.config.text("connection.password"),
        ];
        let basic = BASE64_STANDARD.encode(login.join(":"));
        let mut secrets = self.url_secrets.clone();
        let logins = (!login[1].is_empty()).then_some(&*basic);
        for secret in words.chain(logins).chain(token) {
            secrets.add(secret, HIDDEN);
        }
        secrets.hide(&String::from_utf8_lossy(&response.body), EXCERPT_CHARS)
    }

    async fn send(
        &self,
        request: &ServiceRequest<'_>,
        token: Option<&str>,
    ) -> Result<Response, Error> {
        let mut builder = self
            .client
            .request(request.method.clone(), request.url)
            .headers(self.headers.clone());
        for (name, value) in &request.headers {
            builder = builder.header(*name, value.as_bytes());
        }
        if let Some(token) = token {
            builder = builder.bearer_auth(token);
        } else if self.config.text("auth.type") == "BASIC" {
            builder = builder.basic_auth(
                self.config.text("connection.user"),
                self.config.get("connection.password"),
            );
        }
        let sent = http::send(builder.body(request.body.clone())).await;
        sent.map_err(|error| match error {
            // A retry would get the same response, and a service may bill it again.
            HttpError::TooLarge => Error::fatal(format!("{error}, or lower batch.max.size")),
            HttpError::NoResponse { .. } | HttpError::TimedOut { .. } => Error::retry(error),
        })
    }

    /// Replaces a stale token, unless another partition has done that. `None` without OAuth.
    async fn token_after(&self, stale: &str) -> Result<Option<String>, Error> {
        if self.config.text("auth.type") != "OAUTH2" {
            return Ok(None);
        }
        let mut token = self.token.lock().await;
        if token.text == stale || token.renew_at.is_some_and(|at| at <= Instant::now()) {
            *token = self.log_in().await?;
        }
        Ok(Some(token.text.clone()))
    }

    async fn log_in(&self) -> Result<Token, Error> {
        let (config, asked_at) = (&self.config, Instant::now());
        let plain = ["oauth2.client.id", "oauth2.client.secret"].map(|name| config.text(name));
        let is_basic = config.text("oauth2.client.auth.mode") != "url";
        // RFC 6749, section 2.3.1, encodes both for Basic. Some servers don't decode them.
        let encoded = plain.map(|text| utf8_percent_encode(text, RESERVED).to_string());
        let encoded = encoded.each_ref().map(String::as_str);
        let first = if is_basic { encoded } else { plain };
        let mut response = self.ask_for_token(first, is_basic).await?;
        if first != plain
            && !http::is_transient(response.status)
            && self.token_in(&response, asked_at).is_none()
        {
            response = self.ask_for_token(plain, is_basic).await?;
        }
        let failure = ServiceError::NoToken(response.status);
        match self.token_in(&response, asked_at) {
            Some(token) => Ok(token),
            None if http::is_transient(response.status) => Err(Error::retry(failure)),
            None => Err(Error::fatal(failure)),
        }
    }

    async fn ask_for_token(
        &self,
        [id, secret]: [&str; 2],
        is_basic: bool,
    ) -> Result<Response, Error> {
        let config = &self.config;
        let mut request = self.client.post(config.text(TOKEN_URL));
        let mut form = vec![("grant_type", "client_credentials")];
        form.extend(
            config
                .get("oauth2.client.scope")
                .map(|scope| ("scope", scope)),
        );
        match is_basic {
            true => request = request.basic_auth(id, Some(secret)),
            false => form.extend([("client_id", id), ("client_secret", secret)]),
        }
        http::send(request.form(&form)).await.map_err(Error::retry)
    }

    fn token_in(&self, response: &Response, asked_at: Instant) -> Option<Token> {
        let body: serde_json::Value = serde_json::from_slice(&response.body).ok()?;
        let text = body[self.config.text("oauth2.token.property")].as_str()?;
        // Some servers put the number in quotes.
        let seconds = &body["expires_in"];
        let seconds = seconds.as_f64().or_else(|| seconds.as_str()?.parse().ok());
        let life = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        let life = life.filter(|life| !life.is_zero());
        (!text.is_empty()).then(|| Token {
            text: text.to_owned(),
            renew_at: life.and_then(|life| asked_at.checked_add(life - TOKEN_MARGIN.min(life / 2))),
        })
    }
}

/// True if the service has got a request, and hasn't responded in time.
pub(crate) fn is_timeout(error: &Error) -> bool {
    let Error::Retry(cause) = error else {
        return false;
    };
    matches!(cause.downcast_ref(), Some(HttpError::TimedOut { .. }))
}

/// Fails before the first record. The guard checks a name again for each connection.
async fn check_host(guard: &Guard, url: &Url) -> Result<(), Error> {
    let Some(host) = url.domain() else {
        return guard.permit_literal(url).map_err(Error::fatal);
    };
    let name = host.parse::<reqwest::dns::Name>().map_err(Error::fatal)?;
    match guard.resolve(name).await {
        Ok(_) => Ok(()),
        Err(cause) if cause.is::<GuardError>() => Err(Error::Fatal(cause)),
        Err(cause) => Err(Error::retry(ServiceError::Unresolved {
            host: host.to_owned(),
            cause: cause.to_string(),
        })),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_secrets_of_a_url_have_the_forms_that_a_service_quotes() {
        for (url, quoted, shown) in [
            ("http://user:p%40ss@a/", "dXNlcjpwQHNz", "[hidden]"),
            ("http://token@a/", "dG9rZW46", "[hidden]"),
            ("http://a/?key=abcd%2Befgh", "abcd%2Befgh", "[hidden]"),
            ("http://a/?key=abcd%2Befgh", "abcd+efgh", "[hidden]"),
            ("http://a/?zq7", "no key zq7", "no key [hidden]"),
            (
                "http://a/v1/zq7",
                "Cannot POST /v1/zq7",
                "Cannot POST /v1/[hidden]",
            ),
            (
                "http://a/bot1:zq7/api",
                "rapid token zq7",
                "rapid token [hidden]",
            ),
            ("http://a/?v=1", "line 1", "line 1"),
        ] {
            let secrets = url_secrets(&Url::parse(url).unwrap());
            assert_eq!(secrets.hide(quoted, EXCERPT_CHARS), shown, "{url}");
        }
    }
}
