//! The client's side of SCRAM. A login is complete only when the server has proved that it has the user's credential.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mainstem_stdx::Secret;

use super::{SaltedPassword, escape_name, nonce};
use crate::sasl::limits::{CLIENT_ITERATIONS_MAX, ITERATIONS_MIN};
use crate::sasl::{ClientError, Credentials, ScramHash, equal_secrets};

/// A client that has sent its first message.
#[derive(Debug)]
pub(in crate::sasl) struct ScramClient {
    hash: ScramHash,
    password: Secret,
    nonce: String,
    header: String,
    /// The first message without its header.
    first: String,
}

/// The last message that the server must send.
#[derive(Debug)]
pub(in crate::sasl) struct ServerSignature(Secret);

impl ScramClient {
    pub(in crate::sasl) fn start(hash: ScramHash, credentials: &Credentials) -> (Self, String) {
        let nonce = nonce();
        let header = match &credentials.act_as {
            Some(other) => format!("n,a={},", escape_name(other)),
            None => "n,,".to_owned(),
        };
        let first = format!("n={},r={nonce}", escape_name(&credentials.user));
        let message = format!("{header}{first}");
        let client = Self {
            hash,
            password: credentials.password.clone(),
            nonce,
            header,
            first,
        };
        (client, message)
    }

    /// Reads the server's first message, and returns the client's last.
    pub(in crate::sasl) fn prove(
        self,
        challenge: &[u8],
    ) -> Result<(ServerSignature, String), ClientError> {
        let challenge = str::from_utf8(challenge).map_err(|_| ClientError::Malformed)?;
        let (nonce, salt, asked) = parse_challenge(challenge).ok_or(ClientError::Malformed)?;
        if nonce.strip_prefix(&self.nonce).is_none_or(str::is_empty) {
            return Err(ClientError::Nonce);
        }
        let iterations = u32::try_from(asked)
            .ok()
            .filter(|count| (ITERATIONS_MIN..=CLIENT_ITERATIONS_MAX).contains(count))
            .ok_or(ClientError::Iterations(asked))?;
        let salted = SaltedPassword::with_salt(self.hash, &self.password, salt, iterations);
        let last = format!("c={},r={nonce}", STANDARD.encode(&self.header));
        let messages = format!("{},{challenge},{last}", self.first);
        let proof = STANDARD.encode(salted.proof(&messages));
        let signature = STANDARD.encode(salted.credential().signature(&messages));
        let expected = ServerSignature(Secret::new(signature));
        Ok((expected, format!("{last},p={proof}")))
    }
}

impl ServerSignature {
    pub(in crate::sasl) fn verify(&self, message: &[u8]) -> Result<(), ClientError> {
        let first = message.split(|byte| *byte == b',').next();
        match first.unwrap_or_default() {
            [b'v', b'=', given @ ..] if equal_secrets(given, self.0.reveal().as_bytes()) => Ok(()),
            [b'e', b'=', ..] => Err(ClientError::Refused),
            _ => Err(ClientError::Signature),
        }
    }
}

/// The nonce, the salt and the iterations.
fn parse_challenge(challenge: &str) -> Option<(&str, Vec<u8>, u64)> {
    let mut fields = challenge.split(',');
    let nonce = fields.next()?.strip_prefix("r=")?;
    let salt = STANDARD.decode(fields.next()?.strip_prefix("s=")?).ok()?;
    let iterations = fields.next()?.strip_prefix("i=")?.parse().ok()?;
    Some((nonce, salt, iterations))
}
