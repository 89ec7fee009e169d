//! Plans changes of users, ACLs and quotas.

use mainstem_access::{
    Acl, AclFilter, Operation, Permission, Principal, Resource, ResourceType, Role,
};
use mainstem_client::{AclSettings, Cluster, QuotaEntity, UserDetail};

use super::step::{Premise, Step};
use super::{Plan, counted, principal};
use crate::api::access::AclRule;
use crate::console::UserConsole;
use crate::http::ApiError;

const PASSWORD: &str = "The user gets a random password, which is shown once.";
const OWNED_JOBS: &str = "Applications, views, sinks and connectors that need a lost right stop.";

pub(super) async fn create_user(
    console: &UserConsole,
    name: String,
    role: Option<String>,
) -> Result<Plan, ApiError> {
    let (cluster, who) = (admin(console).await?, user(&name)?);
    if cluster.find_user(&name).await?.is_some() {
        return Err(ApiError::conflict(format!(
            "The user {name} exists already."
        )));
    }
    let mut plan = match &role {
        Some(role) => set_role(console, &name, role).await?,
        None => Plan::default(),
    };
    plan.effects.push(PASSWORD.to_owned());
    match acls_of(&cluster, &who).await?.map(|acls| acls.len()) {
        None => plan
            .effects
            .push("The cluster has no authorizer, so every user may do everything.".to_owned()),
        Some(0) => {}
        Some(count) => plan
            .effects
            .push(format!("This name has {} already.", counted(count, "ACL"))),
    }
    // The password comes last. After a failure, nobody would see it.
    plan.steps.insert(
        0,
        Step::Expect(Premise::User {
            name: name.clone(),
            exists: false,
        }),
    );
    plan.steps.push(Step::SetPassword(name));
    Ok(plan)
}

pub(super) async fn reset_password(console: &UserConsole, name: String) -> Result<Plan, ApiError> {
    other_user(console, &name).await?;
    Ok(Plan {
        effects: vec![PASSWORD.to_owned()],
        losses: vec![format!(
            "The old password of {name}. Its connections, sessions and tokens end."
        )],
        steps: vec![
            Step::Expect(Premise::User {
                name: name.clone(),
                exists: true,
            }),
            Step::SetPassword(name),
        ],
    })
}

pub(super) async fn set_role(
    console: &UserConsole,
    name: &str,
    role: &str,
) -> Result<Plan, ApiError> {
    let (cluster, who) = (admin(console).await?, user(name)?);
    refuse_self(console, &who)?;
    let unknown = || {
        ApiError::bad_request(format!("There is no role {role}."))
            .remedy("Choose viewer, operator or admin.")
    };
    let role = Role::parse(role).ok_or_else(unknown)?;
    let held = acls_of(&cluster, &who).await?.ok_or_else(no_authorizer)?;
    let (wanted, replaced) = (role.acls(&who), role.replaces(&who, &held));
    let mut plan = Plan::default();
    plan.effects.push(format!(
        "{name} gets the role {role}, as {}.",
        counted(wanted.len(), "ACL")
    ));
    let others = held
        .iter()
        .filter(|acl| !wanted.contains(acl) && !replaced.contains(acl));
    plan.effects
        .extend(others.map(|acl| format!("This ACL stays: {acl}")));
    if let Some(old) = Role::recognize(&who, &held).filter(|old| *old > role) {
        plan.losses.push(format!("The role {old}. {OWNED_JOBS}"));
    }
    // The new ACLs come first, so that the user never lacks a right that both roles have.
    plan.create_acls(&cluster, wanted).await?;
    plan.delete_acls(&cluster, replaced).await?;
    Ok(plan)
}

