//! Reads the security properties of Kafka clients, with Java's names or librdkafka's.

use std::sync::{Arc, OnceLock};

use mainstem_security::sasl::{JaasError, JaasModule, Mechanism};
use mainstem_security::tls::{TlsConnector, TlsError, TlsSettings};
use mainstem_stdx::Secret;

use super::{Login, Security, TOKEN_URL, Tokens};

/// Why properties can't be used. No error contains a password.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The value of `security.protocol` is unknown.
    #[error("security.protocol = {0:?} isn't PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")]
    Protocol(String),
    /// For example GSSAPI.
    #[error(
        "sasl.mechanism = {0:?} isn't supported; use SCRAM-SHA-512, SCRAM-SHA-256, PLAIN or OAUTHBEARER"
    )]
    Mechanism(String),
    /// OAUTHBEARER lacks a property.
    #[error(
        "OAUTHBEARER needs {TOKEN_URL}: file:PATH, or a provider's URL together with sasl.oauthbearer.client.id and sasl.oauthbearer.client.secret"
    )]
    TokenSource,
    /// The secret would cross the network unencrypted.
    #[error(
        "{TOKEN_URL} must start with https:// or file:, unless the provider runs on this machine"
    )]
    TokenUrl,
    /// The protocol has SASL, but the user or the password is missing.
    #[error(
        "the login needs a username and a password: in sasl.jaas.config, or as sasl.username and sasl.password"
    )]
    Credentials,
    /// The JAAS string is malformed.
    #[error("sasl.jaas.config: {0}")]
    Jaas(#[from] JaasError),
    /// A store can't be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

pub(super) type Lookup<'a, 'b> = &'a dyn Fn(&str) -> Option<&'b str>;

impl Security {
    /// Reads `security.protocol`, and the `ssl.*` and `sasl.*` properties that it needs. This blocks while it loads the stores.
    ///
    /// Without `sasl.mechanism`, the client takes the strongest that the broker offers.
    pub fn from_properties(get: Lookup<'_, '_>) -> Result<Self, SettingsError> {
        let protocol = get("security.protocol").unwrap_or("PLAINTEXT");
        let (has_tls, has_login) = match protocol.to_uppercase().as_str() {
            "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            _ => return Err(SettingsError::Protocol(protocol.to_owned())),
        };
        let mut security = Self::default();
        if has_login {
            security.login = Some(Arc::new(login(get)?));
        }
        if has_tls {
            let settings = TlsSettings::read(get);
            security.tls = Some(TlsConnector::new(&settings)?);
            security.authorities = TlsConnector::authorities(&settings)?.into();
        }
        Ok(security)
    }
}

fn login(get: Lookup<'_, '_>) -> Result<Login, SettingsError> {
    let mechanism: OnceLock<_> = match get("sasl.mechanism").or(get("sasl.mechanisms")) {
        Some(name) => {
            let known = Mechanism::from_name(&name.to_uppercase());
            known
                .ok_or_else(|| SettingsError::Mechanism(name.to_owned()))?
                .into()
        }
        None => OnceLock::new(),
    };
    let jaas = get("sasl.jaas.config").map(JaasModule::parse).transpose()?;
    if mechanism.get() == Some(&Mechanism::OAuthBearer) {
        let tokens = Tokens::read(get, jaas.as_ref())?;
        return Ok(Login {
            mechanism,
            user: tokens.user.clone(),
            password: Secret::new(""),
            tokens: Some(tokens),
            is_own: false,
        });
    }
    let value = |option, property| match &jaas {
        Some(module) => module.option(option).cloned(),
        None => get(property).map(Secret::new),
    };
    let found = value("username", "sasl.username").zip(value("password", "sasl.password"));
    let (user, password) = found.ok_or(SettingsError::Credentials)?;
    Ok(Login {
        mechanism,
        user: user.reveal().to_owned(),
        password,
        tokens: None,
        is_own: false,
    })
}
