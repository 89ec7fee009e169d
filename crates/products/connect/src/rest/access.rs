//! Who may call which route, and what a caller may see of a connector.
//!
//! Invariant: a handler reaches the service only through a [`Call`], and only a route with a [`Need`] creates one.

use std::sync::Arc;

use axum::Router;
use axum::extract::{FromRequestParts, Request};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::middleware::map_request;
use axum::routing::MethodRouter;
use mainstem_access::{AuditAction, Operation, Permissions, Resource};
use mainstem_plugin::{OptionType, Properties};
use mainstem_security::redact::heuristics;
use mainstem_web::ApiError;
use serde_json::json;

use super::Reply;
use crate::ownership::Audience;
use crate::plan::check;
use crate::plan::secrets::{HIDDEN, Secrets};
use crate::service::Service;
use crate::topics::Topics;
use crate::topics::configs::Definition;

/// What a route demands. A connector exists only for callers who may describe all its topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// Only a login.
    Login,
    /// DESCRIBE on the cluster.
    View,
    /// Also ALTER on the connector's topics, or on the cluster. Such a caller can't change what the connector does.
    Operate,
    /// ALTER on the cluster.
    Manage,
}

/// A router whose routes all have a [`Need`].
pub(super) struct Routes {
    router: Router,
    service: Arc<Service>,
}

impl Routes {
    pub(super) fn new(service: Arc<Service>) -> Self {
        let router = Router::new();
        Self { router, service }
    }

    pub(super) fn add(mut self, need: Need, path: &str, handler: MethodRouter) -> Self {
        let service = self.service.clone();
        let admit = move |request| std::future::ready(admit(service.clone(), need, request));
        self.router = self
            .router
            .route(path, handler.route_layer(map_request(admit)));
        self
    }

    pub(super) fn finish(self) -> Router {
        self.router
    }
}

fn admit(service: Arc<Service>, need: Need, mut request: Request) -> Result<Request, ApiError> {
    let rights: Permissions = request.extensions_mut().remove().ok_or_else(undecided)?;
    match need {
        Need::Login => {}
        Need::View | Need::Operate => rights.require(Operation::Describe, Resource::CLUSTER)?,
        Need::Manage => rights.require(Operation::Alter, Resource::CLUSTER)?,
    }
    request.extensions_mut().insert(Call {
        service,
        rights,
        need,
    });
    Ok(request)
}

fn undecided() -> ApiError {
    ApiError::with_status(StatusCode::FORBIDDEN, "No permission covers this request.")
}

/// A request that has the permission on the cluster that its route needs.
#[derive(Clone)]
pub(super) struct Call {
    pub(super) service: Arc<Service>,
    pub(super) rights: Permissions,
    need: Need,
}

impl<S: Send + Sync> FromRequestParts<S> for Call {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        parts.extensions.remove().ok_or_else(undecided)
    }
}

impl Call {
    pub(super) fn sees(&self, topics: &Topics, name: &str, definition: &Definition) -> bool {
        Audience::of(topics, name, definition).includes(&self.rights, Operation::Describe)
    }

    /// Checks the part of the route's need that depends on the connector.
    pub(super) fn permit(&self, topics: &Topics, name: &str, definition: &Definition) -> Reply<()> {
        if self.need == Need::Operate && !self.is_admin() {
            Audience::of(topics, name, definition).require(&self.rights, Operation::Alter)?;
        }
        Ok(())
    }

    /// A configuration as this caller may see it.
    pub(super) fn show(&self, properties: &Properties) -> Properties {
        match self.is_admin() {
            true => properties.clone(),
            false => self.without_secrets(properties),
        }
    }

    /// The trace of a task as this caller may see it. It may quote records and options.
    pub(super) fn show_trace(
        &self,
        audience: &Audience,
        definition: &Definition,
        trace: String,
    ) -> String {
        if !audience.includes(&self.rights, Operation::Read) {
            return "The cause may quote records. It is shown to those who may read the connector's topics.".to_owned();
        }
        if self.is_admin() {
            return trace;
        }
        let (shown, mut secrets) = (self.show(&definition.properties), Secrets::default());
        for (option, value) in &definition.properties {
            if shown.get(option) != Some(value) {
                heuristics::parts(value).for_each(|part| secrets.add(part, HIDDEN));
            }
        }
        secrets.hide(&trace)
    }

    pub(super) fn audit(&self, what: &'static str, name: &str) {
        self.audit_config(what, name, None, None);
    }

    pub(super) fn audit_config(
        &self,
        what: &'static str,
        name: &str,
        before: Option<&Properties>,
        after: Option<&Properties>,
    ) {
        if self.rights.caller().is_some() {
            let text = |properties| json!(self.without_secrets(properties)).to_string();
            self.rights.audit(AuditAction::Changed {
                what,
                name: name.to_owned(),
                before: before.map(text),
                after: after.map(text),
            });
        }
    }

    fn is_admin(&self) -> bool {
        self.rights.allows(Operation::Alter, Resource::CLUSTER)
    }

    /// In doubt, a value is hidden: that of an unknown option, and any that looks like a URL, a login or an assignment.
    fn without_secrets(&self, properties: &Properties) -> Properties {
        let sections = check(&self.service.environment, properties).sections;
        let show = |(option, value): (&String, &String)| {
            let rows: Vec<_> = sections
                .iter()
                .filter_map(|section| section.find(option))
                .collect();
            let is_harmless = !rows.is_empty()
                && rows
                    .iter()
                    .all(|row| row.kind != OptionType::Password && !row.name.ends_with('*'))
                && !heuristics::may_hold_secret(value);
            let shown = if is_harmless || option == "name" {
                value
            } else {
                HIDDEN
            };
            (option.clone(), shown.to_owned())
        };
        properties.iter().map(show).collect()
    }
}