pub(super) async fn delete_user(console: &UserConsole, name: &str) -> Result<Plan, ApiError> {
    let (cluster, found) = other_user(console, name).await?;
    let acls = acls_of(&cluster, &user(name)?).await?.unwrap_or_default();
    let mut plan = Plan::default();
    plan.losses.push(format!(
        "The login of {name}. Its connections, sessions and tokens end."
    ));
    if !acls.is_empty() {
        plan.losses
            .push(format!("Its {}. {OWNED_JOBS}", counted(acls.len(), "ACL")));
    }
    plan.effects.push("Its topics and quotas stay.".to_owned());
    // The user goes first. Without its DENYs, it might gain rights.
    plan.steps.push(Step::DeleteUser(found));
    plan.delete_acls(&cluster, acls).await?;
    Ok(plan)
}

pub(super) async fn create_acl(console: &UserConsole, rule: &AclRule) -> Result<Plan, ApiError> {
    let (cluster, acl) = (admin(console).await?, rule.acl()?);
    check_meaning(&acl)?;
    if exists(&cluster, &acl).await? {
        return Err(ApiError::conflict("This ACL exists already."));
    }
    let mut plan = Plan::default();
    plan.effects.push(format!("This ACL is added: {acl}"));
    if acl.permission == Permission::Deny {
        plan.lose_right(console, &acl, "even if another ACL allows it");
    }
    plan.create_acls(&cluster, vec![acl]).await?;
    Ok(plan)
}

pub(super) async fn delete_acl(console: &UserConsole, rule: &AclRule) -> Result<Plan, ApiError> {
    let (cluster, acl) = (admin(console).await?, rule.acl()?);
    if !exists(&cluster, &acl).await? {
        return Err(ApiError::not_found("There is no such ACL."));
    }
    let mut plan = Plan::default();
    plan.effects.push(format!("This ACL is deleted: {acl}"));
    match acl.permission {
        Permission::Allow => plan.lose_right(console, &acl, "unless another ACL allows it"),
        Permission::Deny => plan.losses.push(format!(
            "A protection: {} gains {} on {}, if another ACL allows it.",
            acl.principal, acl.operation, acl.pattern
        )),
    }
    plan.delete_acls(&cluster, vec![acl]).await?;
    Ok(plan)
}

pub(super) async fn set_quota(
    console: &UserConsole,
    entity: QuotaEntity,
    key: String,
    value: Option<f64>,
) -> Result<Plan, ApiError> {
    console
        .rights()
        .require(Operation::AlterConfigs, Resource::CLUSTER)?;
    let cluster = console.cluster().await?;
    cluster
        .check_quotas(&entity, &[(key.clone(), value)])
        .await?;
    let quotas = cluster.quotas().await?;
    let old = quotas
        .iter()
        .find(|it| it.entity == entity && it.key == key)
        .map(|it| it.value);
    let mut plan = Plan::default();
    match (old, value) {
        (None, None) => return Err(ApiError::not_found("There is no such quota.")),
        (Some(old), None) => plan.losses.push(format!(
            "The limit of {old} for {key}. A broader quota applies then, or none."
        )),
        (Some(old), Some(new)) => plan
            .effects
            .push(format!("{key} changes from {old} to {new}.")),
        (None, Some(new)) => plan.effects.push(format!("{key} is limited to {new}.")),
    }
    plan.effects
        .extend(value.map(|_| "Each node throttles the clients that exceed it.".to_owned()));
    plan.steps.push(Step::SetQuota(entity, (key, value)));
    Ok(plan)
}

impl Plan {
    async fn create_acls(&mut self, cluster: &Cluster, acls: Vec<Acl>) -> Result<(), ApiError> {
        let warnings = AclSettings::of(cluster)
            .await?
            .closing(cluster, &acls)
            .await?;
        self.losses
            .extend(warnings.iter().map(|it| format!("Open access: {it}.")));
        self.steps.push(Step::CreateAcls(acls));
        Ok(())
    }

    async fn delete_acls(&mut self, cluster: &Cluster, acls: Vec<Acl>) -> Result<(), ApiError> {
        if !acls.is_empty() {
            let warnings = AclSettings::of(cluster)
                .await?
                .opening(cluster, &acls)
                .await?;
            self.losses
                .extend(warnings.iter().map(|it| format!("A protection: {it}.")));
            self.steps.push(Step::DeleteAcls(acls));
        }
        Ok(())
    }

