//! Finds the captured tables that the rows of a sink come from, so that it doesn't write to them.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_client::{Cluster, ClusterOptions, LogTable, TableError};
use mainstem_jobs::limits::RESTART;
use mainstem_jobs::worker::Lost;
use mainstem_sinks::CapturedTable;

use crate::catalog::definitions::Catalog;
use crate::catalog::definitions::connectors::tables_topic;

/// The topics of those tables, by their source.
#[derive(Default)]
pub(crate) struct UpstreamTopics(BTreeMap<String, BTreeSet<String>>);

impl UpstreamTopics {
    pub(crate) fn of(names: &[String], catalog: &Catalog) -> Self {
        let mut found = Self::default();
        for name in catalog.origins(names.iter().cloned()) {
            if let Some(topic) = catalog.topic_of(&name)
                && let Some(source) = catalog.database_of(topic)
            {
                found
                    .0
                    .entry(source.to_owned())
                    .or_default()
                    .insert(topic.to_owned());
            }
        }
        found
    }

    /// Waits for as long as the descriptions can't be read.
    pub(crate) async fn tables(&self, cluster: &ClusterOptions) -> Vec<CapturedTable> {
        loop {
            match self.read(cluster).await {
                Ok(tables) => return tables,
                Err(error) => {
                    tracing::warn!(%error, "a sink waits, because the tables of its source can't be read");
                }
            }
            tokio::time::sleep(RESTART.1).await;
        }
    }

    async fn read(&self, cluster: &ClusterOptions) -> Result<Vec<CapturedTable>, Lost> {
        let mut tables = Vec::new();
        for (source, topics) in &self.0 {
            let cluster = Cluster::connect(cluster.clone()).await?;
            let descriptions = match LogTable::open(&cluster, &tables_topic(source)).await {
                Err(TableError::Missing { .. }) => continue,
                opened => opened?,
            };
            descriptions.read(|entries| {
                let all = entries.values().filter_map(|it| captured_table(it));
                tables.extend(all.filter(|it| topics.contains(&it.topic)));
            });
        }
        Ok(tables)
    }
}

fn captured_table(description: &[u8]) -> Option<CapturedTable> {
    let description: serde_json::Value = serde_json::from_slice(description).ok()?;
    let mut remarks = description["schema"]["parameters"].as_object()?.keys();
    remarks.find_map(|it| CapturedTable::from_remark(it))
}
