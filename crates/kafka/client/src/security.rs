//! How a client encrypts its connections and logs in.
//!
//! Invariant: options that name a caller never connect with the client's own permissions.

mod bearer;
mod error;
mod properties;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use mainstem_access::Delegation;
use mainstem_security::sasl::{Credentials, Mechanism, ScramHash};
use mainstem_security::tls::TlsConnector;
use mainstem_stdx::Secret;

use bearer::Tokens;
pub use bearer::{TOKEN_URL, token_file};
pub use error::SecurityError;
pub use properties::SettingsError;

/// Encryption and login. The default has neither.
#[derive(Clone, Debug, Default)]
pub struct Security {
    tls: Option<TlsConnector>,
    /// The certificates of the truststore, as DER.
    authorities: Arc<[Vec<u8>]>,
    login: Option<Arc<Login>>,
}

#[derive(Debug)]
pub(crate) struct Login {
    /// Empty until the user chooses one, or a broker rejects the default.
    mechanism: OnceLock<Mechanism>,
    user: String,
    password: Secret,
    /// For OAUTHBEARER, which has no password.
    tokens: Option<Tokens>,
    /// True for a node's own listener, which lets a connection act as any caller.
    is_own: bool,
}

impl Login {
    pub(crate) fn mechanism(&self) -> Mechanism {
        let chosen = self.mechanism.get().copied();
        chosen.unwrap_or(Mechanism::Scram(ScramHash::Sha512))
    }
}

impl Security {
    pub(crate) fn own_login(user: &str, password: Secret, tls: Option<TlsConnector>) -> Self {
        let login = Login {
            mechanism: Mechanism::Plain.into(),
            user: user.to_owned(),
            password,
            tokens: None,
            is_own: true,
        };
        Self {
            tls,
            login: Some(Arc::new(login)),
            ..Self::default()
        }
    }

    /// True without encryption and login.
    pub fn is_plaintext(&self) -> bool {
        self.tls.is_none() && self.login.is_none()
    }

    /// The certificates of the truststore as DER, for HTTPS. Empty if the client trusts the system's authorities.
    pub fn authorities(&self) -> &[Vec<u8>] {
        &self.authorities
    }

    /// The login, for HTTPS. That of a node's own listener is never returned.
    pub fn user_and_password(&self) -> Option<(&str, &Secret)> {
        let login = self
            .login()
            .filter(|login| !login.is_own && login.tokens.is_none())?;
        Some((&login.user, &login.password))
    }

    /// How connections are encrypted. HTTPS clients take their certificate from it.
    pub fn tls(&self) -> Option<&TlsConnector> {
        self.tls.as_ref()
    }

    pub(crate) fn login(&self) -> Option<&Login> {
        self.login.as_deref()
    }

    /// What a new connection logs in with.
    pub(crate) fn credentials(
        &self,
        on_behalf_of: Option<&Delegation>,
    ) -> Result<Option<Credentials>, SecurityError> {
        if on_behalf_of.is_some() && !self.login().is_some_and(|login| login.is_own) {
            return Err(SecurityError::NotOwnLogin);
        }
        Ok(self.login().map(|login| Credentials {
            mechanism: login.mechanism(),
            user: login.user.clone(),
            password: login.password.clone(),
            act_as: on_behalf_of.map(Delegation::to_string),
        }))
    }

    /// The token that replaces the password of a new connection. `None` for other mechanisms.
    pub(crate) async fn token(&self, timeout: Duration) -> Result<Option<Secret>, SecurityError> {
        let Some(tokens) = self.login().and_then(|it| it.tokens.as_ref()) else {
            return Ok(None);
        };
        let token = tokens.next(&self.authorities, timeout).await;
        token
            .map(Some)
            .map_err(|cause| SecurityError::Token { cause })
    }

    pub(crate) async fn forget_token(&self) {
        if let Some(tokens) = self.login().and_then(|it| it.tokens.as_ref()) {
            tokens.forget().await;
        }
    }

    /// Takes one of the broker's mechanisms, unless one is chosen already. Returns true if the chosen one is offered.
    ///
    /// PLAIN sends the password itself. Without TLS, anybody on the network could ask for it.
    pub(crate) fn choose_mechanism(&self, offered: &[String]) -> bool {
        let is_offered =
            |mechanism: &Mechanism| offered.iter().any(|name| name == mechanism.name());
        let plain = self.tls().map(|_| Mechanism::Plain);
        let mut fallbacks = [Some(Mechanism::Scram(ScramHash::Sha256)), plain]
            .into_iter()
            .flatten();
        let found = self.login().zip(fallbacks.find(is_offered));
        found.is_some_and(|(login, fallback)| is_offered(login.mechanism.get_or_init(|| fallback)))
    }
}

#[cfg(test)]
mod tests;
