//! The SASL settings of a listener, from Apache Kafka's properties.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use mainstem_security::sasl::{JaasError, JaasModule, Mechanism};
use mainstem_stdx::Secret;
use mainstem_web::oidc::Verifier;

use super::listeners::words;
use super::{BrokerProperties, Listener, PropertyError};
use crate::limits::LOGIN_FRAME_BYTES_MAX;

const MECHANISMS: &str = "sasl.enabled.mechanisms";
/// Apache Kafka's default is GSSAPI.
const DEFAULT_MECHANISMS: &str = "SCRAM-SHA-256,SCRAM-SHA-512";
const JAAS: &str = "sasl.jaas.config";
const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

#[derive(Debug)]
pub(crate) struct SaslSettings {
    pub(crate) offers: Vec<Offer>,
    /// The users in PLAIN's JAAS string, with their passwords.
    pub(crate) listed_users: BTreeMap<String, Secret>,
    /// Set if OAUTHBEARER is offered.
    pub(crate) verifier: Option<Arc<Verifier>>,
    /// The size of a frame before the login.
    pub(crate) frame_bytes_max: usize,
    pub(crate) failure_delay: Duration,
}

/// A mechanism that a listener offers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Offer {
    pub(crate) mechanism: Mechanism,
    /// `None` if sessions don't expire.
    pub(crate) session_max: Option<Duration>,
}

/// No variant quotes a JAAS string, because it contains passwords.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SaslError {
    #[error("{0} isn't supported; choose from SCRAM-SHA-256, SCRAM-SHA-512, PLAIN and OAUTHBEARER")]
    Mechanism(String),
    #[error("a SASL listener needs a mechanism, such as SCRAM-SHA-512")]
    NoMechanism,
    #[error("it has no effect without a listener and a mechanism; name it {0}")]
    NoPrefix(String),
    #[error(transparent)]
    Jaas(#[from] JaasError),
    #[error("the login module must be {PLAIN_MODULE}")]
    Module,
}

impl SaslSettings {
    /// Returns `None` for a listener without SASL.
    pub(crate) fn of(
        listener: &Listener,
        properties: &BrokerProperties,
    ) -> Result<Option<Self>, PropertyError> {
        let read = || {
            Self::read(&Source {
                properties,
                listener: &listener.name,
            })
        };
        listener.protocol.has_sasl().then(read).transpose()
    }

    fn read(source: &Source<'_>) -> Result<Self, PropertyError> {
        let mut settings = Self::offering(Vec::new());
        for mechanism in source.mechanisms()? {
            let jaas = source.jaas(mechanism)?;
            if mechanism == Mechanism::OAuthBearer {
                let verifier = source.properties.verifier(source.listener, jaas.as_ref())?;
                settings.verifier = Some(Arc::new(verifier));
            }
            if let Some(module) = jaas.filter(|_| mechanism == Mechanism::Plain) {
                let owned = |(user, password): (&str, &Secret)| (user.to_owned(), password.clone());
                settings.listed_users = module.users().map(owned).collect();
            }
            let session_max = millis(source.of_mechanism(mechanism, "connections.max.reauth.ms"));
            let session_max = session_max.filter(|time| !time.is_zero());
            settings.offers.push(Offer {
                mechanism,
                session_max,
            });
        }
        let bytes_max = source.text("sasl.server.max.receive.size");
        let bytes_max = bytes_max.and_then(|bytes| bytes.trim().parse().ok());
        settings.frame_bytes_max = LOGIN_FRAME_BYTES_MAX.min(bytes_max.unwrap_or(usize::MAX));
        let delay = millis(source.text("connection.failed.authentication.delay.ms"));
        settings.failure_delay = delay.unwrap_or_default();
        Ok(settings)
    }

    /// The settings of the node's own listener. No property changes them.
    pub(crate) fn of_own_listener() -> Self {
        Self::offering(vec![Offer {
            mechanism: Mechanism::Plain,
            session_max: None,
        }])
    }

    fn offering(offers: Vec<Offer>) -> Self {
        Self {
            offers,
            listed_users: BTreeMap::new(),
            verifier: None,
            frame_bytes_max: LOGIN_FRAME_BYTES_MAX,
            failure_delay: Duration::ZERO,
        }
    }
}

/// The properties, as one listener sees them.
struct Source<'a> {
    properties: &'a BrokerProperties,
    listener: &'a str,
}

impl Source<'_> {
    fn text(&self, name: &str) -> Option<&str> {
        let given = self.properties.of_listener(self.listener, name);
        given.or_else(|| self.properties.text(name))
    }

    /// For example `listener.name.client.plain.sasl.jaas.config`.
    fn full_name(&self, mechanism: Mechanism, name: &str) -> String {
        let prefix = mechanism.name().to_ascii_lowercase();
        BrokerProperties::listener_name(self.listener, &format!("{prefix}.{name}"))
    }

    fn of_mechanism(&self, mechanism: Mechanism, name: &str) -> Option<&str> {
        self.properties
            .of_mechanism(self.listener, mechanism.name(), name)
    }

    fn mechanisms(&self) -> Result<Vec<Mechanism>, PropertyError> {
        let prefixed = BrokerProperties::listener_name(self.listener, MECHANISMS);
        let mut names = [prefixed.as_str(), MECHANISMS].into_iter();
        let given = names.find_map(|name| Some((name, self.properties.given(name)?)));
        let (name, list) = given.unwrap_or((MECHANISMS, DEFAULT_MECHANISMS));
        let mut mechanisms = Vec::new();
        for word in words(list) {
            let unknown = || invalid(name, SaslError::Mechanism(word.to_owned()));
            mechanisms.push(Mechanism::from_name(word).ok_or_else(unknown)?);
        }
        match mechanisms.is_empty() {
            true => Err(invalid(name, SaslError::NoMechanism)),
            false => Ok(mechanisms),
        }
    }

    fn jaas(&self, mechanism: Mechanism) -> Result<Option<JaasModule>, PropertyError> {
        let name = self.full_name(mechanism, JAAS);
        let Some(text) = self.properties.given(&name) else {
            return match self.text(JAAS) {
                Some(_) => Err(invalid(JAAS, SaslError::NoPrefix(name))),
                None => Ok(None),
            };
        };
        let module = JaasModule::parse(text).map_err(|cause| invalid(&name, cause.into()))?;
        if mechanism == Mechanism::Plain && module.class != PLAIN_MODULE {
            return Err(invalid(&name, SaslError::Module));
        }
        Ok(Some(module))
    }
}

fn millis(text: Option<&str>) -> Option<Duration> {
    text?.trim().parse().ok().map(Duration::from_millis)
}

fn invalid(name: &str, cause: SaslError) -> PropertyError {
    let name = name.to_owned();
    PropertyError::Sasl { name, cause }
}
