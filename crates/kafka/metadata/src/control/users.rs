//! Decides AlterUserScramCredentials (KIP-554). Each user succeeds or fails by itself.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use mainstem_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use mainstem_protocol::messages::{
    AlterUserScramCredentialsRequest, MetadataRecord, RemoveUserScramCredentialRecord,
};
use mainstem_protocol::{ErrorCode, Str};
use mainstem_security::sasl::limits::{ITERATIONS_MAX, ITERATIONS_MIN};
use mainstem_security::sasl::{SaltedPassword, ScramHash};

use super::Decision;
use crate::limits::{RECORDS_PER_REQUEST_MAX, SALT_BYTES_MAX, USER_NAME_BYTES_MAX};
use crate::{MetadataImage, Users, credential_record};

/// The texts are Apache Kafka's, where it has the error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UserError {
    #[error("Username must not be empty")]
    EmptyName,
    #[error("Username must not be longer than {USER_NAME_BYTES_MAX} bytes")]
    LongName,
    #[error("Salt must not be longer than {SALT_BYTES_MAX} bytes")]
    LongSalt,
    #[error("Unknown SCRAM mechanism")]
    Mechanism,
    #[error("Too few iterations")]
    FewIterations,
    #[error("Too many iterations")]
    ManyIterations,
    #[error("Salted password must not be empty")]
    EmptyPassword,
    #[error("A user credential cannot be altered twice in the same request")]
    Twice,
    #[error("Attempt to delete a user credential that does not exist")]
    Missing,
    #[error("A request can alter at most {RECORDS_PER_REQUEST_MAX} credentials")]
    TooMany,
}

impl UserError {
    pub fn code(self) -> ErrorCode {
        match self {
            Self::EmptyName
            | Self::LongName
            | Self::LongSalt
            | Self::FewIterations
            | Self::ManyIterations
            | Self::EmptyPassword => ErrorCode::UnacceptableCredential,
            Self::Mechanism => ErrorCode::UnsupportedSaslMechanism,
            Self::Twice => ErrorCode::DuplicateResource,
            Self::Missing => ErrorCode::ResourceNotFound,
            Self::TooMany => ErrorCode::PolicyViolation,
        }
    }
}

/// The outcome for each user of a request.
pub type UserOutcomes = BTreeMap<Str, Result<(), UserError>>;

type Decided = Result<MetadataRecord, UserError>;

pub fn alter_users(
    image: &MetadataImage,
    request: &AlterUserScramCredentialsRequest,
) -> Decision<UserOutcomes> {
    let is_too_many = request.deletions.len() + request.upsertions.len() > RECORDS_PER_REQUEST_MAX;
    let mut by_user = BTreeMap::<Str, Decided>::new();
    let mut add = |user: &Str, decide: &dyn Fn() -> Decided| match by_user.entry(user.clone()) {
        Entry::Vacant(first) if is_too_many => drop(first.insert(Err(UserError::TooMany))),
        Entry::Vacant(first) => drop(first.insert(decide())),
        // A user's first error stays. Two entries conflict even if their mechanisms differ, as in Apache Kafka.
        Entry::Occupied(earlier) if earlier.get().is_err() => {}
        Entry::Occupied(mut earlier) => drop(earlier.insert(Err(UserError::Twice))),
    };
    for deletion in &request.deletions {
        add(&deletion.name, &|| delete(image.users(), deletion));
    }
    for upsertion in &request.upsertions {
        add(&upsertion.name, &|| upsert(upsertion));
    }
    let (mut records, mut response) = (Vec::new(), UserOutcomes::new());
    for (user, decided) in by_user {
        let outcome = decided.map(|record| records.push(record));
        response.insert(user, outcome);
    }
    Decision { records, response }
}

fn delete(users: &Users, deletion: &ScramCredentialDeletion) -> Decided {
    let hash = check(&deletion.name, deletion.mechanism)?;
    let existing = users.credential(&deletion.name, hash);
    existing.ok_or(UserError::Missing)?;
    let record = RemoveUserScramCredentialRecord {
        name: deletion.name.clone(),
        mechanism: hash.code(),
    };
    Ok(record.into())
}

fn upsert(upsertion: &ScramCredentialUpsertion) -> Decided {
    let hash = check(&upsertion.name, upsertion.mechanism)?;
    let iterations = match u32::try_from(upsertion.iterations).unwrap_or(0) {
        ..ITERATIONS_MIN => return Err(UserError::FewIterations),
        allowed @ ITERATIONS_MIN..=ITERATIONS_MAX => allowed,
        _ => return Err(UserError::ManyIterations),
    };
    if upsertion.name.len() > USER_NAME_BYTES_MAX {
        return Err(UserError::LongName);
    }
    if upsertion.salt.len() > SALT_BYTES_MAX {
        return Err(UserError::LongSalt);
    }
    if upsertion.salted_password.is_empty() {
        return Err(UserError::EmptyPassword);
    }
    let salted = SaltedPassword {
        hash,
        salt: upsertion.salt.to_vec(),
        iterations,
        bytes: upsertion.salted_password.to_vec(),
    };
    Ok(credential_record(&upsertion.name, &salted.credential()))
}

fn check(user: &str, mechanism: i8) -> Result<ScramHash, UserError> {
    if user.is_empty() {
        return Err(UserError::EmptyName);
    }
    ScramHash::from_code(mechanism).ok_or(UserError::Mechanism)
}
