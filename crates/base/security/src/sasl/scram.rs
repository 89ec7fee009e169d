//! SCRAM without channel binding. As in Apache Kafka, names and passwords are used as UTF-8, without SASLprep.
//!
//! ```text
//! client: n,,n=alice,r=NONCE
//! server: r=NONCE+MORE,s=SALT,i=4096
//! client: c=biws,r=NONCE+MORE,p=PROOF
//! server: v=SIGNATURE
//! ```

mod argument;
mod client;
mod keys;
mod server;

pub use argument::{ScramArgumentError, ScramUser};
pub(super) use client::{ScramClient, ServerSignature};
pub use keys::{SaltedPassword, ScramCredential};
pub use server::{ClientFirst, ScramServer};

use super::random::{base36, random_bytes};

fn nonce() -> String {
    base36(random_bytes())
}

fn escape_name(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

/// Returns `None` for an empty name, a NUL, or an `=` that starts neither `=2C` nor `=3D`.
fn unescape_name(text: &str) -> Option<String> {
    let mut parts = text.split('=');
    let mut name = parts.next()?.to_owned();
    for part in parts {
        let (code, rest) = part.split_at_checked(2)?;
        name.push(match code {
            "2C" => ',',
            "3D" => '=',
            _ => return None,
        });
        name.push_str(rest);
    }
    (!name.is_empty() && !name.contains('\0')).then_some(name)
}
