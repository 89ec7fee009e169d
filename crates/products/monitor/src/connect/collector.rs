//! Polls Connect. Without connectors, a round is one request.

use std::collections::BTreeMap;

use futures::future::join_all;
use reqwest::Method;
use serde_json::Value;

use super::limits::REQUESTS_AT_ONCE;
use super::secrets::SecretConfig;
use super::{ConnectClient, ConnectError, status, text};
use crate::model::Connector;
use crate::slope::RecordRates;

pub struct ConnectorCollector {
    client: ConnectClient,
    /// The secret options of each class in use.
    passwords: BTreeMap<String, Vec<String>>,
    meters: BTreeMap<String, RecordRates<3>>,
}

impl ConnectorCollector {
    pub fn new(client: ConnectClient) -> Self {
        Self {
            client,
            passwords: BTreeMap::new(),
            meters: BTreeMap::new(),
        }
    }

    /// All connectors, sorted by name.
    pub async fn collect(&mut self, at_ms: i64) -> Result<Vec<Connector>, ConnectError> {
        let all = self
            .client
            .call(
                Method::GET,
                &["connectors"],
                "expand=info&expand=status",
                None,
            )
            .await?;
        let mut listed: Vec<_> = all.as_object().into_iter().flatten().collect();
        listed.sort_by_key(|(name, _)| *name);
        self.meters.retain(|name, _| all.get(name).is_some());
        self.passwords
            .retain(|known, _| listed.iter().any(|(_, entry)| class(entry) == known));
        for (_, entry) in &listed {
            if !self.passwords.contains_key(class(entry)) {
                self.passwords.insert(
                    class(entry).to_owned(),
                    self.client.passwords(class(entry)).await?,
                );
            }
        }
        let mut connectors = Vec::new();
        for part in listed.chunks(REQUESTS_AT_ONCE) {
            for (mut connector, counts) in
                join_all(part.iter().map(|(name, entry)| self.describe(name, entry))).await
            {
                let meter = self.meters.entry(connector.name.clone()).or_default();
                [
                    connector.in_rate,
                    connector.out_rate,
                    connector.dead_letter_rate,
                ] = meter.add(at_ms, counts);
                connectors.push(connector);
            }
        }
        Ok(connectors)
    }

    async fn describe(&self, name: &str, entry: &Value) -> (Connector, [Option<f64>; 3]) {
        let passwords = self
            .passwords
            .get(class(entry))
            .map_or(&[][..], Vec::as_slice);
        let config = SecretConfig::new(&entry["info"]["config"], passwords);
        let summary = self.optional(name, "summary").await;
        let used = self.optional(name, "topics").await.unwrap_or_default();
        let status = summary.as_ref().unwrap_or(&entry["status"]);
        let counts = ["read", "written", "bad_records"].map(|count| status[count].as_f64());
        (
            status::describe(name, &config, status, &used[name]["topics"]),
            counts,
        )
    }

    /// The dead letters that are neither redriven nor dismissed. Apache Kafka Connect can't tell.
    pub(crate) async fn letters_waiting(&self, name: &str) -> Result<Option<u64>, ConnectError> {
        let path = ["connectors", name, "redrive"];
        let found = self.client.send(Method::GET, &path, "", None).await?;
        Ok(found.and_then(|found| found["waiting"].as_u64()))
    }

    /// Apache Kafka Connect has no summary, and may refuse to track topics.
    async fn optional(&self, name: &str, resource: &str) -> Option<Value> {
        self.client
            .send(Method::GET, &["connectors", name, resource], "", None)
            .await
            .ok()?
    }
}

fn class(entry: &Value) -> &str {
    text(&entry["info"]["config"]["connector.class"])
}
