//! Lets the cluster and Connect validate a plan, so that a wrong option stops an apply before its first step.

use std::collections::BTreeMap;

use mainstem_client::ConfigTarget;
use mainstem_monitor::connect::{ConnectError, items, text};
use mainstem_protocol::ErrorCode;
use serde_json::json;

use super::Target;
use crate::deploy::error::DeployError;
use crate::deploy::guarantee::Guarantee;
use crate::deploy::plan::{Plan, Risk};
use crate::deploy::step::Operation;

impl Target {
    /// Adds each rejection as an obstacle. Returns the guarantees of the connectors.
    pub(super) async fn review(
        &self,
        plan: &mut Plan,
    ) -> Result<BTreeMap<String, Guarantee>, DeployError> {
        let (mut causes, mut guarantees) = (Vec::new(), BTreeMap::new());
        for step in &plan.steps {
            let checked = match &step.operation {
                Operation::CreateTopic(topic) => self.cluster.create_topic(topic, true).await,
                Operation::AlterTopic(changes) => {
                    self.cluster
                        .alter_configs(&ConfigTarget::Topic(step.name.clone()), changes, true)
                        .await
                }
                _ => continue,
            };
            let Err(error) = checked else { continue };
            match error.code() {
                Some(ErrorCode::TopicAlreadyExists) => {} // an earlier step deletes it
                Some(_) => causes.push(format!("the cluster rejects {error}")),
                None => return Err(error.into()),
            }
        }
        for (name, config) in &plan.manifest.connectors {
            let verdict = match self.connect_client()?.validate(&json!(config)).await {
                Err(ConnectError::Refused { message, .. }) => {
                    causes.push(format!("Connect rejects connector {name}: {message}"));
                    continue;
                }
                verdict => verdict?,
            };
            for option in items(&verdict["configs"]).map(|option| &option["value"]) {
                let key = text(&option["name"]);
                causes.extend(items(&option["errors"]).map(|error| {
                    format!("Connect rejects {key} of connector {name}: {}", text(error))
                }));
            }
            plan.notes.extend(
                items(&verdict["warnings"])
                    .map(|warning| format!("connector {name}: {}", text(warning))),
            );
            guarantees.insert(
                name.clone(),
                Guarantee::from_name(text(&verdict["guarantee"])),
            );
        }
        for cause in causes {
            plan.object(Risk::Conflict, cause, "correct it in pipeline.yaml");
        }
        Ok(guarantees)
    }
}
