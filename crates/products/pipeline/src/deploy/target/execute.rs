//! Sends the requests of one step.

use std::path::PathBuf;

use mainstem_monitor::alerts::RuleStore;
use mainstem_sql::Session;
use reqwest::Method;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::DeployTarget;
use crate::deploy::error::DeployError;
use crate::deploy::limits::{GLANCE, SETTLE};
use crate::deploy::manifest::{Applied, ResourceKind};
use crate::deploy::plan::Consent;
use crate::deploy::step::{Operation, Step, Switch};

impl DeployTarget {
    pub(super) async fn execute(
        &self,
        step: &Step,
        session: &mut Session,
        consent: Consent,
    ) -> Result<(), DeployError> {
        let (cluster, name) = (&self.cluster, step.name.as_str());
        match &step.operation {
            Operation::Record | Operation::Redefine(_, None) => {}
            Operation::CreateTopic(topic) => {
                cluster.create_topic(topic, false).await?;
                self.await_topic(name, true).await?;
            }
            Operation::AlterTopic(changes) => cluster.alter_topic(name, changes).await?,
            Operation::AddPartitions(count) => cluster.add_partitions(name, *count).await?,
            Operation::DeleteTopic => {
                cluster.delete_topic(name).await?;
                self.await_topic(name, false).await?;
            }
            Operation::PutSchema(schema) => {
                if let Some(level) = &schema.compatibility {
                    self.registry()?.set_compatibility(name, level).await?;
                }
                self.registry()?
                    .register(name, schema.kind, &schema.text, &[])
                    .await?;
            }
            Operation::DeleteSubject => {
                self.registry()?.delete(name, None, false).await?;
            }
            Operation::Define(definition) => session.define(definition).await?,
            Operation::Redefine(_, Some(Switch { changed, planned })) => {
                let replaced = session.redefine(changed, planned, consent.data_loss).await;
                replaced.map_err(|error| match error.confirmed {
                    Some(_) => DeployError::Shortfall(error.message),
                    None => error.into(),
                })?;
            }
            Operation::Extend(source, is_unwritten) => {
                Box::pin(session.extend(source, *is_unwritten)).await?;
            }
            Operation::Undefine => session.undefine(name).await?,
            Operation::PutConnector(config) => {
                self.connect_client()?
                    .call(
                        Method::PUT,
                        &["connectors", name, "config"],
                        "",
                        Some(&json!(config)),
                    )
                    .await?;
            }
            Operation::DeleteConnector => {
                self.connect_client()?
                    .send(Method::DELETE, &["connectors", name], "", None)
                    .await?;
            }
            Operation::PutAlert(rule) => {
                RuleStore::create(cluster)
                    .await?
                    .put_rule(rule, None)
                    .await?;
            }
            Operation::DeleteAlert => RuleStore::create(cluster).await?.delete_rule(name).await?,
        }
        Ok(())
    }

    /// Ends the replacements that an interrupted apply has left.
    pub(super) async fn end_replacements(&self, applied: &Applied) -> Result<(), DeployError> {
        let names = applied.claimed(ResourceKind::Definition);
        let names = Vec::from_iter(names.filter(|_| applied.previous.is_some()));
        let mut session = self.session(PathBuf::new());
        Ok(Box::pin(session.end_replacements(&names)).await?)
    }

    /// Brokers of Apache Kafka learn of a change a moment after the controller has confirmed it.
    async fn await_topic(&self, name: &str, exists: bool) -> Result<(), DeployError> {
        let began = Instant::now();
        while self.cluster.find_topic(name).await?.is_some() != exists && began.elapsed() < SETTLE {
            sleep(GLANCE).await;
        }
        Ok(())
    }
}
