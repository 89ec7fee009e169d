//! Plans changes of a topic. Counts are differences of offsets, so compaction and transactions make them upper bounds.

use std::collections::BTreeMap;

use mainstem_access::{Operation, Resource};
use mainstem_client::{
    Cluster, ConfigChange, ConfigEntry, ConfigTarget, OffsetSpec, TopicDetail, when,
};
use mainstem_monitor::flow::{self, FlowKind, FlowNode};
use mainstem_protocol::Str;
use mainstem_sql::require_topic;

use super::step::{Offsets, Premise, Step};
use super::{Plan, counted};
use crate::api::topic::{no_such_topic, refuse_internal};
use crate::console::UserConsole;
use crate::http::ApiError;

const POLICY: &str = "cleanup.policy";

struct Target {
    cluster: Cluster,
    topic: TopicDetail,
}

pub(super) async fn configure(
    console: &UserConsole,
    name: &str,
    config: BTreeMap<String, Option<String>>,
) -> Result<Plan, ApiError> {
    let (target, mut plan) = Target::find(console, name, Operation::AlterConfigs).await?;
    let resource = ConfigTarget::Topic(name.to_owned());
    let change = |(option, value): (String, Option<String>)| match value {
        Some(value) => ConfigChange::Set(option, value),
        None => ConfigChange::Delete(option),
    };
    let changes: Vec<_> = config.clone().into_iter().map(change).collect();
    target
        .cluster
        .alter_configs(&resource, &changes, true)
        .await?;
    let before = target.cluster.configs(&resource, None).await?;
    let mut after = before.clone();
    for entry in &mut after {
        if let Some(value) = config.get(&entry.name) {
            entry.value = value.clone().or_else(|| entry.inherited.clone());
        }
    }
    for option in config.keys() {
        let [old, new] = [&before, &after].map(|all| value(all, option).unwrap_or("the default"));
        plan.effects
            .push(format!("{option} changes from {old} to {new}."));
    }
    plan.losses = target
        .retention_losses(&Retention::of(&before), &Retention::of(&after))
        .await?;
    // Brokers name no inherited value if it is set in another unit, as by log.retention.hours.
    let is_unknown = |option: &str| config.contains_key(option) && value(&after, option).is_none();
    if ["retention.ms", "retention.bytes", POLICY]
        .into_iter()
        .any(is_unknown)
    {
        let loss = "All records that the cluster's default doesn't keep. See log.retention in a node's config.";
        plan.losses.push(loss.to_owned());
    }
    plan.steps.push(Step::Configure(name.to_owned(), changes));
    Ok(plan)
}

pub(super) async fn grow(console: &UserConsole, name: &str, total: i32) -> Result<Plan, ApiError> {
    let (target, mut plan) = Target::find(console, name, Operation::Alter).await?;
    let now = target.topic.partitions.len();
    if usize::try_from(total).unwrap_or(0) <= now {
        let what = format!("The topic has {} already.", counted(now, "partition"));
        return Err(ApiError::bad_request(what)
            .remedy("Choose a higher number. Partitions can't be removed."));
    }
    plan.effects.push(format!(
        "The topic grows from {now} to {total} partitions. They can't be removed again."
    ));
    plan.losses.push(
        "Keys move to other partitions, so a key's new records may be read before its old ones."
            .to_owned(),
    );
    for user in users(console, name).await? {
        plan.effects.push(format!("{}.", user.sentence));
    }
    plan.steps.push(Step::AddPartitions(name.to_owned(), total));
    Ok(plan)
}

pub(super) async fn empty(console: &UserConsole, name: &str) -> Result<Plan, ApiError> {
    let (target, mut plan) = Target::find(console, name, Operation::Delete).await?;
    // Without this right, the node's refusal comes at the first partition.
    if console
        .rights()
        .allows(Operation::DescribeConfigs, Resource::topic(name))
    {
        let resource = ConfigTarget::Topic(name.to_owned());
        let config = target.cluster.configs(&resource, Some(POLICY)).await?;
        if value(&config, POLICY) == Some("compact") {
            return Err(ApiError::conflict("A compacted topic can't be emptied.")
                .remedy("Set cleanup.policy to compact,delete first, or delete the topic."));
        }
    }
    let users = users(console, name).await?;
    let ends = target.offsets(OffsetSpec::Latest).await?;
    plan.losses.extend(target.loss_before(&ends).await?);
    plan.losses.extend(users.iter().filter_map(User::unread));
    plan.effects.extend(
        [
            "The topic and its config stay, and its offsets keep counting.",
            "Records that arrive after this preview stay.",
            "Views and sinks keep the rows that they have made from the records.",
        ]
        .map(str::to_owned),
    );
    plan.steps.extend(
        ends.into_iter()
            .map(|(place, before)| Step::DeleteRecords { place, before }),
    );
    Ok(plan)
}

pub(super) async fn delete(console: &UserConsole, name: &str) -> Result<Plan, ApiError> {
    let needed = match console
        .rights()
        .allows(Operation::Delete, Resource::CLUSTER)
    {
        true => Operation::Describe,
        false => Operation::Delete,
    };
    let (target, mut plan) = Target::find(console, name, needed).await?;
    let users = users(console, name).await?;
    let ends = target.offsets(OffsetSpec::Latest).await?;
    plan.losses.extend(target.loss_before(&ends).await?);
    plan.losses.push("The topic's config, the offsets of its readers, and any records that arrive until you confirm.".to_owned());
    for user in users {
        plan.losses.push(
            user.unread()
                .unwrap_or_else(|| format!("{}.", user.sentence)),
        );
    }
    plan.effects.push(
        "Its schemas and ACLs stay. A producer that still runs may create the topic again."
            .to_owned(),
    );
    plan.steps.push(Step::DeleteTopic(name.to_owned()));
    Ok(plan)
}

