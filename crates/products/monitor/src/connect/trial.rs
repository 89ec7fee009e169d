//! Asks Connect to try a configuration on a few records.

use reqwest::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::secrets::Properties;
use super::{ConnectClient, ConnectError};

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ConnectorTrial {
    /// How many records were tried.
    pub records: usize,
    /// Each assumes that the fixes before it are applied.
    pub problems: Vec<TrialProblem>,
    /// What the trial covers, and what it leaves open.
    pub notes: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct TrialProblem {
    pub message: String,
    /// The options that solve it. Empty if the user has to decide.
    pub fix: Properties,
}

impl ConnectClient {
    /// Stores nothing. Apache Kafka Connect has no trials, and gets a note instead.
    pub async fn try_out(&self, config: &Value) -> Result<ConnectorTrial, ConnectError> {
        let tried = self
            .send(Method::POST, &["connector-trials"], "", Some(config))
            .await?;
        let tried = tried.and_then(|tried| serde_json::from_value(tried).ok());
        Ok(tried.unwrap_or_else(|| ConnectorTrial {
            notes: vec!["This Connect can't try a connector before it is created.".to_owned()],
            ..ConnectorTrial::default()
        }))
    }
}