    fn lose_right(&mut self, console: &UserConsole, acl: &Acl, condition: &str) {
        let who = &acl.principal;
        self.losses.push(format!(
            "{who} loses {} on {}, {condition}. {OWNED_JOBS}",
            acl.operation, acl.pattern
        ));
        if principal(console) == Some(who) || who.name() == "*" {
            self.losses.push(
                "This applies to you, unless you are a super user. You may be unable to undo it."
                    .to_owned(),
            );
        }
    }
}

async fn admin(console: &UserConsole) -> Result<Cluster, ApiError> {
    console
        .rights()
        .require(Operation::Alter, Resource::CLUSTER)?;
    console.cluster().await
}

fn user(name: &str) -> Result<Principal, ApiError> {
    let who = Principal::user(name);
    if name.is_empty() || name.trim() != name || name.contains(char::is_control) {
        return Err(ApiError::bad_request(
            "A name can't be empty, start or end with a space, or contain control characters.",
        ));
    }
    match who.stands_for() {
        Some(others) => Err(
            ApiError::bad_request(format!("In ACLs, {name} stands for {others}."))
                .remedy("Choose another name."),
        ),
        None => Ok(who),
    }
}

async fn other_user(console: &UserConsole, name: &str) -> Result<(Cluster, UserDetail), ApiError> {
    let cluster = admin(console).await?;
    refuse_self(console, &Principal::user(name))?;
    let missing = || ApiError::not_found(format!("There is no user {name}."));
    let found = cluster.find_user(name).await?.ok_or_else(missing)?;
    Ok((cluster, found))
}

/// The session would end, or lose its rights, before the page could show the result.
fn refuse_self(console: &UserConsole, who: &Principal) -> Result<(), ApiError> {
    match principal(console) == Some(who) {
        true => Err(ApiError::conflict(
            "You can't change your own user here, because that could lock you out.",
        )
        .remedy("Ask another admin, or use the command.")),
        false => Ok(()),
    }
}

async fn acls_of(cluster: &Cluster, who: &Principal) -> Result<Option<Vec<Acl>>, ApiError> {
    let filter = AclFilter {
        principal: Some(who.to_string()),
        ..AclFilter::default()
    };
    Ok(cluster.acls_if_any(&filter).await?)
}

async fn exists(cluster: &Cluster, acl: &Acl) -> Result<bool, ApiError> {
    let found = cluster.acls_if_any(&AclFilter::exactly(acl)).await?;
    Ok(!found.ok_or_else(no_authorizer)?.is_empty())
}

fn no_authorizer() -> ApiError {
    ApiError::conflict("The cluster has no authorizer, so it has no ACLs or roles.")
        .remedy("Start the node with --secure.")
}

/// A broker would store most of these, and they would never match.
fn check_meaning(acl: &Acl) -> Result<(), ApiError> {
    let (kind, name) = (acl.pattern.kind, &*acl.pattern.name);
    let what = if acl.principal.name().is_empty() {
        "The principal needs a type and a name, such as User:alice.".to_owned()
    } else if !kind.is_checked_for(acl.operation) {
        format!("{} has no meaning for a {}.", acl.operation, kind.noun())
    } else if !acl.host.is_valid() {
        "The host must be *, an IP address, or a range such as 10.0.0.0/8.".to_owned()
    } else if name.is_empty() || (name.ends_with('*') && !acl.pattern.is_wildcard()) {
        "The name must be * alone, a whole name, or a prefix without a star.".to_owned()
    } else if kind == ResourceType::Cluster && name != Resource::CLUSTER.name {
        format!("The name of the cluster is {}.", Resource::CLUSTER.name)
    } else {
        return Ok(());
    };
    Err(ApiError::bad_request(what))
}
