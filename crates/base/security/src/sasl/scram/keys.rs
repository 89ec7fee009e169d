//! SCRAM's arithmetic: from a password to the keys that a server stores, and from the keys to proofs.

use std::fmt;
use std::num::NonZeroU32;

use aws_lc_rs::{digest, hmac, pbkdf2};
use mainstem_stdx::Secret;

use crate::sasl::limits::ITERATIONS_MIN;
use crate::sasl::random::base36;
use crate::sasl::{ScramHash, equal_secrets, fingerprint, random_bytes};

/// What AlterUserScramCredentials carries. It's enough to log in, so it's as secret as the password.
#[derive(Clone)]
pub struct SaltedPassword {
    pub hash: ScramHash,
    pub salt: Vec<u8>,
    pub iterations: u32,
    pub bytes: Vec<u8>,
}

/// What a server stores. It's enough to check a login, but not to log in.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    pub hash: ScramHash,
    pub salt: Vec<u8>,
    pub iterations: u32,
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
}

impl SaltedPassword {
    /// Uses a new random salt. [`ITERATIONS_MIN`] is the usual number of iterations.
    pub fn new(hash: ScramHash, password: &Secret, iterations: u32) -> Self {
        let salt = base36(random_bytes()).into_bytes();
        Self::with_salt(hash, password, salt, iterations)
    }

    /// Computes for a few milliseconds.
    pub fn with_salt(hash: ScramHash, password: &Secret, salt: Vec<u8>, iterations: u32) -> Self {
        let algorithm = match hash {
            ScramHash::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            ScramHash::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        };
        let rounds = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
        let mut bytes = vec![0; hash.digest().output_len()];
        let password = password.reveal().as_bytes();
        pbkdf2::derive(algorithm, rounds, &salt, password, &mut bytes);
        Self {
            hash,
            salt,
            iterations,
            bytes,
        }
    }

    pub fn credential(&self) -> ScramCredential {
        ScramCredential {
            hash: self.hash,
            salt: self.salt.clone(),
            iterations: self.iterations,
            stored_key: self.hash.of(&self.client_key()),
            server_key: self.hash.hmac(&self.bytes, b"Server Key"),
        }
    }

    /// The client's proof for the messages of a login.
    pub(super) fn proof(&self, messages: &str) -> Vec<u8> {
        let key = self.client_key();
        let signature = self.hash.hmac(&self.hash.of(&key), messages.as_bytes());
        xor(&key, &signature)
    }

    fn client_key(&self) -> Vec<u8> {
        self.hash.hmac(&self.bytes, b"Client Key")
    }
}

impl ScramCredential {
    /// Stands in for a user that doesn't exist, so that a client can't tell. No password matches it.
    ///
    /// The salt depends only on `key` and `user`, so it's the same in every login. Tools make salts of different forms, so the form and the
    /// iterations follow a real credential, `like`.
    pub fn decoy(hash: ScramHash, key: &[u8], user: &str, like: Option<&Self>) -> Self {
        let seed = format!("{hash} {user}");
        let bytes = ScramHash::Sha512.hmac(key, seed.as_bytes());
        let is_base36 = |byte: &u8| byte.is_ascii_digit() || byte.is_ascii_lowercase();
        let salt = match like.filter(|real| !real.salt.iter().all(is_base36)) {
            Some(real) => bytes.into_iter().take(real.salt.len()).collect(),
            None => base36(std::array::from_fn(|at| bytes[at])).into_bytes(),
        };
        // Nobody can find a client key whose hash is all zeros.
        let unmatched = vec![0; hash.digest().output_len()];
        Self {
            hash,
            salt,
            iterations: like.map_or(ITERATIONS_MIN, |real| real.iterations),
            stored_key: unmatched.clone(),
            server_key: unmatched,
        }
    }

    /// Computes for a few milliseconds.
    pub fn accepts(&self, password: &Secret) -> bool {
        let salt = self.salt.clone();
        let salted = SaltedPassword::with_salt(self.hash, password, salt, self.iterations);
        equal_secrets(&salted.credential().stored_key, &self.stored_key)
    }

    /// Identifies this credential. It changes with the password and the salt.
    pub fn stamp(&self) -> [u8; 32] {
        fingerprint(&self.stored_key)
    }

    pub(super) fn accepts_proof(&self, messages: &str, proof: &[u8]) -> bool {
        let signature = self.hash.hmac(&self.stored_key, messages.as_bytes());
        let stored_key = self.hash.of(&xor(proof, &signature));
        proof.len() == signature.len() && equal_secrets(&stored_key, &self.stored_key)
    }

    /// The server's proof for the messages of a login.
    pub(super) fn signature(&self, messages: &str) -> Vec<u8> {
        self.hash.hmac(&self.server_key, messages.as_bytes())
    }
}

impl ScramHash {
    fn digest(self) -> &'static digest::Algorithm {
        match self {
            Self::Sha256 => &digest::SHA256,
            Self::Sha512 => &digest::SHA512,
        }
    }

    fn of(self, bytes: &[u8]) -> Vec<u8> {
        digest::digest(self.digest(), bytes).as_ref().to_vec()
    }

    fn hmac(self, key: &[u8], bytes: &[u8]) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        };
        let key = hmac::Key::new(algorithm, key);
        hmac::sign(&key, bytes).as_ref().to_vec()
    }
}

fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other).map(|(a, b)| a ^ b).collect()
}

impl fmt::Debug for SaltedPassword {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} [hidden]", self.hash)
    }
}

impl fmt::Debug for ScramCredential {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} [hidden]", self.hash)
    }
}
