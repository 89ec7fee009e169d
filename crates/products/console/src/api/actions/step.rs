//! The requests that apply a plan, and the checks that its preview still holds.

use std::collections::BTreeMap;

use mainstem_access::Acl;
use mainstem_client::{Cluster, ConfigChange, ConfigTarget, GroupKind, QuotaEntity, UserDetail};
use mainstem_protocol::Str;
use mainstem_security::sasl::random_password;
use mainstem_stdx::Secret;

use crate::console::UserConsole;
use crate::http::ApiError;

pub(super) type Offsets = BTreeMap<(Str, i32), i64>;

pub(super) enum Step {
    Expect(Premise),
    Configure(String, Vec<ConfigChange>),
    AddPartitions(String, i32),
    DeleteRecords { place: (Str, i32), before: i64 },
    DeleteTopic(String),
    DeleteGroup(String),
    DeleteSchema(String, Option<i32>),
    SetPassword(String),
    DeleteUser(UserDetail),
    CreateAcls(Vec<Acl>),
    DeleteAcls(Vec<Acl>),
    SetQuota(QuotaEntity, (String, Option<f64>)),
}

/// What a preview has seen.
pub(super) enum Premise {
    /// A topic that is deleted and created again has another id.
    Topic {
        name: String,
        id: String,
    },
    Group {
        name: String,
        kind: GroupKind,
        committed: Offsets,
    },
    Subject {
        name: String,
        versions: Vec<i32>,
    },
    User {
        name: String,
        exists: bool,
    },
}

impl Step {
    pub(super) async fn run(
        &self,
        console: &UserConsole,
        password: &mut Option<Secret>,
    ) -> Result<(), ApiError> {
        let cluster = console.cluster().await?;
        match self {
            Self::Expect(premise) => premise.check(console, &cluster).await?,
            Self::Configure(topic, changes) => {
                let target = ConfigTarget::Topic(topic.clone());
                cluster.alter_configs(&target, changes, false).await?;
            }
            Self::AddPartitions(topic, total) => cluster.add_partitions(topic, *total).await?,
            Self::DeleteRecords { place, before } => {
                cluster.delete_records(&place.0, place.1, *before).await?;
            }
            Self::DeleteTopic(topic) => cluster.delete_topic(topic).await?,
            Self::DeleteGroup(group) => cluster.delete_group(group).await?,
            Self::DeleteSchema(subject, version) => {
                console.registry()?.delete(subject, *version, false).await?;
            }
            Self::SetPassword(user) => {
                cluster
                    .set_password(user, password.insert(random_password()))
                    .await?;
            }
            Self::DeleteUser(user) => cluster.delete_user(user).await?,
            Self::CreateAcls(acls) => cluster.create_acls(acls).await?,
            Self::DeleteAcls(acls) => cluster.delete_acls(acls).await?,
            Self::SetQuota(entity, change) => {
                cluster
                    .alter_quotas(entity, std::slice::from_ref(change))
                    .await?;
            }
        }
        Ok(())
    }
}

impl Premise {
    async fn check(&self, console: &UserConsole, cluster: &Cluster) -> Result<(), ApiError> {
        let (holds, change) = match self {
            Self::Topic { name, id } => (
                cluster
                    .find_topic(name)
                    .await?
                    .is_some_and(|it| it.id == *id),
                "The topic was deleted or replaced",
            ),
            Self::Group {
                name,
                kind,
                committed,
            } => (
                cluster.group_offsets(name, *kind).await? == *committed,
                "The group has committed other offsets",
            ),
            Self::Subject { name, versions } => (
                console.registry()?.versions(name).await? == *versions,
                "The subject's versions have changed",
            ),
            Self::User { name, exists } => (
                cluster.find_user(name).await?.is_some() == *exists,
                "The user was created or deleted",
            ),
        };
        match holds {
            true => Ok(()),
            false => Err(ApiError::conflict(format!("{change} since the preview."))
                .remedy("Request a new preview.")),
        }
    }
}
