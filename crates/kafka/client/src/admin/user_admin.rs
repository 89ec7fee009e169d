//! Administration of SCRAM users (KIP-554). The password itself is never sent.
//!
//! A request may name a user only once, so each mechanism needs a request of its own.

use mainstem_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use mainstem_protocol::messages::describe_user_scram_credentials_request::UserName;
use mainstem_protocol::messages::{
    AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest,
};
use mainstem_protocol::{ErrorCode, Str};
use mainstem_security::sasl::limits::ITERATIONS_MIN;
use mainstem_security::sasl::{Mechanism, SaltedPassword, ScramHash};
use mainstem_stdx::Secret;

use crate::admin::check;
use crate::{ClientError, Cluster};

/// A user with a password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserDetail {
    /// The name, without `User:`.
    pub name: String,
    /// The mechanisms that the user has a credential for.
    pub mechanisms: Vec<ScramHash>,
}

impl Cluster {
    /// Every user, sorted by name.
    pub async fn users(&self) -> Result<Vec<UserDetail>, ClientError> {
        self.describe_users(None).await
    }

    /// One user; `None` if it doesn't exist.
    pub async fn find_user(&self, name: &str) -> Result<Option<UserDetail>, ClientError> {
        let name = Str::from(name);
        let mut found = self.describe_users(Some(vec![UserName { name }])).await?;
        Ok(found.pop())
    }

    async fn describe_users(
        &self,
        users: Option<Vec<UserName>>,
    ) -> Result<Vec<UserDetail>, ClientError> {
        let request = DescribeUserScramCredentialsRequest { users };
        let response = self.ask_any(request).await?;
        check(
            "users",
            response.error_code,
            response.error_message.as_ref(),
        )?;
        let mut users = Vec::new();
        for result in response.results {
            if ErrorCode::from_code(result.error_code) == ErrorCode::ResourceNotFound {
                continue;
            }
            let what = format!("user {}", result.user);
            check(&what, result.error_code, result.error_message.as_ref())?;
            let infos = result.credential_infos.iter();
            let mechanisms = infos.filter_map(|info| ScramHash::from_code(info.mechanism));
            let mut mechanisms: Vec<_> = mechanisms.collect();
            mechanisms.sort();
            let name = result.user.into();
            users.push(UserDetail { name, mechanisms });
        }
        users.sort_by(|left, right| left.name.cmp(&right.name));
        Ok(users)
    }

    /// Creates a user or changes its password, for both SCRAM mechanisms. Computes for a few milliseconds.
    pub async fn set_password(&self, name: &str, password: &Secret) -> Result<(), ClientError> {
        for hash in self.own_mechanism_last(&ScramHash::ALL) {
            let salted = SaltedPassword::new(hash, password, ITERATIONS_MIN);
            let request = AlterUserScramCredentialsRequest {
                deletions: Vec::new(),
                upsertions: vec![ScramCredentialUpsertion {
                    name: Str::from(name),
                    mechanism: hash.code(),
                    iterations: i32::try_from(salted.iterations).unwrap_or(i32::MAX),
                    salt: salted.salt.into(),
                    salted_password: salted.bytes.into(),
                }],
            };
            self.alter_user(name, request).await?;
        }
        Ok(())
    }

    /// Deletes the credentials of a user. Its ACLs stay.
    pub async fn delete_user(&self, user: &UserDetail) -> Result<(), ClientError> {
        for hash in self.own_mechanism_last(&user.mechanisms) {
            let request = AlterUserScramCredentialsRequest {
                deletions: vec![ScramCredentialDeletion {
                    name: Str::from(&user.name),
                    mechanism: hash.code(),
                }],
                upsertions: Vec::new(),
            };
            self.alter_user(&user.name, request).await?;
        }
        Ok(())
    }

    /// Users may change themselves, and a broker may end a session when its credential changes.
    fn own_mechanism_last(&self, hashes: &[ScramHash]) -> Vec<ScramHash> {
        let own = self.security().login().map(|login| login.mechanism());
        let mut hashes = hashes.to_vec();
        hashes.sort_by_key(|hash| own == Some(Mechanism::Scram(*hash)));
        hashes
    }

    async fn alter_user(
        &self,
        name: &str,
        request: AlterUserScramCredentialsRequest,
    ) -> Result<(), ClientError> {
        let response = self.controller().await?.ask(|_| request).await?;
        let what = format!("user {name}");
        let mut results = response.results.iter();
        results.try_for_each(|one| check(&what, one.error_code, one.error_message.as_ref()))
    }
}
