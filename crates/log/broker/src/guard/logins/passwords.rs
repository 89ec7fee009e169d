//! Checks passwords against SCRAM credentials, for PLAIN and for HTTP.
//!
//! Invariant: an unknown user costs the same work as a wrong password, and gets a challenge of the same form.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use mainstem_metadata::Users;
use mainstem_protocol::Uuid;
use mainstem_security::sasl::{
    ScramCredential, ScramHash, equal_secrets, fingerprint, random_token,
};
use mainstem_security::tls::ClusterKey;
use mainstem_stdx::{Secret, lock};

use super::Guesses;
use super::queues::{AddressQueues, Busy};
use crate::limits::{CORES_PER_PASSWORD_THREAD, PASSWORDS_CACHED_MAX, PASSWORDS_PER_ADDRESS_MAX};
use crate::runtime::offload::Offload;
use crate::runtime::threads::core_count;

/// The credential that accepts a password.
type Accepted = Option<Arc<ScramCredential>>;

/// Each user's last accepted password, as a keyed hash, and the credential that accepted it.
type Cache = BTreeMap<String, (Digest, Arc<ScramCredential>)>;
type Digest = [u8; 32];

#[derive(Debug)]
pub(crate) struct Passwords {
    /// Only for the Kafka port. HTTP counts its own failures.
    pub(crate) guesses: Guesses,
    decoy_key: Secret,
    cluster_key: Option<ClusterKey>,
    cache_key: Secret,
    cache: Mutex<Cache>,
    queues: AddressQueues,
    threads: Offload,
}

impl Passwords {
    /// The directory's id is the key of the decoys. It's random, it survives restarts as real salts do, and a client can read it only with the
    /// permission that also lists the users.
    pub(crate) fn new(directory_id: Uuid) -> Self {
        Self {
            guesses: Guesses::default(),
            decoy_key: Secret::new(directory_id.to_string()),
            cluster_key: None,
            cache_key: random_token(),
            cache: Mutex::default(),
            queues: AddressQueues::default(),
            threads: Offload::new(core_count().div_ceil(CORES_PER_PASSWORD_THREAD)),
        }
    }

    /// All nodes of a cluster must give the same decoy. A difference would reveal that the user doesn't exist.
    pub(crate) fn in_cluster(self, key: Option<&ClusterKey>) -> Self {
        let cluster_key = key.cloned();
        Self {
            cluster_key,
            ..self
        }
    }

    /// The user's credential, or a decoy.
    pub(crate) fn credential(
        &self,
        users: &Users,
        user: &str,
        hash: ScramHash,
    ) -> Arc<ScramCredential> {
        let like = users.first_credential(hash).map(Arc::as_ref);
        let shared = self
            .cluster_key
            .as_ref()
            .map(|it| it.authorities().swap_remove(0).key);
        let key = shared.as_ref().unwrap_or(&self.decoy_key);
        // Known users pay for a decoy too, so that both take equally long.
        let decoy = ScramCredential::decoy(hash, key.reveal().as_bytes(), user, like);
        let real = users.credential(user, hash).cloned();
        real.unwrap_or(Arc::new(decoy))
    }

    /// Like [`Self::check`], but first waits for the address's turn. A flood from one address then delays another by a single check.
    pub(crate) async fn check_from(
        &self,
        address: IpAddr,
        users: &Users,
        user: &str,
        password: &Secret,
    ) -> Result<Accepted, Busy> {
        if let Some(credential) = self.cached(users, user, password) {
            return Ok(Some(credential));
        }
        let place = self.queues.join(address, PASSWORDS_PER_ADDRESS_MAX)?;
        let _turn = place.turn().await;
        Ok(self.check(users, user, password).await)
    }

    /// Tries the user's credentials on a blocking thread. The caller limits how many checks wait.
    pub(crate) async fn check(&self, users: &Users, user: &str, password: &Secret) -> Accepted {
        if let Some(credential) = self.cached(users, user, password) {
            return Some(credential);
        }
        let candidates = ScramHash::ALL.map(|hash| self.credential(users, user, hash));
        let given = password.clone();
        let find = move || candidates.into_iter().find(|one| one.accepts(&given));
        let credential = self.threads.run(find).await.ok()??;
        let mut cache = self.cache();
        if cache.len() >= PASSWORDS_CACHED_MAX {
            cache.pop_first();
        }
        cache.insert(user.to_owned(), (self.digest(password), credential.clone()));
        Some(credential)
    }

    fn cached(&self, users: &Users, user: &str, password: &Secret) -> Accepted {
        let given = self.digest(password);
        let (digest, credential) = self.cache().get(user).cloned()?;
        let is_current = users.credential(user, credential.hash) == Some(&credential);
        (equal_secrets(&given, &digest) && is_current).then_some(credential)
    }

    fn digest(&self, password: &Secret) -> Digest {
        fingerprint(
            [self.cache_key.reveal(), password.reveal()]
                .concat()
                .as_bytes(),
        )
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        lock(&self.cache)
    }
}
