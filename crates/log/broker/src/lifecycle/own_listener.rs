//! Binds the listener for the node's own products. See `docs/adr/0019-the-own-listener.md`.
//!
//! Invariant: it isn't among the node's listeners, so it's never registered, reported, or told to other clients.

use std::net::TcpListener;
use std::sync::Arc;

use mainstem_security::tls::ClientAuth;

use super::StartError;
use crate::config::{Listener, NodeConfig, SaslSettings, SecurityProtocol};
use crate::listeners::OpenListener;
use crate::logins::{OwnLogin, Sasl};
use crate::net::bind;

pub(super) struct OwnListener {
    pub(super) listener: Arc<OpenListener>,
    pub(super) socket: TcpListener,
    pub(super) login: OwnLogin,
}

impl OwnListener {
    /// Returns `None` if the products can use the first listener, because it needs neither TLS nor a login.
    pub(super) fn bind(config: &NodeConfig) -> Result<Option<Self>, StartError> {
        let first = config.listeners()?.first().map(|first| first.protocol);
        if first == Some(SecurityProtocol::Plaintext) && !config.has_logins() {
            return Ok(None);
        }
        let own = Listener {
            // Listeners for clients have names in upper case.
            name: "own".to_owned(),
            protocol: SecurityProtocol::SaslPlaintext,
            host: "127.0.0.1".to_owned(),
            port: 0,
            advertised: None,
            client_auth: ClientAuth::None,
        };
        let error = |cause| StartError::Listen {
            address: own.to_string(),
            cause,
        };
        let socket = bind(&own, false, 0).map_err(error)?;
        let login = OwnLogin::new(socket.local_addr().map_err(error)?);
        let sasl = Sasl {
            settings: SaslSettings::of_own_listener(),
            own: Some(login.clone()),
        };
        let listener = OpenListener::new(own, login.address, &config.properties, Some(sasl));
        let listener = Arc::new(listener.expect("only TLS can fail"));
        Ok(Some(Self {
            listener,
            socket,
            login,
        }))
    }
}
