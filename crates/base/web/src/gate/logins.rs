//! Checks credentials: passwords, sessions, tokens, and the passes of the node's own products.
//!
//! Invariant: every use asks the authority whether the password is still the same. So a new password ends everything that the old one began.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use aws_lc_rs::{constant_time, hmac};
use axum::http::StatusCode;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64_URL, Engine};
use mainstem_access::{AuditAction, AuditEvent, Authority, Caller, Login, Principal, Surface};
use mainstem_security::sasl::{fingerprint, random_bytes};
use mainstem_stdx::{Secret, lock};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::Peer;
use super::attempts::{Attempt, Attempts, Verdict};
use super::external::External;
use super::sessions::{Digest, Kind, Session, Sessions};
use super::shared::Shared;
use crate::ApiError;
use crate::limits::{FAILURE_DELAY, PASSWORD_CHECKS_MAX, USER_BYTES_MAX};

/// Scanners for leaked secrets can look for this.
const TOKEN_PREFIX: &str = "mst_";

/// Why a caller isn't logged in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoginError {
    Missing,
    Malformed,
    Wrong,
    Ended,
    Certificate,
    Blocked,
    Full,
    NotStored,
}

impl From<LoginError> for ApiError {
    fn from(error: LoginError) -> Self {
        let unauthorized = |message| (StatusCode::UNAUTHORIZED, message);
        let (status, message) = match error {
            LoginError::Missing => {
                unauthorized("Log in: send a user and a password (Basic), or a token (Bearer).")
            }
            LoginError::Malformed => {
                unauthorized("The Authorization header is invalid. Use Basic or Bearer.")
            }
            LoginError::Wrong => unauthorized("The user or the password is wrong."),
            LoginError::Ended => {
                unauthorized("The session or token is unknown, or has ended. Log in again.")
            }
            LoginError::Certificate => unauthorized(
                "The client certificate is no longer valid, or no rule in ssl.principal.mapping.rules matches it.",
            ),
            LoginError::Blocked => (
                StatusCode::TOO_MANY_REQUESTS,
                "Too many logins from this address have failed. Try again in a minute.",
            ),
            LoginError::NotStored => (
                StatusCode::SERVICE_UNAVAILABLE,
                "The cluster has no majority of its voters, or too many sessions. Try again later.",
            ),
            LoginError::Full => (
                StatusCode::SERVICE_UNAVAILABLE,
                "The node has too many sessions. Try again later.",
            ),
        };
        Self::with_status(status, message)
    }
}

pub(crate) struct Logins {
    pub(crate) authority: Arc<dyn Authority>,
    pub(crate) external: External,
    /// Random, and never leaves the process.
    key: hmac::Key,
    attempts: Mutex<Attempts>,
    /// Those that only this process knows. Their times count from `started`.
    sessions: Mutex<Sessions>,
    started: Instant,
    shared: Option<Shared>,
    checks: Semaphore,
}

impl Logins {
    pub(super) fn new(authority: Arc<dyn Authority>, external: External) -> Self {
        Self {
            shared: authority.sessions().map(Shared::new),
            started: Instant::now(),
            authority,
            external,
            key: hmac::Key::new(hmac::HMAC_SHA256, &random_bytes::<32>()),
            attempts: Mutex::default(),
            sessions: Mutex::default(),
            checks: Semaphore::new(PASSWORD_CHECKS_MAX),
        }
    }

    /// Checks a password. A failure is delayed and audited. The flag is true if the password came from the cache.
    pub(crate) async fn check_password(
        &self,
        (user, password): (&str, &Secret),
        peer: Peer,
        surface: Surface,
    ) -> Result<(Login, bool), LoginError> {
        let user_fits = user.len() <= USER_BYTES_MAX;
        let attempt = Attempt {
            address: peer.address,
            user: self.digest("user", user),
            password: self.digest("password", password.reveal()),
        };
        let checked = match user_fits {
            true => self.try_password(&attempt, user, password).await,
            false => Err(LoginError::Wrong),
        };
        if checked.is_err() {
            let claimed = &user[..user.floor_char_boundary(USER_BYTES_MAX)];
            self.fail(Principal::user(claimed), "password", peer, surface)
                .await;
        }
        checked
    }

    async fn try_password(
        &self,
        attempt: &Attempt,
        user: &str,
        password: &Secret,
    ) -> Result<(Login, bool), LoginError> {
        if let Some(login) = self.recall(attempt)? {
            return Ok((login, true));
        }
        let _turn = self.checks.acquire().await;
        // The requests before this one may have filled the cache, or reached a limit.
        if let Some(login) = self.recall(attempt)? {
            return Ok((login, true));
        }
        lock(&self.attempts).begin(attempt, Instant::now());
        let login = self.authority.log_in(user, password).await;
        let login = login.ok_or(LoginError::Wrong)?;
        lock(&self.attempts).accept(attempt, login.clone(), Instant::now());
        Ok((login, false))
    }

