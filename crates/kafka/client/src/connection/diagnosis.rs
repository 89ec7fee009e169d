//! Finds out why the first connection to a cluster was closed.
//!
//! A broker closes the connection of a client that speaks the wrong protocol, without a response. So does one that restarts. Trying the other
//! protocols tells the two apart. Invariant: these attempts send no credentials, and their connections serve no requests.

use super::{Connection, login, transport};
use crate::limits::PROBE_TIMEOUT;
use crate::{ClientError, ClusterOptions, Security, SecurityError};

/// Replaces a lost connection by its cause, if that can be found.
pub(crate) async fn diagnose(error: ClientError, options: &ClusterOptions) -> ClientError {
    let ClientError::Lost { address, .. } = &error else {
        return error;
    };
    let options = ClusterOptions {
        timeout: options.timeout.min(PROBE_TIMEOUT),
        ..options.clone()
    };
    match mismatch(address, options).await {
        Some(cause) => cause.at(address),
        None => error,
    }
}

async fn mismatch(address: &str, mut options: ClusterOptions) -> Option<SecurityError> {
    match Connection::open_without_login(address.into(), &options).await {
        Ok(_) if options.security.login().is_some() => None,
        Ok(connection) => {
            let offered = login::offered(&connection).await?;
            Some(SecurityError::NeedsLogin { offered })
        }
        // The first attempt may have seen only the closed socket, not the alert.
        Err(ClientError::Security { cause, .. }) => Some(cause),
        Err(_) if options.security.tls().is_none() => {
            let speaks_tls = transport::speaks_tls(address, options.timeout).await;
            speaks_tls.then_some(SecurityError::NeedsTls)
        }
        Err(_) => {
            options.security = Security::default();
            let plain = Connection::open_without_login(address.into(), &options).await;
            plain.is_ok().then_some(SecurityError::NoTls)
        }
    }
}
