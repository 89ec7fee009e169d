//! Administrative changes in two steps. A preview lists what happens and what is lost, and its token applies exactly that.
//!
//! Invariant: every step runs in the caller's name. So the node or the registry checks the rights again, and writes the audit event.

mod access;
mod groups;
mod schemas;
mod step;
mod topics;

use std::collections::BTreeMap;

use mainstem_access::Principal;
use mainstem_client::QuotaEntity;
use mainstem_stdx::Secret;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::access::AclRule;
use crate::console::UserConsole;
use crate::http::{ApiError, Json, Need, Routes};
use step::Step;

pub(super) fn routes(routes: Routes) -> Routes {
    routes
        .post(
            "/api/actions/preview",
            Need::Delegated,
            "Plan a change, and list what it loses. It changes nothing.",
            preview,
        )
        .post("/api/actions", Need::Delegated, "Apply a preview.", apply)
}

#[derive(Deserialize, JsonSchema)]
#[serde(tag = "action", rename_all = "snake_case", deny_unknown_fields)]
enum Action {
    ConfigureTopic {
        topic: String,
        /// Null removes the topic's own value.
        config: BTreeMap<String, Option<String>>,
    },
    AddPartitions {
        topic: String,
        /// The new total.
        partitions: i32,
    },
    EmptyTopic {
        topic: String,
    },
    DeleteTopic {
        topic: String,
    },
    DeleteGroup {
        group: String,
    },
    DeleteSchema {
        subject: String,
        /// Without it, all versions.
        version: Option<i32>,
    },
    CreateUser {
        user: String,
        /// `viewer`, `operator` or `admin`.
        role: Option<String>,
    },
    ResetPassword {
        user: String,
    },
    SetRole {
        user: String,
        role: String,
    },
    /// Deletes the user's ACLs, too.
    DeleteUser {
        user: String,
    },
    CreateAcl {
        acl: AclRule,
    },
    DeleteAcl {
        acl: AclRule,
    },
    SetQuota {
        /// `user`, `client-id` or `ip`, each with a name. Null is the default for all names.
        entity: QuotaEntity,
        key: String,
        /// Null removes the quota.
        value: Option<f64>,
    },
}

#[derive(Default)]
struct Plan {
    effects: Vec<String>,
    losses: Vec<String>,
    steps: Vec<Step>,
}

/// What a token stands for.
struct Planned {
    principal: Option<Principal>,
    steps: Vec<Step>,
}

#[derive(Serialize, JsonSchema)]
struct ActionPreview {
    /// What happens, as sentences.
    effects: Vec<String>,
    /// What is lost or stops working, as far as the caller may see it.
    losses: Vec<String>,
    /// Applies this preview once, on this node, within ten minutes.
    token: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ActionConfirmation {
    token: String,
}

#[derive(Serialize, JsonSchema)]
struct ActionResult {
    /// A user's new password. It can't be looked up later.
    password: Option<String>,
}

async fn preview(
    console: UserConsole,
    Json(action): Json<Action>,
) -> Result<Json<ActionPreview>, ApiError> {
    let console = &console;
    let plan = match action {
        Action::ConfigureTopic { topic, config } => {
            topics::configure(console, &topic, config).await
        }
        Action::AddPartitions { topic, partitions } => {
            topics::grow(console, &topic, partitions).await
        }
        Action::EmptyTopic { topic } => topics::empty(console, &topic).await,
        Action::DeleteTopic { topic } => topics::delete(console, &topic).await,
        Action::DeleteGroup { group } => groups::delete(console, group).await,
        Action::DeleteSchema { subject, version } => {
            schemas::delete(console, subject, version).await
        }
        Action::CreateUser { user, role } => access::create_user(console, user, role).await,
        Action::ResetPassword { user } => access::reset_password(console, user).await,
        Action::SetRole { user, role } => access::set_role(console, &user, &role).await,
        Action::DeleteUser { user } => access::delete_user(console, &user).await,
        Action::CreateAcl { acl } => access::create_acl(console, &acl).await,
        Action::DeleteAcl { acl } => access::delete_acl(console, &acl).await,
        Action::SetQuota { entity, key, value } => {
            access::set_quota(console, entity, key, value).await
        }
    }?;
    let planned = Planned {
        principal: principal(console).cloned(),
        steps: plan.steps,
    };
    Ok(Json(ActionPreview {
        effects: plan.effects,
        losses: plan.losses,
        token: console.tokens().issue(planned),
    }))
}

async fn apply(
    console: UserConsole,
    Json(confirmation): Json<ActionConfirmation>,
) -> Result<Json<ActionResult>, ApiError> {
    let planned: Planned = console.tokens().redeem(&confirmation.token)?;
    if planned.principal.as_ref() != principal(&console) {
        return Err(ApiError::forbidden("The preview belongs to another user."));
    }
    let (mut password, mut has_changed) = (None::<Secret>, false);
    for step in &planned.steps {
        let done = step.run(&console, &mut password).await;
        done.map_err(|error| match has_changed {
            true => error
                .remedy("A part of the change was made. Request a new preview to see the rest."),
            false => error,
        })?;
        has_changed |= !matches!(step, Step::Expect(_));
    }
    console.refresh().await;
    Ok(Json(ActionResult {
        password: password.map(|it| it.reveal().to_owned()),
    }))
}

fn principal(console: &UserConsole) -> Option<&Principal> {
    console.rights().caller().map(|caller| &caller.principal)
}

/// `1 record`, `1,200 records`.
fn counted(count: impl ToString, noun: &str) -> String {
    let mut digits = count.to_string();
    let ending = if digits == "1" { "" } else { "s" };
    for at in (1..digits.len().saturating_sub(2)).rev().step_by(3) {
        digits.insert(at, ',');
    }
    format!("{digits} {noun}{ending}")
}
