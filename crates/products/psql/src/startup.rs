//! The start of a connection: TLS, the protocol's version, and the login.
//!
//! Invariants:
//! - Nothing is read ahead before the handshake, so no plain byte can pass for an encrypted one.
//! - No password is requested if it would cross a network without TLS.

use mainstem_stdx::Secret;
use mainstem_web::{AcceptedConnection, HttpCaller, Stream};
use pgwire::messages::startup::{Authentication, NegotiateProtocolVersion};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::error::{PsqlError, Result};
use crate::limits::LOGIN_BYTES_MAX;
use crate::output::Output;
use crate::request::{Fields, Input, body_length};
use crate::settings::Settings;
use crate::slots::CancelKey;

const VERSION: i32 = 3 << 16;
const CANCEL: i32 = 80_877_102;
const TLS: i32 = 80_877_103;
const KERBEROS: i32 = 80_877_104;

/// Agrees on encryption. Returns the first message after that.
pub(crate) async fn open(
    mut stream: TcpStream,
    accepted_connection: &AcceptedConnection,
) -> Result<(Box<dyn Stream>, Vec<u8>)> {
    loop {
        let first = read(&mut stream).await?;
        match Fields(&first).int()? {
            TLS if accepted_connection.offers_tls() => {
                stream.write_all(b"S").await?;
                let mut stream = accepted_connection.encrypt(stream).await?;
                let first = read(&mut stream).await?;
                return Ok((stream, first));
            }
            TLS | KERBEROS => stream.write_all(b"N").await?,
            _ => return Ok((Box::new(stream), first)),
        }
    }
}

async fn read(stream: &mut (impl AsyncRead + Unpin)) -> Result<Vec<u8>> {
    let mut body = vec![0; body_length(stream.read_u32().await?, LOGIN_BYTES_MAX)?];
    stream.read_exact(&mut body).await?;
    Ok(body)
}

/// `None` unless the client has only come to cancel a statement.
pub(crate) fn cancel_key(first: &[u8]) -> Result<Option<CancelKey>> {
    let mut fields = Fields(first);
    Ok(match fields.int()? {
        CANCEL => Some((fields.int()?, fields.int()?)),
        _ => None,
    })
}

pub(crate) async fn log_in(
    first: &[u8],
    accepted_connection: &AcceptedConnection,
    input: &mut Input,
    output: &mut Output,
) -> Result<(HttpCaller, Settings)> {
    let mut fields = Fields(first);
    let version = fields.int()?;
    if version >> 16 != VERSION >> 16 {
        return Err(PsqlError::Unsupported("another protocol than version 3"));
    }
    let (mut user, mut database, mut given, mut unknown) = ("", "", Vec::new(), Vec::new());
    while let Some(name) = Some(fields.text()?).filter(|name| !name.is_empty()) {
        match (name, fields.text()?) {
            ("user", value) => user = value,
            ("database", value) => database = value,
            ("options", value) => given.extend(options(value)),
            _ if name.starts_with("_pq_.") => unknown.push(name.to_owned()),
            (name, value) => given.push((name.to_owned(), value.to_owned())),
        }
    }
    if version != VERSION || !unknown.is_empty() {
        output.send(&NegotiateProtocolVersion::new(VERSION, unknown))?;
    }
    if !accepted_connection.is_private() {
        return Err(PsqlError::NeedsTls);
    }
    let password = match accepted_connection.needs_password() {
        true => Some(password(input, output).await?),
        false => None,
    };
    let http_caller = accepted_connection
        .log_in(password.as_ref().map(|it| (user, it)))
        .await;
    let http_caller = http_caller.map_err(|error| PsqlError::Login {
        reason: error.message,
    })?;
    output.send(&Authentication::Ok)?;
    // If this node is out, a client with several hosts tries the next one.
    http_caller.confirm().await.map_err(PsqlError::Out)?;
    // A token or a certificate names its own user.
    let known = http_caller
        .rights()
        .and_then(|it| Some(it.caller()?.principal.to_string()));
    let user = known
        .as_deref()
        .map_or(user, |it| it.strip_prefix("User:").unwrap_or(it));
    let database = if database.is_empty() { user } else { database };
    Ok((http_caller, Settings::new((user, database), &given)?))
}

/// The settings in `-c a=1 --b=2`. A backslash keeps the space after it in the value.
fn options(text: &str) -> Vec<(String, String)> {
    let text = text.replace("\\ ", "\0");
    let words = text
        .split_whitespace()
        .map(|it| it.trim_start_matches("--").trim_start_matches("-c"));
    let pairs = words.filter_map(|word| word.split_once('='));
    pairs
        .map(|(name, value)| (name.to_owned(), value.replace('\0', " ")))
        .collect()
}

async fn password(input: &mut Input, output: &mut Output) -> Result<Secret> {
    output.send(&Authentication::CleartextPassword)?;
    output.flush().await?;
    match input.next(LOGIN_BYTES_MAX).await? {
        (b'p', body) => Ok(Secret::new(Fields(&body).text()?)),
        _ => Err(PsqlError::Protocol("expected a password")),
    }
}
