//! The users' SCRAM credentials (KIP-554). A user exists while it has one.

use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use mainstem_protocol::Str;
use mainstem_protocol::messages::{
    MetadataRecord, RemoveUserScramCredentialRecord, UserScramCredentialRecord,
};
use mainstem_security::sasl::{ScramCredential, ScramHash};

use super::ApplyError;

type ByName = OrdMap<Str, Arc<ScramCredential>>;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Users(OrdMap<ScramHash, ByName>);

impl Users {
    pub fn credential(&self, user: &str, hash: ScramHash) -> Option<&Arc<ScramCredential>> {
        self.0.get(&hash)?.get(user)
    }

    /// A user's credentials, one for each mechanism at most.
    pub fn credentials(&self, user: &str) -> impl Iterator<Item = &Arc<ScramCredential>> {
        self.0.values().filter_map(move |users| users.get(user))
    }

    /// The credential of the first user that has one for this mechanism.
    pub fn first_credential(&self, hash: ScramHash) -> Option<&Arc<ScramCredential>> {
        let first = self.0.get(&hash)?.get_min();
        first.map(|(_, credential)| credential)
    }

    /// A name appears once for each of its credentials.
    pub fn names(&self) -> impl Iterator<Item = &Str> {
        self.0.values().flat_map(OrdMap::keys)
    }

    pub(super) fn set(&mut self, record: &UserScramCredentialRecord) -> Result<(), ApplyError> {
        let credential = ScramCredential {
            hash: hash_of(record.mechanism)?,
            salt: record.salt.to_vec(),
            iterations: record.iterations.cast_unsigned(),
            stored_key: record.stored_key.to_vec(),
            server_key: record.server_key.to_vec(),
        };
        let users = self.0.entry(credential.hash).or_default();
        users.insert(record.name.detached(), Arc::new(credential));
        Ok(())
    }

    pub(super) fn remove(
        &mut self,
        record: &RemoveUserScramCredentialRecord,
    ) -> Result<(), ApplyError> {
        let hash = hash_of(record.mechanism)?;
        let users = self.0.entry(hash).or_default();
        users.remove(record.name.as_str());
        if users.is_empty() {
            self.0.remove(&hash);
        }
        Ok(())
    }

    pub(super) fn records(&self) -> impl Iterator<Item = MetadataRecord> {
        let all = self.0.values().flatten();
        all.map(|(name, credential)| credential_record(name, credential))
    }
}

/// The record that creates or replaces a credential.
pub fn credential_record(user: &str, credential: &ScramCredential) -> MetadataRecord {
    UserScramCredentialRecord {
        name: Str::from(user),
        mechanism: credential.hash.code(),
        salt: Bytes::copy_from_slice(&credential.salt),
        stored_key: Bytes::copy_from_slice(&credential.stored_key),
        server_key: Bytes::copy_from_slice(&credential.server_key),
        iterations: credential.iterations.cast_signed(),
    }
    .into()
}

fn hash_of(code: i8) -> Result<ScramHash, ApplyError> {
    ScramHash::from_code(code).ok_or(ApplyError::ScramMechanism { code })
}