    fn recall(&self, attempt: &Attempt) -> Result<Option<Login>, LoginError> {
        let verdict = lock(&self.attempts).judge(attempt, Instant::now());
        match verdict {
            Verdict::Blocked => Err(LoginError::Blocked),
            Verdict::Unknown => Ok(None),
            Verdict::Cached(login) if self.authority.is_current(&login) => Ok(Some(login)),
            Verdict::Cached(_) => {
                lock(&self.attempts).evict(attempt);
                Ok(None)
            }
        }
    }

    /// Audits a failed login, and delays its response.
    pub(crate) async fn fail(
        &self,
        claimed: Principal,
        mechanism: &'static str,
        peer: Peer,
        surface: Surface,
    ) {
        self.authority.audit(AuditEvent {
            caller: Caller::new(claimed, peer.address),
            surface,
            action: AuditAction::LoginFailed { mechanism },
        });
        tokio::time::sleep(FAILURE_DELAY).await;
    }

    /// Starts a session, and returns its secret.
    pub(crate) async fn open(
        &self,
        kind: Kind,
        login: Login,
        lifetime: Duration,
    ) -> Result<Secret, LoginError> {
        let prefix = if kind == Kind::Token {
            TOKEN_PREFIX
        } else {
            ""
        };
        let draw = || {
            let secret = format!("{prefix}{}", BASE64_URL.encode(random_bytes::<32>()));
            (fingerprint(secret.as_bytes()), secret)
        };
        if let Some(shared) = &self.shared {
            let (digest, secret) = draw();
            match (
                shared.open(digest, kind, login.clone(), lifetime).await,
                kind,
            ) {
                (true, _) => return Ok(Secret::new(secret)),
                (false, Kind::Token) => return Err(LoginError::NotStored),
                // The console is needed most when the cluster is broken.
                (false, Kind::Cookie) => {}
            }
        }
        // The shared session may exist in spite of the error. With the same secret, it would outlive a logout.
        let (digest, secret) = draw();
        let session = Session::new(kind, login, self.started.elapsed(), lifetime);
        match lock(&self.sessions).insert(digest, session) {
            true => Ok(Secret::new(secret)),
            false => Err(LoginError::Full),
        }
    }

    /// The session with a secret, unless it has ended.
    pub(crate) async fn visit(&self, kind: Kind, secret: &str) -> Option<(Digest, Login)> {
        let digest = fingerprint(secret.as_bytes());
        let own = lock(&self.sessions).visit(&digest, kind, self.started.elapsed());
        let login = match own {
            Some(login) => login,
            None => self.shared.as_ref()?.visit(&digest, kind).await?,
        };
        self.is_current(&login).then_some((digest, login))
    }

    /// False once the password of a session has changed, or the settings of its single sign-on.
    pub(crate) fn is_current(&self, login: &Login) -> bool {
        self.external.has_signed_on(login) || self.authority.is_current(login)
    }

    pub(crate) fn is_open(&self, digest: &Digest) -> bool {
        lock(&self.sessions).is_live(digest, self.started.elapsed())
            || (self.shared.as_ref()).is_some_and(|it| it.live(digest).is_some())
    }

    pub(crate) async fn close(&self, digest: &Digest) -> Result<(), LoginError> {
        lock(&self.sessions).remove(digest);
        match &self.shared {
            Some(shared) if !shared.close(digest).await => Err(LoginError::NotStored),
            _ => Ok(()),
        }
    }

    /// A user name and a password with which this process acts as a caller. They are valid on one port, and only from this machine.
    pub(crate) fn pass(&self, caller: &Caller, port: u16) -> (String, Secret) {
        let user = BASE64_URL.encode(caller.to_string());
        let password = self.sign(&user, port);
        (user, Secret::new(password))
    }

    /// The caller of a valid pass.
    pub(crate) fn check_pass(
        &self,
        (user, password): (&str, &Secret),
        peer: Peer,
    ) -> Option<Caller> {
        let expected = peer.is_local.then(|| self.sign(user, peer.server.port()))?;
        constant_time::verify_slices_are_equal(expected.as_bytes(), password.reveal().as_bytes())
            .ok()?;
        Caller::parse(str::from_utf8(&BASE64_URL.decode(user).ok()?).ok()?)
    }

    fn sign(&self, user: &str, port: u16) -> String {
        BASE64_URL.encode(self.digest("pass", &format!("{port}:{user}")))
    }

    fn digest(&self, purpose: &str, text: &str) -> Digest {
        let tag = hmac::sign(&self.key, format!("{purpose}:{text}").as_bytes());
        tag.as_ref().try_into().expect("SHA-256 has 32 bytes")
    }
}
