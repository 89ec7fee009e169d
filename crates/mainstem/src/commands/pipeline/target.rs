//! What `plan`, `apply`, `status` and `delete` share: the connection, progress lines, and hints for errors.

use std::path::Path;

use mainstem_pipeline::MANIFEST;
use mainstem_pipeline::deploy::{ApplyProgress, DeployError, DeployTarget, Endpoints, PlanBlocker};
use serde_json::json;

use crate::cli::Global;
use crate::cli::pipeline::FolderOptions;
use crate::cli::pipeline::deploy::TargetOptions;
use crate::commands::{discovery, schema, sql};
use crate::failure::Failure;
use crate::output::{print, say};
use crate::profile::http::Service;

pub(crate) fn needs(options: &TargetOptions) -> [(Service, Option<&str>); 2] {
    [
        (Service::Registry, options.registry.registry_url.as_deref()),
        (Service::Connect, options.connect_url.as_deref()),
    ]
}

pub(crate) async fn connect(
    global: &Global,
    options: &TargetOptions,
) -> Result<DeployTarget, Failure> {
    let global = &discovery::learn(global, &needs(options)).await;
    // The default registry may be absent or belong to another cluster. That matters only to pipelines with schemas.
    let has_registry = schema::is_named(global, &options.registry)
        || schema::client_for_cluster(global, &options.registry)
            .await
            .is_ok();
    let mut http = global.profile.http();
    let registry = http.url(Service::Registry, options.registry.registry_url.as_deref());
    let endpoints = Endpoints {
        bootstrap: global.bootstrap.clone(),
        registry: has_registry.then_some(registry),
        connect: Some(http.url(Service::Connect, options.connect_url.as_deref())),
        security: global.profile.security.clone(),
        http: http.security,
    };
    Ok(DeployTarget::connect_with(endpoints, global.timeout).await?)
}

/// The name of an applied pipeline wins over a folder, so broken files don't get in the way.
pub(super) async fn name(
    global: &Global,
    target: &DeployTarget,
    argument: &str,
) -> Result<String, Failure> {
    let is_folder = argument == "." || Path::new(argument).join(MANIFEST).exists();
    if !is_folder || target.has_pipeline(argument).await? {
        return Ok(argument.to_owned());
    }
    let options = FolderOptions {
        folder: argument.into(),
        vars: Vec::new(),
    };
    Ok(super::load(global, &options)?.name)
}

pub(super) fn report(global: &Global, progress: ApplyProgress<'_>) {
    let line = match progress {
        ApplyProgress::Waiting(other) => {
            return say(
                global,
                &format!("waiting: another process is changing pipeline {other}"),
            );
        }
        ApplyProgress::Done(step) if global.json => json!(step).to_string(),
        ApplyProgress::Done(step) => step.to_string(),
    };
    // A closed pipe is no reason to stop halfway.
    let _ = print(&format!("{line}\n"));
}

impl From<DeployError> for Failure {
    fn from(error: DeployError) -> Self {
        let message = error.to_string();
        match error {
            DeployError::Refused(plan) => {
                let mut advice: Vec<_> = plan.blockers.iter().map(PlanBlocker::advice).collect();
                advice.dedup();
                Self::with_hint(message, advice.join("   ·   "))
            }
            DeployError::Stopped { cause, .. } => {
                let failure = match Self::from(*cause) {
                    Self::Unreachable { hint, address, .. } => Self::Unreachable {
                        message,
                        hint,
                        address,
                    },
                    Self::No { hint, .. } | Self::Use { hint, .. } => Self::No { message, hint },
                    other => other,
                };
                failure.after("the finished steps stay, and the same command does the rest")
            }
            DeployError::JobFailed { job, .. } => Self::with_hint(
                message,
                format!(
                    "correct the files and apply again   ·   or retry: mainstem sql -e 'RESTART {job}'"
                ),
            ),
            DeployError::Unknown {
                near: Some(near), ..
            } => Self::with_hint(message, format!("did you mean \"{near}\"?")),
            DeployError::Unknown { .. } => {
                Self::with_hint(message, "list them: mainstem pipeline status")
            }
            DeployError::Cluster(error) => error.into(),
            DeployError::Registry(error) => error.into(),
            DeployError::Connect(error) => error.into(),
            DeployError::Sql(error) => sql::failure(&error, ""),
            _ => Self::no(message),
        }
    }
}
