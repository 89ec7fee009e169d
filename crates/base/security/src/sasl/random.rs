//! Makes and compares secrets.

use aws_lc_rs::{constant_time, digest};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use mainstem_stdx::Secret;

/// Bytes from a generator that is fit for keys.
pub fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    // Not AWS-LC's generator: its first use gathers entropy for 50 ms, which would delay every start.
    getrandom::fill(&mut bytes).expect("the system provides random numbers");
    bytes
}

/// 130 random bits as lower-case letters and digits. It needs no quotes in a shell, a URL or a JAAS string.
pub fn random_password() -> Secret {
    Secret::new(base36(random_bytes()))
}

/// 256 random bits as 43 characters of URL-safe base64.
pub fn random_token() -> Secret {
    Secret::new(URL_SAFE_NO_PAD.encode(random_bytes::<32>()))
}

/// SHA-256. It's fit for storing a random token, but not a password that a person chose.
pub fn fingerprint(bytes: &[u8]) -> [u8; 32] {
    let mut hash = [0; 32];
    hash.copy_from_slice(digest::digest(&digest::SHA256, bytes).as_ref());
    hash
}

/// Compares two secrets. The time doesn't reveal where they differ, or whether their lengths do.
pub fn equal_secrets(one: &[u8], other: &[u8]) -> bool {
    constant_time::verify_slices_are_equal(&fingerprint(one), &fingerprint(other)).is_ok()
}

/// The lowest 130 bits of a big-endian number, in base 36. Salts and nonces of Apache Kafka's tools have this form.
pub(super) fn base36(mut number: [u8; 17]) -> String {
    number[0] &= 0b11;
    let mut digits = Vec::new();
    while digits.is_empty() || number != [0; 17] {
        let mut remainder = 0;
        for byte in &mut number {
            let value = remainder << 8 | u32::from(*byte);
            (*byte, remainder) = ((value / 36) as u8, value % 36);
        }
        digits.extend(char::from_digit(remainder, 36));
    }
    digits.into_iter().rev().collect()
}
