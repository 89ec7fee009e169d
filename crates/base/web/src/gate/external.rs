//! What a gate keeps for logins through an identity provider.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use mainstem_access::Login;
use mainstem_security::guesses::Failures;
use mainstem_security::network_of;
use mainstem_security::sasl::fingerprint;
use mainstem_stdx::lock;
use tokio::time::Instant;

use super::sessions::Digest;
use crate::limits::AUDITED_TOKENS_MAX;
use crate::oidc::{SignOn, Verifier};

#[derive(Default)]
pub(crate) struct External {
    pub(crate) sign_on: Option<Arc<SignOn>>,
    pub(crate) verifier: Option<Arc<Verifier>>,
    /// Each sign-on costs the provider a request, so failed ones are limited.
    failures: Mutex<Failures>,
    /// A token counts as one login from each address, not as one for each request.
    audited: Mutex<BTreeSet<(Digest, IpAddr)>>,
}

impl External {
    pub(crate) fn new(sign_on: Option<Arc<SignOn>>, verifier: Option<Arc<Verifier>>) -> Self {
        Self {
            sign_on,
            verifier,
            ..Self::default()
        }
    }

    /// True if the login came from single sign-on with the current settings.
    pub(crate) fn has_signed_on(&self, login: &Login) -> bool {
        (self.sign_on.as_ref()).is_some_and(|it| it.stamp == login.stamp)
    }

    /// False if the address has failed too often.
    pub(crate) fn count_attempt(&self, address: IpAddr) -> bool {
        let (key, now) = ((network_of(address), None), Instant::now());
        let mut failures = lock(&self.failures);
        if failures.blocked_until(key, now).is_some() {
            return false;
        }
        failures.count(key, now);
        true
    }

    pub(crate) fn note_success(&self, address: IpAddr) {
        lock(&self.failures).take_back((network_of(address), None), Instant::now());
    }

    pub(crate) fn is_first_use(&self, token: &str, address: IpAddr) -> bool {
        let key = (fingerprint(token.as_bytes()), address);
        let mut audited = lock(&self.audited);
        if audited.len() >= AUDITED_TOKENS_MAX && !audited.contains(&key) {
            audited.clear();
        }
        audited.insert(key)
    }
}
