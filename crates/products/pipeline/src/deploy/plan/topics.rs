//! Steps for topics. A pipeline manages only the properties that its files set or have set.

use mainstem_client::{ConfigChange, NewTopic};

use super::{Goal, Planner, Risk, Time};
use crate::deploy::manifest::{Manifest, ResourceKind, TopicSpec};
use crate::deploy::observed::ObservedTopic;
use crate::deploy::step::{Action, Operation};

impl Planner<'_> {
    pub(super) fn remove_topics(&mut self, time: Time) {
        let wanted = self.wanted.resources();
        for name in self.applied.claimed(ResourceKind::Topic) {
            let Some(topic) = self.cluster.topics.get(name) else {
                continue;
            };
            let is_serving = self.serving().any(|it| it.topic() == Some(name));
            if wanted.contains(&ResourceKind::Topic.named(name))
                || is_serving != (time == Time::Last)
            {
                continue;
            }
            if self.goal == Goal::Delete {
                self.protect_readers(name);
            }
            if self.goal == Goal::Delete || self.wanted.used_topics().any(|used| used == name) {
                self.step(Action::Keep, "topic", name, Operation::Record);
                continue;
            }
            let readers = self.applications(name);
            self.delete_topic(name)
                .extend(readers.iter().map(|reader| format!("{reader} reads it")));
            if topic.has_records && self.goal == Goal::Apply {
                let cause = format!("topic {name} has records, and the files no longer have it");
                self.plan.object(
                    Risk::DataLoss,
                    cause,
                    "declare it with \"external: true\" to keep it",
                );
            }
        }
        if self.goal == Goal::DeleteWithData && time == Time::First {
            for name in self.applied.manifests().flat_map(Manifest::side_topics) {
                if self.cluster.topics.contains_key(&name) && !self.deleted.contains(&name) {
                    self.delete_topic(&name);
                }
            }
        }
    }

    pub(super) fn delete_topic(&mut self, name: &str) -> &mut Vec<String> {
        self.protect_readers(name);
        self.deleted.insert(name.to_owned());
        self.step(Action::Delete, "topic", name, Operation::DeleteTopic)
    }

    pub(super) fn put_topics(&mut self) {
        for (name, declared) in &self.wanted.topics {
            let mut spec = declared.clone();
            if self.cluster.lacks_contracts {
                spec.configs
                    .retain(|property, _| !property.starts_with("mainstem."));
                if declared.has_contract() {
                    self.plan.notes.push(format!("this cluster has no contracts, so topic {name} accepts any record; only Mainstem checks them"));
                }
            }
            let Some(topic) = self
                .cluster
                .topics
                .get(name)
                .filter(|_| !self.deleted.contains(name))
            else {
                self.create_topic(name, spec);
                continue;
            };
            if !self.owns(ResourceKind::Topic, name) {
                self.step(Action::Adopt, "topic", name, Operation::Record)
                    .push("it exists, and no pipeline owns it".to_owned());
            }
            self.alter_topic(name, &spec, topic);
            self.add_partitions(name, &spec, topic);
            self.change_key(name, &spec, topic);
        }
    }

    fn create_topic(&mut self, name: &str, spec: TopicSpec) {
        let partitions = spec.partitions.map(|count| format!("partitions: {count}"));
        let configs = spec
            .configs
            .iter()
            .map(|(property, value)| format!("{property}: {value}"));
        let details = partitions.into_iter().chain(configs).collect();
        let topic = NewTopic {
            name: name.to_owned(),
            partitions: spec.partitions,
            replication_factor: None,
            configs: spec.configs.into_iter().collect(),
        };
        *self.step(Action::Create, "topic", name, Operation::CreateTopic(topic)) = details;
    }

    fn alter_topic(&mut self, name: &str, spec: &TopicSpec, before: &ObservedTopic) {
        let (mut after, mut changes) = (before.clone(), Vec::new());
        let earlier = self
            .applied
            .manifests()
            .filter_map(|manifest| manifest.topics.get(name));
        for property in earlier.flat_map(|earlier| earlier.configs.keys()) {
            if !spec.configs.contains_key(property) && after.configs.remove(property).is_some() {
                changes.push(ConfigChange::Delete(property.clone()));
            }
        }
        for (property, value) in &spec.configs {
            let old = after.configs.insert(property.clone(), value.clone());
            if !old.is_some_and(|old| is_same_value(&old, value)) {
                changes.push(ConfigChange::Set(property.clone(), value.clone()));
            }
        }
        if changes.is_empty() {
            return;
        }
        if let Some(loss) = loss(before, &after).filter(|_| before.has_records) {
            self.plan.object(
                Risk::DataLoss,
                format!("topic {name} would {loss}"),
                "keep the current setting",
            );
        }
        let details = changes.iter().map(
            |(ConfigChange::Set(property, _)
             | ConfigChange::Delete(property)
             | ConfigChange::Append(property, _)
             | ConfigChange::Subtract(property, _))| {
                let [old, new] = [before, &after].map(|topic| {
                    topic
                        .configs
                        .get(property)
                        .map_or("default", String::as_str)
                });
                format!("{property}: {old} → {new}")
            },
        );
        let details = details.collect();
        *self.step(
            Action::Change,
            "topic",
            name,
            Operation::AlterTopic(changes),
        ) = details;
    }

    /// Producers choose the key, so only the pipeline's record changes. But the files announce that they will choose another one.
    fn change_key(&mut self, name: &str, spec: &TopicSpec, topic: &ObservedTopic) {
        let before = self.applied.last_finished().topics.get(name);
        let Some(before) = before.filter(|before| before.key != spec.key) else {
            return;
        };
        let [old, new] = [before, spec].map(|spec| match spec.key.is_empty() {
            true => "none".to_owned(),
            false => spec.key.join(", "),
        });
        let effect = if topic.partitions > 1 {
            Some("new records could overtake old ones in other partitions")
        } else {
            topic
                .has_policy("compact")
                .then_some("new records wouldn't replace old ones")
        };
        if let Some(effect) = effect.filter(|_| topic.has_records && !before.key.is_empty()) {
            let cause = format!("topic {name} has records with the key {old}, so {effect}");
            self.plan.object(
                Risk::Reordering,
                cause,
                "keep the key or move to a new topic",
            );
        }
        *self.step(Action::Change, "key of", name, Operation::Record) = vec![
            format!("{old} → {new}"),
            "producers must change too; existing records keep their keys".to_owned(),
        ];
    }

    fn add_partitions(&mut self, name: &str, spec: &TopicSpec, topic: &ObservedTopic) {
        let old = topic.partitions;
        let Some(new) = spec.partitions.filter(|new| *new != old) else {
            return;
        };
        let remedy = format!("write \"partitions: {old}\" or move to a new topic");
        if new < old {
            self.plan.object(
                Risk::Conflict,
                format!("topic {name} has {old} partitions, and can't shrink to {new}"),
                remedy,
            );
            return;
        }
        let mut rows = self
            .wanted
            .definitions
            .iter()
            .filter_map(|definition| definition.schema.as_ref());
        let is_keyed = !spec.key.is_empty()
            || topic.has_policy("compact")
            || rows.any(|rows| rows.topic == name && rows.is_table());
        if is_keyed && topic.has_records {
            let cause = format!(
                "keys of topic {name} would move to other partitions, so new records could overtake old ones"
            );
            self.plan.object(Risk::Reordering, cause, remedy);
        }
        self.step(Action::Change, "topic", name, Operation::AddPartitions(new))
            .push(format!("partitions: {old} → {new}"));
    }
}

