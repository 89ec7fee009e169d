//! The client's side of a login, for every mechanism.
//!
//! Send the token of [`ClientLogin::start`]. Pass each token of the server to [`ClientLogin::step`], and send what it returns, until it returns `None`.

use mainstem_stdx::Secret;

use super::limits::{CLIENT_ITERATIONS_MAX, ITERATIONS_MIN};
use super::scram::{ScramClient, ServerSignature};
use super::{BearerMessage, Mechanism, PlainMessage};

/// What a client logs in with.
#[derive(Clone, Debug)]
pub struct Credentials {
    pub mechanism: Mechanism,
    pub user: String,
    /// For OAUTHBEARER, the token. Its extensions follow as on the wire, each after the byte 1.
    pub password: Secret,
    /// Whom to act as (SASL's authzid). Only a node's own listener accepts somebody other than the user.
    pub act_as: Option<String>,
}

/// Why a client ends a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    #[error("the server's SCRAM message is malformed")]
    Malformed,
    #[error("the server's nonce doesn't extend the client's")]
    Nonce,
    #[error(
        "the server asks for {0} iterations, but only {ITERATIONS_MIN} to {CLIENT_ITERATIONS_MAX} are accepted"
    )]
    Iterations(u64),
    #[error("the server refused the user or the password")]
    Refused,
    #[error("the server can't prove that it has the user's credential, so it may be an impostor")]
    Signature,
    #[error("the server sent a message after the login had ended")]
    Ended,
}

#[derive(Debug)]
pub struct ClientLogin(Awaits);

/// The server's next message.
#[derive(Debug)]
enum Awaits {
    Acceptance,
    Verdict,
    Challenge(ScramClient),
    Signature(ServerSignature),
    Nothing,
}

impl ClientLogin {
    /// Returns the first token to send.
    pub fn start(credentials: &Credentials) -> (Self, Vec<u8>) {
        match credentials.mechanism {
            Mechanism::Plain => {
                let message = PlainMessage {
                    authzid: credentials.act_as.clone().unwrap_or_default(),
                    user: credentials.user.clone(),
                    password: credentials.password.clone(),
                };
                (Self(Awaits::Acceptance), message.to_bytes())
            }
            Mechanism::OAuthBearer => (
                Self(Awaits::Verdict),
                BearerMessage::write(&credentials.password),
            ),
            Mechanism::Scram(hash) => {
                let (client, first) = ScramClient::start(hash, credentials);
                (Self(Awaits::Challenge(client)), first.into_bytes())
            }
        }
    }

    /// Returns the next token to send, or `None` once the login is complete. SCRAM's first step computes for a few milliseconds.
    pub fn step(&mut self, token: &[u8]) -> Result<Option<Vec<u8>>, ClientError> {
        match std::mem::replace(&mut self.0, Awaits::Nothing) {
            Awaits::Acceptance => Ok(None),
            Awaits::Verdict if token.is_empty() => Ok(None),
            Awaits::Verdict => Ok(Some(BearerMessage::ACKNOWLEDGEMENT.to_vec())),
            Awaits::Challenge(client) => {
                let (signature, last) = client.prove(token)?;
                self.0 = Awaits::Signature(signature);
                Ok(Some(last.into_bytes()))
            }
            Awaits::Signature(signature) => signature.verify(token).map(|()| None),
            Awaits::Nothing => Err(ClientError::Ended),
        }
    }
}
