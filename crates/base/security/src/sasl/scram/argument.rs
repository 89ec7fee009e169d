//! A user with a credential, and its text form in `kafka-storage format --add-scram`.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mainstem_stdx::Secret;

use super::{SaltedPassword, ScramCredential};
use crate::sasl::ScramHash;
use crate::sasl::limits::{ITERATIONS_MAX, ITERATIONS_MIN};

const KEYS: [&str; 5] = ["name", "password", "iterations", "salt", "saltedpassword"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScramUser {
    pub name: String,
    pub credential: ScramCredential,
}

/// No variant quotes the argument, because any part of it may belong to a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScramArgumentError {
    #[error("it doesn't have the form MECHANISM=[KEY=VALUE,…]")]
    Form,
    #[error("the mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512")]
    Mechanism,
    #[error("part {0} doesn't set one of {keys} (a password can't contain a comma)", keys = KEYS.join(", "))]
    Part(usize),
    #[error("name is missing")]
    Name,
    #[error("it needs password, or salt and saltedpassword")]
    Password,
    #[error("{0} isn't base64")]
    Base64(&'static str),
    #[error("iterations must be {ITERATIONS_MIN} to {ITERATIONS_MAX}")]
    Iterations,
}

impl ScramUser {
    /// A credential for each mechanism, so that the password works with every client.
    pub fn with_password(name: &str, password: &Secret) -> [Self; 2] {
        ScramHash::ALL.map(|hash| Self {
            name: name.to_owned(),
            credential: SaltedPassword::new(hash, password, ITERATIONS_MIN).credential(),
        })
    }

    /// Reads, for example, `SCRAM-SHA-512=[name=admin,password=secret]`.
    pub fn parse(argument: &str) -> Result<Self, ScramArgumentError> {
        use ScramArgumentError::{Base64, Form, Iterations, Mechanism, Name, Password};
        let (mechanism, list) = argument.trim().split_once("=[").ok_or(Form)?;
        let hash = ScramHash::from_name(mechanism).ok_or(Mechanism)?;
        let values = values(list.strip_suffix(']').ok_or(Form)?)?;
        let text = |key: &str| values.get(key).copied().filter(|value| !value.is_empty());
        let bytes = |key| {
            let decoded = text(key).map(|value| STANDARD.decode(value));
            decoded.transpose().map_err(|_| Base64(key))
        };
        let name = text("name").ok_or(Name)?.to_owned();
        let iterations = text("iterations")
            .map_or(Some(ITERATIONS_MIN), |count| count.parse().ok())
            .filter(|count| (ITERATIONS_MIN..=ITERATIONS_MAX).contains(count))
            .ok_or(Iterations)?;
        let password = text("password").map(Secret::new);
        let salted = match (password, bytes("salt")?, bytes("saltedpassword")?) {
            (Some(password), None, _) => SaltedPassword::new(hash, &password, iterations),
            (Some(password), Some(salt), _) => {
                SaltedPassword::with_salt(hash, &password, salt, iterations)
            }
            (None, Some(salt), Some(bytes)) => SaltedPassword {
                hash,
                salt,
                iterations,
                bytes,
            },
            (None, ..) => return Err(Password),
        };
        let credential = salted.credential();
        Ok(Self { name, credential })
    }
}

/// Splits `key=value,key="value"`. Quotes don't protect a comma, as in Apache Kafka.
fn values(list: &str) -> Result<BTreeMap<&str, &str>, ScramArgumentError> {
    let mut values = BTreeMap::new();
    for (number, part) in (1..).zip(list.split(',')) {
        let pair = part.split_once('=').filter(|(key, _)| KEYS.contains(key));
        let (key, value) = pair.ok_or(ScramArgumentError::Part(number))?;
        let unquoted = value
            .strip_prefix('"')
            .and_then(|rest| rest.strip_suffix('"'));
        values.insert(key, unquoted.unwrap_or(value));
    }
    Ok(values)
}