/// Brokers return values in their own spelling: `1.0` for `1`, and lists without spaces.
fn is_same_value(one: &str, other: &str) -> bool {
    match (one.parse::<f64>(), other.parse::<f64>()) {
        (Ok(one), Ok(other)) => one.total_cmp(&other).is_eq(),
        _ => one
            .split(',')
            .map(str::trim)
            .eq(other.split(',').map(str::trim)),
    }
}

/// How new settings remove records that the old ones keep.
fn loss(before: &ObservedTopic, after: &ObservedTopic) -> Option<&'static str> {
    let shrinks = |property| {
        // -1 means no limit, and so does a policy that doesn't delete.
        let [old, new] = [before, after].map(|topic| {
            let value = topic.value(property).filter(|_| topic.has_policy("delete"));
            value
                .and_then(|value| value.parse().ok())
                .unwrap_or(u64::MAX)
        });
        new < old
    };
    let falls_back = |property| before.value(property).is_some() && after.value(property).is_none();
    if after.has_policy("compact") && !before.has_policy("compact") {
        Some("keep only the last record of each key")
    } else if after.has_policy("delete")
        && (falls_back("retention.ms") || falls_back("retention.bytes"))
    {
        Some("get the cluster's retention, which may be shorter")
    } else {
        (shrinks("retention.ms") || shrinks("retention.bytes"))
            .then_some("delete its records sooner")
    }
}
