//! Deletes topics for `DROP` and `CREATE`, after their rows are saved for a week. See `docs/adr/0083-loads-and-the-trash.md`.

use mainstem_access::Operation;
use mainstem_client::load::TopicScan;
use mainstem_client::{Cluster, NewTopic, TopicDetail};
use mainstem_exec::topics::{OF_TABLE, SQL_HEADER};
use mainstem_syntax::error::SqlError;

use super::Session;
use crate::catalog::definitions::Catalog;
use crate::catalog::permission::allows_topic;
use crate::jobs::traces;

impl Session {
    /// Returns the line for the user.
    pub(super) async fn delete_topic(&mut self, topic: &str) -> Result<String, SqlError> {
        let way_back = self.move_to_trash(topic).await?;
        Ok(format!("deleted topic {topic}{way_back}"))
    }

    /// The same, but the topic returns with its partitions and settings. So a new table with its name can be queried at once.
    pub(super) async fn empty_topic(&mut self, topic: &TopicDetail) -> Result<String, SqlError> {
        let (cluster, name) = (self.connected().await?.cluster.clone(), &topic.name);
        let configs = cluster
            .topic_configs(&[name])
            .await?
            .into_values()
            .flatten();
        let own = configs
            .filter(|it| it.source == "topic")
            .filter_map(|it| Some((it.name, it.value?)));
        let new = NewTopic {
            name: name.clone(),
            partitions: i32::try_from(topic.partitions.len()).ok(),
            replication_factor: None,
            configs: own.collect(),
        };
        let way_back = self.move_to_trash(name).await?;
        cluster.create_topic_if_missing(&new).await?;
        Ok(format!("emptied topic {name}{way_back}"))
    }

    async fn move_to_trash(&mut self, topic: &str) -> Result<String, SqlError> {
        let (cluster, user) = (self.connected().await?.cluster.clone(), self.user().await?);
        let way_back = traces::save_rows(&cluster, topic).await?;
        traces::delete_topic(&user, topic).await?;
        Ok(way_back.map(|it| format!("; {it}")).unwrap_or_default())
    }

    /// The topic of a table, if it goes with the table: SQL has created it, and has written each of its records.
    pub(super) async fn private_topic(
        &mut self,
        name: &str,
        all: &Catalog,
    ) -> Result<Option<TopicDetail>, SqlError> {
        let Some(topic) = all.topic_of(name).filter(|it| {
            all.over(it).count() == 1 && allows_topic(&self.rights, Operation::Delete, it)
        }) else {
            return Ok(None);
        };
        let cluster = &self.connected().await?.cluster;
        let Some(found) = cluster.find_topic(topic).await? else {
            return Ok(None);
        };
        if !has_settings_of_table(cluster, topic).await? {
            return Ok(None);
        }
        let (mut scan, mut has_rows) = (TopicScan::begin(cluster, topic).await?, false);
        while let Some(records) = scan.next().await? {
            if !records
                .iter()
                .all(|record| record.headers.iter().any(|it| it.0 == SQL_HEADER))
            {
                return Ok(None);
            }
            has_rows = true;
        }
        Ok(has_rows.then_some(found))
    }
}

/// True if the topic has the settings with which SQL creates that of a table.
pub(super) async fn has_settings_of_table(
    cluster: &Cluster,
    topic: &str,
) -> Result<bool, SqlError> {
    let configs = cluster.topic_configs(&[topic]).await?;
    Ok(OF_TABLE.iter().all(|(name, value)| {
        configs
            .values()
            .flatten()
            .any(|it| it.name == *name && it.value.as_deref() == Some(*value))
    }))
}