impl Target {
    /// The plan starts with the check that the topic is still the same.
    async fn find(
        console: &UserConsole,
        name: &str,
        needed: Operation,
    ) -> Result<(Self, Plan), ApiError> {
        require_topic(console.rights(), needed, name)?;
        let cluster = console.cluster().await?;
        let topic = cluster
            .find_topic(name)
            .await?
            .ok_or_else(|| no_such_topic(name))?;
        refuse_internal(console, &topic)?;
        let premise = Premise::Topic {
            name: name.to_owned(),
            id: topic.id.clone(),
        };
        let plan = Plan {
            steps: vec![Step::Expect(premise)],
            ..Plan::default()
        };
        Ok((Self { cluster, topic }, plan))
    }

    async fn offsets(&self, spec: OffsetSpec) -> Result<Offsets, ApiError> {
        let name = Str::from(&self.topic.name);
        let places: Vec<_> = self
            .topic
            .partitions
            .iter()
            .map(|it| (name.clone(), it.index))
            .collect();
        Ok(self.cluster.offsets(&places, spec).await?)
    }

    async fn records_before(&self, ends: &Offsets) -> Result<i64, ApiError> {
        let starts = self.offsets(OffsetSpec::Earliest).await?;
        let counts = starts
            .iter()
            .filter_map(|(place, start)| Some((ends.get(place)? - start).max(0)));
        Ok(counts.fold(0, i64::saturating_add))
    }

    async fn loss_before(&self, ends: &Offsets) -> Result<Option<String>, ApiError> {
        let records = self.records_before(ends).await?;
        Ok((records > 0).then(|| {
            format!(
                "Up to {} in {}.",
                counted(records, "record"),
                counted(ends.len(), "partition")
            )
        }))
    }

    async fn retention_losses(
        &self,
        old: &Retention,
        new: &Retention,
    ) -> Result<Vec<String>, ApiError> {
        let mut losses = Vec::new();
        if new.ms < old.ms {
            let oldest = when::now_ms().saturating_sub(new.ms).max(0);
            let mut ends = self.offsets(OffsetSpec::Latest).await?;
            ends.extend(self.offsets(OffsetSpec::Time(oldest)).await?);
            losses.push(match self.records_before(&ends).await? {
                0 => "Records expire sooner. None is old enough yet.".to_owned(),
                records => format!(
                    "Up to {} older than the new retention.",
                    counted(records, "record")
                ),
            });
        }
        if new.bytes < old.bytes {
            losses.push(format!(
                "The oldest records of each partition that exceeds {}.",
                counted(new.bytes, "byte")
            ));
        }
        if new.is_compacted && !old.is_compacted {
            losses.push("All but the newest record of each key, and all records without a key. New records need a key.".to_owned());
        }
        Ok(losses)
    }
}

/// The limits that are in effect. `i64::MAX` stands for none.
struct Retention {
    ms: i64,
    bytes: i64,
    is_compacted: bool,
}

impl Retention {
    fn of(config: &[ConfigEntry]) -> Self {
        let policy = value(config, POLICY).unwrap_or_default();
        let limit = |option: &str| {
            let limit = value(config, option).and_then(|text| text.trim().parse::<i64>().ok());
            limit
                .filter(|limit| *limit >= 0 && policy.contains("delete"))
                .unwrap_or(i64::MAX)
        };
        Self {
            ms: limit("retention.ms"),
            bytes: limit("retention.bytes"),
            is_compacted: policy.contains("compact"),
        }
    }
}

fn value<'a>(config: &'a [ConfigEntry], option: &str) -> Option<&'a str> {
    config
        .iter()
        .find(|entry| entry.name == option)?
        .value
        .as_deref()
}

/// Something that reads or writes a topic.
struct User {
    /// `The group billing reads it`
    sentence: String,
    lag: u64,
}

impl User {
    fn unread(&self) -> Option<String> {
        (self.lag > 0).then(|| {
            format!(
                "{}, and misses {}.",
                self.sentence,
                counted(self.lag, "unread record")
            )
        })
    }
}

/// Call it before reading the log ends. Otherwise a lag could exceed the records that are lost.
async fn users(console: &UserConsole, topic: &str) -> Result<Vec<User>, ApiError> {
    console.refresh().await;
    let (snapshot, topic) = (console.snapshot().await?, FlowKind::Topic.node(topic));
    let user = |node: &FlowNode, verb: &str, lag: Option<u64>| {
        let noun = match node.kind {
            FlowKind::View => "view",
            FlowKind::Sink => "sink",
            FlowKind::Connector => "connector",
            FlowKind::Group => "group",
            _ => "client",
        };
        User {
            sentence: format!("The {noun} {} {verb} it", node.name),
            lag: lag.unwrap_or(0),
        }
    };
    let edges = flow::edges(&snapshot);
    let readers = edges
        .iter()
        .filter(|it| it.from == topic)
        .map(|it| user(&it.to, "reads", it.lag));
    let writers = edges
        .iter()
        .filter(|it| it.to == topic)
        .map(|it| user(&it.from, "writes", None));
    Ok(readers.chain(writers).collect())
}
