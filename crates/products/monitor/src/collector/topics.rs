//! Collects topics. Offsets are read for every snapshot. Configurations take turns, because they are large and rarely change.

use std::collections::{BTreeMap, HashMap};

use mainstem_client::when::now_ms;
use mainstem_client::{ClientError, Cluster, ConfigEntry, LogUsage, OffsetSpec, TopicDetail};
use mainstem_protocol::Str;

use super::Failures;
use crate::limits::{CONFIGS_PER_REQUEST, RATE_WINDOW_MS};
use crate::model::{Int64, Part, Partition, Topic, TopicSettings};
use crate::slope::Slope;

type Offsets = BTreeMap<(Str, i32), i64>;

#[derive(Default)]
pub(super) struct TopicCollector {
    histories: HashMap<String, History>,
    is_mainstem: Option<bool>,
}

#[derive(Default)]
struct History {
    id: String,
    ends: Slope<RATE_WINDOW_MS>,
    /// The sum of the end offsets, and when it last changed.
    last_growth: Option<(i128, i64)>,
    config: Option<TopicSettings>,
    config_read_ms: Option<i64>,
}

impl TopicCollector {
    pub(super) async fn collect(
        &mut self,
        cluster: &Cluster,
        mut details: Vec<TopicDetail>,
        usage: &LogUsage,
        failures: &mut Failures,
    ) -> Vec<Topic> {
        cluster.hide_new_replicas(&mut details).await;
        details.sort_by(|a, b| a.name.cmp(&b.name));
        let mut before = std::mem::take(&mut self.histories);
        for topic in &details {
            let history = before
                .remove(&topic.name)
                .filter(|history| history.id == topic.id);
            self.histories.insert(
                topic.name.clone(),
                history.unwrap_or_else(|| History {
                    id: topic.id.clone(),
                    ..History::default()
                }),
            );
        }
        failures
            .attempt(Part::Configs, self.read_configs(cluster))
            .await;
        let starts = failures
            .attempt(
                Part::Offsets,
                cluster.available_offsets(&details, OffsetSpec::Earliest),
            )
            .await
            .unwrap_or_default();
        let ends = failures
            .attempt(
                Part::Offsets,
                cluster.available_offsets(&details, OffsetSpec::Latest),
            )
            .await
            .unwrap_or_default();
        let at_ms = now_ms();
        let mut topics: Vec<Topic> = details
            .into_iter()
            .map(|detail| describe(detail, &starts, &ends, usage))
            .collect();
        for topic in &mut topics {
            if let Some(history) = self.histories.get_mut(&topic.name) {
                history.complete(at_ms, topic);
            }
        }
        topics
    }

    /// Reads those of all new topics, and the stalest of the others.
    async fn read_configs(&mut self, cluster: &Cluster) -> Result<(), ClientError> {
        let has_holds = match self.is_mainstem {
            Some(known) => known,
            None => *self.is_mainstem.insert(cluster.is_mainstem().await?),
        };
        let mut stalest: Vec<_> = self.histories.iter_mut().collect();
        stalest.sort_by_key(|(_, history)| history.config_read_ms);
        stalest.truncate(
            stalest.partition_point(|(_, history)| history.config_read_ms.is_none())
                + CONFIGS_PER_REQUEST,
        );
        for batch in stalest.chunks_mut(CONFIGS_PER_REQUEST) {
            let names: Vec<&str> = batch.iter().map(|(name, _)| name.as_str()).collect();
            let found = cluster.topic_configs(&names).await?;
            for (name, history) in batch {
                history.config = found.get(*name).map(|entries| settings(entries, has_holds));
                history.config_read_ms = Some(now_ms());
            }
        }
        Ok(())
    }
}

impl History {
    fn complete(&mut self, at_ms: i64, topic: &mut Topic) {
        topic.config.clone_from(&self.config);
        let ends = topic
            .partitions
            .iter()
            .map(|partition| Some(i128::from(partition.end?.0)));
        let Some(end) = ends.sum::<Option<i128>>() else {
            return;
        };
        self.last_growth.take_if(|(last, _)| *last != end);
        let (_, since) = *self.last_growth.get_or_insert((end, at_ms));
        topic.idle_seconds = Some((at_ms - since).max(0) as f64 / 1000.0);
        topic.in_rate = self.ends.count(at_ms, end as f64);
        topic.out_rate = topic.in_rate.and(Some(0.0));
    }
}

fn describe(detail: TopicDetail, starts: &Offsets, ends: &Offsets, usage: &LogUsage) -> Topic {
    let name = Str::from(&detail.name);
    let is_internal = detail.counts_as_internal();
    let partitions = detail.partitions.into_iter().map(|partition| {
        let place = (name.clone(), partition.index);
        Partition {
            index: partition.index,
            leader: (partition.leader >= 0).then_some(partition.leader),
            replicas: partition.replicas,
            isr: partition.isr,
            start: starts.get(&place).copied().map(Int64),
            end: ends.get(&place).copied().map(Int64),
            bytes: usage
                .partitions
                .get(&place)
                .and_then(|&bytes| bytes.try_into().ok()),
        }
    });
    let partitions: Vec<Partition> = partitions.collect();
    let is_missing = |it: &Partition| it.leader.is_none() && it.bytes.is_none();
    Topic {
        is_internal,
        name: detail.name,
        id: detail.id,
        records: (partitions.iter())
            .try_fold(0, |sum: u64, it| Some(sum.saturating_add(it.records()?))),
        bytes: partitions
            .iter()
            .filter_map(|partition| partition.bytes)
            .reduce(u64::saturating_add)
            .filter(|_| !partitions.iter().any(is_missing)),
        partitions,
        ..Topic::default()
    }
}

fn settings(entries: &[ConfigEntry], has_holds: bool) -> TopicSettings {
    let value = |name| {
        entries
            .iter()
            .find(|entry| entry.name == name)
            .and_then(|entry| entry.value.as_deref())
            .unwrap_or_default()
    };
    let policy = value("cleanup.policy");
    // -1 means no limit, and doesn't parse.
    let limit = |name| {
        value(name)
            .parse()
            .ok()
            .filter(|_| policy.contains("delete"))
    };
    let changed = entries.iter().filter(|entry| entry.source == "topic");
    TopicSettings {
        retention_ms: limit("retention.ms"),
        retention_bytes: limit("retention.bytes"),
        retention_yields: has_holds
            && entries
                .iter()
                .any(|it| it.name == "retention.ms" && it.source == "default"),
        is_compacted: policy.contains("compact"),
        min_isr: value("min.insync.replicas").parse().ok(),
        uses_append_time: value("message.timestamp.type") == "LogAppendTime",
        changed: changed
            .filter_map(|entry| Some((entry.name.clone(), entry.value.clone()?)))
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_that_never_got_a_record_is_idle() {
        let mut history = History::default();
        for (at_ms, end, idle) in [(5_000, 0, 0.0), (65_000, 0, 60.0), (66_000, 1, 0.0)] {
            let mut topic = Topic::default();
            topic.partitions.push(Partition {
                end: Some(Int64(end)),
                ..Partition::default()
            });
            history.complete(at_ms, &mut topic);
            assert_eq!(topic.idle_seconds, Some(idle));
        }
    }
}
