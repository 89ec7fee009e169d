//! Lets the cluster, Connect, SQL and Flink validate a plan, so that a refusal stops an apply before its first step.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use mainstem_client::ConfigTarget;
use mainstem_monitor::connect::{ConnectError, items, text};
use mainstem_protocol::ErrorCode;
use mainstem_sql::{SqlError, Unavailable};
use serde_json::json;

use super::DeployTarget;
use crate::deploy::error::DeployError;
use crate::deploy::guarantee::Guarantee;
use crate::deploy::plan::{Plan, Risk};
use crate::deploy::step::{Operation, Step};

/// The bit for DELETE among the authorized operations of a topic (KIP-430).
const MAY_DELETE: i32 = 1 << 6;

impl DeployTarget {
    /// Adds each rejection as a blocker. Returns the guarantees of the connectors.
    pub(super) async fn review(
        &self,
        plan: &mut Plan,
        directory: &Path,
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
        self.review_deletions(plan).await?;
        Box::pin(self.review_definitions(plan, directory)).await?;
        Ok(guarantees)
    }

    /// A refused deletion would stop the plan after it has removed the topic's jobs and their states.
    pub(super) async fn review_deletions(&self, plan: &mut Plan) -> Result<(), DeployError> {
        let deleted = plan.steps.iter().flat_map(Step::deleted_topics);
        let deleted = Vec::from_iter(deleted.map(str::to_owned));
        if deleted.is_empty() {
            return Ok(());
        }
        for topic in self.cluster.layout_with_rights().await?.topics {
            // A cluster that tells no rights sets only the highest bit.
            let bits = topic.topic_authorized_operations;
            let is_denied = bits != i32::MIN && bits & MAY_DELETE == 0;
            let is_deleted = |name: &&str| deleted.iter().any(|it| it == name);
            if let Some(name) = topic
                .name
                .as_deref()
                .filter(|it| is_denied && is_deleted(it))
            {
                let cause = format!("you may not delete topic {name}");
                plan.object(Risk::Conflict, cause, "ask an admin to grant DELETE on it");
            }
        }
        Ok(())
    }

    /// Checks the new definitions of a plan that deletes something first. Other plans lose nothing if a step is refused.
    async fn review_definitions(
        &self,
        plan: &mut Plan,
        directory: &Path,
    ) -> Result<(), DeployError> {
        let (mut removed, mut new, mut deletes) = (Vec::new(), Vec::new(), false);
        for step in &plan.steps {
            match &step.operation {
                Operation::Undefine => removed.push(step.name.as_str()),
                Operation::DeleteTopic => deletes = true,
                Operation::Define(definition) => new.push(&**definition),
                Operation::Redefine(definition, _) => {
                    removed.push(&definition.name);
                    new.push(definition);
                }
                _ => {}
            }
        }
        let has_conflict = plan.blockers.iter().any(|it| it.risk == Risk::Conflict);
        if has_conflict || new.is_empty() || (removed.is_empty() && !deletes) {
            return Ok(());
        }
        let mut session = self.session(directory.to_owned());
        match session.check_definable(&removed, &new).await {
            Ok(trials) => plan.trials = trials,
            Err(error) => object(plan, error)?,
        }
        Ok(())
    }

    /// Lets Flink try the plan's views, and adds its first refusal as a blocker. It writes, so only an apply calls it.
    pub(super) async fn try_on_flink(&self, plan: &mut Plan) -> Result<(), DeployError> {
        let (mut session, owner) = (self.session(PathBuf::new()), trial_owner(&plan.pipeline));
        for trial in std::mem::take(&mut plan.trials) {
            if let Err(error) = session.try_on_flink(&owner, &trial).await {
                return object(plan, error);
            }
        }
        Ok(())
    }

    /// Removes the trial that an interrupted apply has left.
    pub(super) async fn end_trial(&self, pipeline: &str) -> Result<(), DeployError> {
        let mut session = self.session(PathBuf::new());
        Ok(session.end_trial(&trial_owner(pipeline)).await?)
    }
}

/// A view may have the name of its pipeline, and a trial of its own.
fn trial_owner(pipeline: &str) -> String {
    format!("pipeline.{pipeline}")
}

/// Adds a refusal of SQL as a blocker. A lost connection stays an error.
fn object(plan: &mut Plan, error: SqlError) -> Result<(), DeployError> {
    if matches!(error.cluster, Some(Unavailable::Unreachable)) {
        return Err(error.into());
    }
    let remedy = error
        .hint
        .unwrap_or_else(|| "correct that first".to_owned());
    plan.object(Risk::Conflict, error.message, remedy);
    Ok(())
}
