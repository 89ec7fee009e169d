//! The user of the benchmark: its credential, its login, and the ACLs among which the node must find its own.

use std::num::NonZeroU32;
use std::sync::LazyLock;

use anyhow::{Context, Result, ensure};
use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use super::super::lean::Connection;
use super::super::wire::{Cursor, frame, string};

pub(super) const MECHANISM: &str = "SCRAM-SHA-512";
pub(super) const ACLS: usize = 10_000;

/// API keys with their versions.
const SASL_HANDSHAKE: (i16, i16) = (17, 1);
const CREATE_ACLS: (i16, i16) = (30, 1);
const SASL_AUTHENTICATE: (i16, i16) = (36, 1);
const ALTER_USER_SCRAM_CREDENTIALS: (i16, i16) = (51, 0);

const USER: &str = "bench";
const SALT: &[u8] = b"sixteen bytes...";
const ITERATIONS: NonZeroU32 = NonZeroU32::new(4_096).expect("it isn't zero");

/// Computed once, so that the client isn't the bottleneck of logins.
static SALTED_PASSWORD: LazyLock<[u8; 64]> = LazyLock::new(|| {
    let mut salted = [0; 64];
    pbkdf2::derive(
        pbkdf2::PBKDF2_HMAC_SHA512,
        ITERATIONS,
        SALT,
        b"password",
        &mut salted,
    );
    salted
});

/// One ACL gives the user the benchmark's topics. The others are for other users: a tenth on the same topics, the rest on exact names and on prefixes.
pub(super) fn add_acls(admin: &mut Connection) -> Result<()> {
    let (topic, literal, prefixed, all, allow) = (2, 3, 4, 2, 3);
    let acls = (0..ACLS).map(|at| match at % 10 {
        _ if at == 0 => ("bench-".to_owned(), prefixed, format!("User:{USER}")),
        0 => ("bench-".to_owned(), prefixed, format!("User:other-{at}")),
        1..=3 => (format!("team-{at}."), prefixed, format!("User:other-{at}")),
        _ => (format!("topic-{at}"), literal, format!("User:other-{at}")),
    });
    for acls in acls.collect::<Vec<_>>().chunks(1_000) {
        let request = frame(CREATE_ACLS, |frame| {
            frame.extend((acls.len() as i32).to_be_bytes());
            for (name, pattern, principal) in acls {
                frame.push(topic);
                string(frame, name);
                frame.push(*pattern);
                string(frame, principal);
                string(frame, "*");
                frame.extend([all, allow]);
            }
        });
        let response = admin.ask(&request)?;
        let mut cursor = Cursor(&response);
        cursor.skip(4 + 4)?;
        for _ in 0..cursor.int()? {
            let (code, message_bytes) = (cursor.short()?, cursor.short()?);
            ensure!(code == 0, "CreateAcls failed with error {code}");
            cursor.skip(usize::try_from(message_bytes).unwrap_or(0))?;
        }
    }
    Ok(())
}

pub(super) fn add_user(admin: &mut Connection) -> Result<()> {
    let compact = |frame: &mut Vec<u8>, bytes: &[u8]| {
        frame.push(bytes.len() as u8 + 1);
        frame.extend(bytes);
    };
    let request = frame(ALTER_USER_SCRAM_CREDENTIALS, |frame| {
        frame.extend([0, 1, 2]); // no tags in the header, no deletion, one upsertion
        compact(frame, USER.as_bytes());
        frame.push(2); // SCRAM-SHA-512
        frame.extend(ITERATIONS.get().to_be_bytes());
        compact(frame, SALT);
        compact(frame, &*SALTED_PASSWORD);
        frame.extend([0, 0]);
    });
    let response = admin.ask(&request)?;
    let mut cursor = Cursor(&response);
    cursor.skip(4 + 1 + 4 + 1 + 1 + USER.len())?;
    let code = cursor.short()?;
    ensure!(
        code == 0,
        "AlterUserScramCredentials failed with error {code}"
    );
    Ok(())
}

/// The client's side of SCRAM (RFC 5802). It doesn't check the server's signature.
pub(super) fn log_in(connection: &mut Connection) -> Result<()> {
    connection.ask(&frame(SASL_HANDSHAKE, |frame| string(frame, MECHANISM)))?;
    let first = format!("n={USER},r=nonce");
    let challenge = authenticate(connection, &format!("n,,{first}"))?;
    let (nonce, _) = challenge
        .split_once(',')
        .context("a challenge begins with its nonce")?;
    let last = format!("c=biws,{nonce}");
    let sign = |key: &[u8], text: &str| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA512, key), text.as_bytes())
    };
    let client_key = sign(&*SALTED_PASSWORD, "Client Key");
    let stored_key = digest::digest(&digest::SHA512, client_key.as_ref());
    let signature = sign(stored_key.as_ref(), &format!("{first},{challenge},{last}"));
    let pairs = client_key.as_ref().iter().zip(signature.as_ref());
    let proof: Vec<u8> = pairs.map(|(key, signature)| key ^ signature).collect();
    authenticate(
        connection,
        &format!("{last},p={}", BASE64_STANDARD.encode(proof)),
    )?;
    Ok(())
}

fn authenticate(connection: &mut Connection, token: &str) -> Result<String> {
    let response = connection.ask(&frame(SASL_AUTHENTICATE, |frame| {
        frame.extend((token.len() as i32).to_be_bytes());
        frame.extend(token.as_bytes());
    }))?;
    let mut cursor = Cursor(&response);
    cursor.skip(4)?;
    let (code, message_bytes) = (cursor.short()?, cursor.short()?);
    ensure!(code == 0, "the login failed with error {code}");
    cursor.skip(usize::try_from(message_bytes).unwrap_or(0))?;
    let length = usize::try_from(cursor.int()?)?;
    let token = cursor
        .0
        .get(..length)
        .context("the response is too short")?;
    Ok(String::from_utf8(token.to_vec())?)
}
