//! The records that connectors still need, so that the default retention keeps them. See `docs/adr/0081-retention-holds.md`.

use std::collections::BTreeSet;

use mainstem_client::{Cluster, OffsetSpec};
use mainstem_jobs::NeededTopics;
use mainstem_plugin::Properties;
use regex::Regex;

use crate::error::RequestError;
use crate::plan::{GROUP, group};
use crate::topics::{Names, Topics};

/// Follows the connectors of a cluster. It needs no worker.
pub struct ConnectorNeeds {
    names: Names,
    topics: Option<Topics>,
}

impl ConnectorNeeds {
    /// See [`crate::ConnectOptions::topic_prefix`].
    pub fn new(topic_prefix: &str) -> Self {
        Self {
            names: Names::new(topic_prefix),
            topics: None,
        }
    }

    /// Sinks need their unread input. The topics of a CDC source have the current rows of its tables.
    pub async fn read(
        &mut self,
        cluster: &Cluster,
    ) -> Result<Vec<NeededTopics>, impl std::error::Error + use<>> {
        let topics = match self.topics.take() {
            Some(topics) if topics.is_following().await? => Some(topics),
            _ => Topics::open(cluster, &self.names).await?,
        };
        let Some(topics) = topics else {
            return Ok::<_, RequestError>(Vec::new());
        };
        topics.configs.reach(OffsetSpec::LastStable).await?;
        let all = Vec::from_iter(cluster.topics().await?.into_iter().map(|it| it.name));
        let needs = topics.configs.read(|configs| {
            // Apache's workers expect Kafka's retention.
            let ours = configs.all().filter(|_| configs.are_ours());
            let needs = ours.map(|(name, definition)| {
                let used = topics.statuses.read(|it| it.topics(name).clone());
                needs_of(name, &definition.properties, used, &all)
            });
            Vec::from_iter(needs)
        });
        self.topics = Some(topics);
        Ok(needs)
    }
}

/// `used` are the topics that its tasks have reported. They cover names that come from a config provider.
fn needs_of(
    name: &str,
    properties: &Properties,
    mut used: BTreeSet<String>,
    all: &[String],
) -> NeededTopics {
    let text = |option: &str| properties.get(option).map_or("", |it| it.trim());
    let (listed, pattern) = (text("topics"), text("topics.regex"));
    let is_sink = !listed.is_empty() || !pattern.is_empty();
    if is_sink {
        if let Ok(regex) = Regex::new(&format!("^(?:{pattern})$"))
            && !listed.contains("${")
            && !pattern.contains("${")
        {
            used = all
                .iter()
                .filter(|it| regex.is_match(it))
                .cloned()
                .collect();
        }
        used.extend(
            listed
                .split(',')
                .map(|it| it.trim().to_owned())
                .filter(|it| !it.is_empty()),
        );
    } else {
        // An outbox has events instead of rows.
        let has_rows = !text("topic.prefix").is_empty()
            && !properties
                .values()
                .any(|it| it.trim().ends_with("EventRouter"));
        let metadata = format!("{}.transaction", text("topic.prefix"));
        used.retain(|it| has_rows && !it.starts_with("__") && *it != metadata);
    }
    NeededTopics {
        job: Some(name.to_owned()),
        group: is_sink.then(|| group(name, Some(text(GROUP)).filter(|it| !it.is_empty()))),
        topics: used.into_iter().collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sink_needs_its_input_and_a_capture_its_tables() {
        let all = ["orders", "other", "shop.public.t"].map(str::to_owned);
        let used = [
            "__debezium-heartbeat.shop",
            "shop.public.t",
            "shop.transaction",
        ]
        .map(str::to_owned);
        for (options, group, topics) in [
            (
                &[("topics", "a, b")][..],
                Some("connect-c"),
                &["a", "b"][..],
            ),
            (
                &[("topics.regex", "o.*"), (GROUP, "g")],
                Some("g"),
                &["orders", "other"],
            ),
            (&[("topic.prefix", "shop")], None, &["shop.public.t"]),
            (
                &[
                    ("topic.prefix", "shop"),
                    ("transforms.o.type", "a.EventRouter"),
                ],
                None,
                &[],
            ),
            (&[("topic", "lines")], None, &[]),
        ] {
            let properties = options
                .iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
            let found = needs_of("c", &properties.collect(), used.clone().into(), &all);
            assert_eq!(found.group.as_deref(), group, "{options:?}");
            assert_eq!(found.topics, topics, "{options:?}");
        }
    }
}
