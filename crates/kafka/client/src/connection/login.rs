//! Opens a connection and logs in with SASL (KIP-152).

use std::sync::Arc;
use std::time::Duration;

use mainstem_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
};
use mainstem_protocol::{ErrorCode, Str};
use mainstem_security::sasl::{self, ClientLogin, Credentials};
use tokio::time::Instant;

use super::Connection;
use crate::limits::{LOGIN_FRAME_BYTES, LOGIN_STEPS_MAX, SESSION_USED};
use crate::{ClientError, ClusterOptions, SecurityError};

/// The bytes of a SaslAuthenticate besides its client id and the three parts of a PLAIN token.
const FRAMING_BYTES: usize = 16;

/// Tries a second mechanism if the user chose none, and the broker doesn't offer the first.
pub(super) async fn open(
    address: Arc<str>,
    options: &ClusterOptions,
) -> Result<Connection, ClientError> {
    match attempt(address.clone(), options).await {
        Err(ClientError::Security {
            cause: SecurityError::Mechanism { offered, .. },
            ..
        }) if options.security.choose_mechanism(&offered) => attempt(address, options).await,
        done => done,
    }
}

async fn attempt(address: Arc<str>, options: &ClusterOptions) -> Result<Connection, ClientError> {
    let credentials = options.security.credentials(options.on_behalf_of.as_ref());
    let credentials = credentials.map_err(|cause| cause.at(&address))?;
    let mut connection = Connection::open_without_login(address, options).await?;
    if let Some(mut credentials) = credentials {
        handshake(&connection, credentials.mechanism.name()).await?;
        let token = options.security.token(options.timeout).await;
        if let Some(token) = token.map_err(|cause| cause.at(&connection.address))? {
            credentials.password = token;
        }
        let delegation = take_long_delegation(&mut credentials, options);
        let login = authenticate(&connection, &credentials).await;
        if login.as_ref().is_err_and(ClientError::is_failed_login) {
            options.security.forget_token().await;
        }
        connection.retires_at = login?;
        if let Some(delegation) = delegation {
            send_token(&connection, &credentials, delegation.into_bytes()).await?;
        }
    }
    Ok(connection)
}

/// Leaves only the caller in a login that would be too large, and returns the caller with the grants. Small grants stay there, which saves a round trip.
fn take_long_delegation(credentials: &mut Credentials, options: &ClusterOptions) -> Option<String> {
    let caller = &options.on_behalf_of.as_ref()?.caller;
    let Credentials {
        user,
        password,
        act_as,
        ..
    } = credentials;
    let token = act_as.as_ref()?.len() + user.len() + password.reveal().len();
    match FRAMING_BYTES + options.client_id.len() + token <= LOGIN_FRAME_BYTES {
        true => None,
        false => act_as.replace(caller.to_string()),
    }
}

/// The mechanisms of a listener. `None` if it has no login. The broker closes the connection afterwards.
pub(super) async fn offered(connection: &Connection) -> Option<Vec<String>> {
    match handshake(connection, "NONE").await {
        Err(ClientError::Security {
            cause: SecurityError::Mechanism { offered, .. },
            ..
        }) => Some(offered),
        _ => None,
    }
}

async fn handshake(connection: &Connection, wanted: &'static str) -> Result<(), ClientError> {
    let mechanism = Str::from_static(wanted);
    let response = connection.ask(|_| SaslHandshakeRequest { mechanism }).await;
    let response = match response {
        Err(ClientError::Unsupported { address, .. }) => Err(SecurityError::NoLogin.at(&address)),
        other => other,
    }?;
    let address = &*connection.address;
    match ErrorCode::from_code(response.error_code) {
        ErrorCode::None => Ok(()),
        ErrorCode::IllegalSaslState => Err(SecurityError::NoLogin.at(address)),
        ErrorCode::UnsupportedSaslMechanism => {
            let offered = response.mechanisms.into_iter().map(String::from).collect();
            Err(SecurityError::Mechanism { wanted, offered }.at(address))
        }
        code => Err(ClientError::refused(address, code, None)),
    }
}

/// Returns when the connection has to retire.
async fn authenticate(
    connection: &Connection,
    credentials: &Credentials,
) -> Result<Option<Instant>, ClientError> {
    let address = &*connection.address;
    let (mut login, mut token) = ClientLogin::start(credentials);
    for _ in 0..LOGIN_STEPS_MAX {
        // The session starts later than this, so it doesn't end earlier than we expect.
        let sent_at = Instant::now();
        let response = send_token(connection, credentials, token).await?;
        token = match login.step(&response.auth_bytes) {
            Ok(Some(next)) => next,
            Ok(None) => return Ok(retirement(sent_at, response.session_lifetime_ms)),
            Err(sasl::ClientError::Refused) => return Err(refused(address, credentials, None)),
            Err(cause) => return Err(SecurityError::Sasl(cause).at(address)),
        };
    }
    Err(SecurityError::Sasl(sasl::ClientError::Ended).at(address))
}

async fn send_token(
    connection: &Connection,
    credentials: &Credentials,
    token: Vec<u8>,
) -> Result<SaslAuthenticateResponse, ClientError> {
    let (address, auth_bytes) = (&*connection.address, token.into());
    let response = connection
        .ask(|_| SaslAuthenticateRequest { auth_bytes })
        .await?;
    match ErrorCode::from_code(response.error_code) {
        ErrorCode::None => Ok(response),
        ErrorCode::SaslAuthenticationFailed => {
            Err(refused(address, credentials, response.error_message))
        }
        code => Err(ClientError::refused(
            address,
            code,
            response.error_message.as_deref(),
        )),
    }
}

fn refused(address: &str, credentials: &Credentials, message: Option<Str>) -> ClientError {
    let (user, message) = (credentials.user.clone(), message.map(String::from));
    let message = message.unwrap_or_else(|| "the user or the password is wrong".to_owned());
    SecurityError::Login { user, message }.at(address)
}

/// A lifetime of 0 has no limit.
fn retirement(began: Instant, lifetime_ms: i64) -> Option<Instant> {
    let lifetime_ms = u64::try_from(lifetime_ms).ok().filter(|ms| *ms > 0)?;
    began.checked_add(Duration::from_millis(lifetime_ms).mul_f64(SESSION_USED))
}
