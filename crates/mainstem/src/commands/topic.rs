//! `mainstem topic …`

mod restore;
mod trim;
mod undelete;

use std::collections::BTreeMap;
use std::time::Duration;

use mainstem_access::own_names;
use mainstem_client::{
    ClientError, Cluster, ConfigChange, NewTopic, OffsetSpec, PartitionDetail, TopicDetail,
};
use mainstem_protocol::{ErrorCode, Str};
use serde_json::{Value, json};

use super::{connect, existing_topic};
use crate::advice::Asked;
use crate::cli::{Global, TopicCommand, retention_ms};
use crate::confirm::confirm;
use crate::failure::Failure;
use crate::output::{Column, bytes, counted, rows, say, warn};

/// How long a command waits for the offsets of a partition whose leader is gone. A failover takes less.
const FAILOVER_WAIT: Duration = Duration::from_secs(3);
pub(super) const MIN_ISR: &str = "min.insync.replicas";

pub(crate) async fn run(global: &Global, command: TopicCommand) -> Result<(), Failure> {
    let cluster = connect(global).await?;
    match command {
        TopicCommand::Create {
            name,
            partitions,
            replication_factor,
            retention,
            configs,
            if_not_exists,
            dry_run,
        } => {
            let configs = properties(&configs, &[], retention)?.into_iter().collect();
            let topic = NewTopic {
                name,
                partitions,
                replication_factor,
                configs,
            };
            let configs = topic.configs.iter();
            let configs = configs.map(|(name, value)| (name.as_str(), value.as_str()));
            let asked = Asked::topic(&topic.name).with_properties(configs);
            let done = match cluster.create_topic(&topic, dry_run).await {
                Err(error)
                    if if_not_exists && error.code() == Some(ErrorCode::TopicAlreadyExists) =>
                {
                    "already exists"
                }
                Err(error) => return Err(Failure::of_request(&error, &asked)),
                Ok(_) if dry_run => "can be created",
                Ok(_) => "created",
            };
            say(global, &format!("topic {} {done}", topic.name));
            Ok(())
        }
        TopicCommand::List { internal } => list(global, &cluster, internal).await,
        TopicCommand::Describe { name } => describe(global, &cluster, &name).await,
        TopicCommand::Alter {
            name,
            partitions,
            retention,
            set,
            unset,
        } => {
            let set = properties(&set, &unset, retention)?;
            alter(global, &cluster, &name, partitions, (set, unset)).await
        }
        TopicCommand::Restore(options) => restore::run(global, &cluster, &options).await,
        TopicCommand::Trim(options) => trim::run(global, &cluster, &options).await,
        TopicCommand::Delete { name } => delete(global, &cluster, &name).await,
        TopicCommand::Undelete { name, to, back } => {
            Box::pin(undelete::run(
                global,
                &cluster,
                (&name, to.as_deref()),
                back.get(),
            ))
            .await
        }
    }
}

/// The properties that `--set` and `--retention` ask for.
fn properties(
    set: &[String],
    unset: &[String],
    retention: Option<i64>,
) -> Result<Vec<(String, String)>, Failure> {
    const RETENTION: &str = "retention.ms";
    let all = set.iter().map(|config| split("--set ", config));
    let mut all = all.collect::<Result<Vec<_>, _>>()?;
    if let Some((name, time)) = all.iter().find(|(name, _)| name == "retention") {
        let advice = match retention_ms(time) {
            Ok(_) => format!("use --retention {time}"),
            Err(remedy) => format!("use --retention, and {remedy}"),
        };
        return Err(Failure::usage(
            format!("a topic has no property {name:?}"),
            advice,
        ));
    }
    if let Some(ms) = retention {
        let mut names = all.iter().map(|(name, _)| name).chain(unset);
        if names.any(|name| name == RETENTION) {
            let message = format!("--retention and another option both change {RETENTION}");
            return Err(Failure::usage(message, "remove one of them"));
        }
        all.push((RETENTION.to_owned(), ms.to_string()));
    }
    Ok(all)
}

/// The properties that are set, without those that are reset.
pub(super) fn values_of(changes: &[ConfigChange]) -> impl Iterator<Item = (&str, &str)> {
    changes.iter().filter_map(|change| match change {
        ConfigChange::Set(name, value) => Some((name.as_str(), value.as_str())),
        ConfigChange::Delete(_) | ConfigChange::Append(..) | ConfigChange::Subtract(..) => None,
    })
}

/// Splits `KEY=VALUE`. `option` is what comes before it on the command line.
pub(super) fn split(option: &str, config: &str) -> Result<(String, String), Failure> {
    let wrong = || {
        let name = config.trim();
        let name = if name.is_empty() {
            "retention.ms"
        } else {
            name
        };
        Failure::usage(
            format!("{config:?} is not KEY=VALUE"),
            format!("add the value: {option}{name}=VALUE"),
        )
    };
    let split = config.split_once('=');
    let (name, value) = split
        .filter(|(name, _)| !name.trim().is_empty())
        .ok_or_else(wrong)?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

/// Log start offset and log end offset of each partition.
type Bounds = BTreeMap<(Str, i32), (i64, i64)>;

/// On a cluster, it leaves out the partitions whose leaders are gone, and warns.
async fn bounds(cluster: &Cluster, topics: &[TopicDetail]) -> Result<Bounds, Failure> {
    let places: Vec<(Str, i32)> = topics
        .iter()
        .flat_map(|topic| {
            let name = Str::from(&topic.name);
            let partitions = topic.partitions.iter();
            partitions.map(move |partition| (name.clone(), partition.index))
        })
        .collect();
    let exact = async {
        let starts = cluster.offsets(&places, OffsetSpec::Earliest).await?;
        let mut ends = cluster.offsets(&places, OffsetSpec::Latest).await?;
        let both = starts.into_iter().map(|(place, start)| {
            let end = ends.remove(&place).unwrap_or(start);
            (place, (start, end))
        });
        Ok::<Bounds, ClientError>(both.collect())
    };
    if cluster.describe().await?.is_lone() {
        return Ok(exact.await?);
    }
    match tokio::time::timeout(FAILOVER_WAIT, exact).await {
        Ok(Err(error)) if error.is_retriable() => {}
        Ok(found) => return Ok(found?),
        Err(_) => {}
    }
    let available = async |spec| {
        cluster
            .available_offsets(topics, spec)
            .await
            .unwrap_or_default()
    };
    let starts = available(OffsetSpec::Earliest).await;
    let ends = available(OffsetSpec::Latest).await;
    let both = starts.into_iter().filter_map(|(place, start)| {
        let end = *ends.get(&place)?;
        Some((place, (start, end)))
    });
    let found: Bounds = both.collect();
    if let Ok(missing @ 1..) = i64::try_from(places.len().saturating_sub(found.len())) {
        let missing = counted(missing, "partition");
        warn(&format!(
            "no leader responds for {missing}, so those records aren't counted; see the nodes: mainstem cluster"
        ));
    }
    Ok(found)
}

/// Whether there is a figure for each partition that `needs` one.
fn is_whole<T>(
    all: &BTreeMap<(Str, i32), T>,
    topic: &TopicDetail,
    needs: fn(&PartitionDetail) -> bool,
) -> bool {
    let name = Str::from(&topic.name);
    let mut needed = topic.partitions.iter().filter(|it| needs(it));
    needed.all(|it| all.contains_key(&(name.clone(), it.index)))
}

/// The worst that is true of a partition. As in Kafka, the minimum ISR is at most the number of replicas.
pub(super) fn state(partition: &PartitionDetail, min_isr: Option<&str>) -> &'static str {
    let min_isr: usize = min_isr.and_then(|it| it.parse().ok()).unwrap_or(1);
    match partition.isr.len() {
        _ if partition.leader < 0 => "offline",
        in_sync if in_sync >= partition.replicas.len() => "online",
        in_sync if in_sync < min_isr => "under-min-isr",
        _ => "under-replicated",
    }
}

fn sum_of(all: &BTreeMap<(Str, i32), i64>, name: &str) -> i64 {
    let name = Str::from(name);
    let of_topic = all.range((name.clone(), i32::MIN)..=(name, i32::MAX));
    of_topic.map(|(_, of_partition)| of_partition).sum()
}

/// The offsets of each partition, without those that a restore has skipped. A slow node doesn't hold the command up for that.
async fn counts(cluster: &Cluster, bounds: &Bounds) -> BTreeMap<(Str, i32), i64> {
    let (mut counts, deadline) = (BTreeMap::new(), tokio::time::Instant::now() + FAILOVER_WAIT);
    for (place, &(start, end)) in bounds {
        let sealed = tokio::time::timeout_at(deadline, cluster.sealed(place, start..end)).await;
        counts.insert(place.clone(), end - start - sealed.unwrap_or(0));
    }
    counts
}

/// The size of one copy of each partition. `None` if this user isn't allowed to see it, or if a node doesn't respond.
async fn sizes(cluster: &Cluster) -> Result<Option<BTreeMap<(Str, i32), i64>>, Failure> {
    match cluster.partition_sizes().await {
        Ok(sizes) => Ok(Some(sizes)),
        Err(ClientError::Refused { .. } | ClientError::Unsupported { .. }) => Ok(None),
        Err(error) if error.is_retriable() => {
            warn(&format!("the sizes are unknown: {error}"));
            Ok(None)
        }
        Err(error) => Err(error.into()),
    }
}

async fn list(global: &Global, cluster: &Cluster, internal: bool) -> Result<(), Failure> {
    let columns = [
        Column("TOPIC", "topic", false),
        Column("PARTITIONS", "partitions", true),
        Column("REPLICAS", "replicas", true),
        Column("RECORDS", "records", true),
        Column("SIZE", "bytes", true),
    ];
    let mut table = Vec::new();
    let mut topics = cluster.topics().await?;
    topics.retain(|topic| internal || !topic.counts_as_internal());
    topics.sort_by(|left, right| left.name.cmp(&right.name));
    let counts = counts(cluster, &bounds(cluster, &topics).await?).await;
    let sizes = sizes(cluster).await?;
    for topic in topics {
        let replicas = topic
            .partitions
            .first()
            .map_or(0, |partition| partition.replicas.len());
        let records = is_whole(&counts, &topic, |_| true).then(|| sum_of(&counts, &topic.name));
        let sizes = sizes
            .as_ref()
            .filter(|sizes| is_whole(sizes, &topic, |it| it.leader < 0));
        table.push(vec![
            json!(topic.name),
            json!(topic.partitions.len()),
            json!(replicas),
            json!(records),
            sizes.map_or(Value::Null, |sizes| {
                bytes(global, sum_of(sizes, &topic.name))
            }),
        ]);
    }
    if table.is_empty() && !global.json {
        say(
            global,
            "there are no topics yet   ·   create one: mainstem topic create orders",
        );
    }
    Ok(rows(global, &columns, &table)?)
}

/// A topic's properties, and those that differ from the defaults as text. A user may see the partitions, but not these.
async fn configuration(
    cluster: &Cluster,
    name: &str,
) -> Result<(Vec<(String, String, bool)>, String), Failure> {
    let configs = match cluster.topic_config(name).await {
        Err(error) if error.is_denied() => {
            let text = "its configuration needs DESCRIBE_CONFIGS";
            return Ok((Vec::new(), text.to_owned()));
        }
        configs => configs?,
    };
    let own = configs.iter().filter(|(_, _, is_default)| !is_default);
    let own = Vec::from_iter(own.map(|(name, value, _)| format!("{name}={value}")));
    let text = match own.is_empty() {
        true => "default configuration".to_owned(),
        false => own.join(" "),
    };
    Ok((configs, text))
}

async fn describe(global: &Global, cluster: &Cluster, name: &str) -> Result<(), Failure> {
    let topic = existing_topic(cluster, name).await?;
    let (configs, own) = configuration(cluster, name).await?;
    if !global.json {
        let mirror = if cluster.is_mirror(name).await? {
            " · a read-only mirror"
        } else {
            ""
        };
        say(
            global,
            &format!(
                "{name} · {} · id {} · {own}{mirror}",
                counted(
                    i64::try_from(topic.partitions.len()).unwrap_or(i64::MAX),
                    "partition"
                ),
                topic.id
            ),
        );
    }
    let columns = [
        Column("PART", "partition", true),
        Column("LEADER", "leader", true),
        Column("REPLICAS", "replicas", false),
        Column("IN SYNC", "isr", false),
        Column("START", "start", true),
        Column("END", "end", true),
        Column("RECORDS", "records", true),
        Column("STATE", "state", false),
    ];
    // With one replica, the leader's column already shows the state.
    let is_replicated = topic.partitions.iter().any(|it| it.replicas.len() > 1);
    let shown = columns.len() - usize::from(!is_replicated);
    let min_isr = configs.iter().find(|(name, ..)| name == MIN_ISR);
    let min_isr = min_isr.map(|(_, value, _)| value.as_str());
    let mut table = Vec::new();
    let bounds = bounds(cluster, std::slice::from_ref(&topic)).await?;
    let counts = counts(cluster, &bounds).await;
    for partition in &topic.partitions {
        let found = bounds.get(&(Str::from(name), partition.index));
        let row = [
            json!(partition.index),
            json!(partition.leader),
            json!(partition.replicas),
            json!(partition.isr),
            json!(found.map(|(start, _)| start)),
            json!(found.map(|(_, end)| end)),
            json!(counts.get(&(Str::from(name), partition.index))),
            // Without a quorum, the metadata still names a dead leader.
            match found.is_none() && partition.leader >= 0 {
                true => json!("unreachable"),
                false => json!(state(partition, min_isr)),
            },
        ];
        table.push(row[..shown].to_vec());
    }
    Ok(rows(global, &columns[..shown], &table)?)
}

async fn alter(
    global: &Global,
    cluster: &Cluster,
    name: &str,
    partitions: Option<i32>,
    (set, unset): (Vec<(String, String)>, Vec<String>),
) -> Result<(), Failure> {
    if partitions.is_none() && set.is_empty() && unset.is_empty() {
        return Err(Failure::usage(
            "there is nothing to change",
            "add --set KEY=VALUE, --unset KEY or --partitions N",
        ));
    }
    existing_topic(cluster, name).await?;
    let set = set.into_iter();
    let mut changes: Vec<_> = set
        .map(|(name, value)| ConfigChange::Set(name, value))
        .collect();
    changes.extend(unset.into_iter().map(ConfigChange::Delete));
    let asked = Asked::topic(name).with_properties(values_of(&changes));
    let failed = |error| Failure::of_request(&error, &asked);
    if !changes.is_empty() {
        let altered = cluster.alter_topic(name, &changes).await;
        altered.map_err(failed)?;
    }
    if let Some(count) = partitions {
        let added = cluster.add_partitions(name, count).await;
        added.map_err(failed)?;
        warn(
            "keys move to other partitions, so readers can get a key's new records before its old ones",
        );
    }
    say(global, &format!("topic {name} changed"));
    Ok(())
}

/// The topic with all views and sinks. A cluster of Apache Kafka has it, too, if it has workers.
const DEFINITIONS: &str = own_names::DEFINITIONS_TOPIC;

async fn delete(global: &Global, cluster: &Cluster, name: &str) -> Result<(), Failure> {
    let topic = existing_topic(cluster, name).await?;
    if name == DEFINITIONS {
        return Err(Failure::No {
            message: format!("{name} has the definitions of all sources, views and sinks"),
            hint: Some("remove them one by one: mainstem sql -e \"DROP ...\"".to_owned()),
        });
    }
    let bounds = bounds(cluster, std::slice::from_ref(&topic)).await?;
    let records = sum_of(&counts(cluster, &bounds).await, name);
    if cluster.is_mirror(name).await? {
        warn(
            "this is a mirror; it is copied again if its source still has it, unless mirror alter --exclude leaves it out",
        );
    }
    confirm(
        global,
        &format!("delete topic {name} and its {}", counted(records, "record")),
    )
    .await?;
    if existing_topic(cluster, name).await?.id != topic.id {
        return Err(Failure::no(format!(
            "topic {name} isn't deleted, because another client has replaced it meanwhile"
        )));
    }
    let deleted = cluster.delete_topic(name).await;
    deleted.map_err(|error| Failure::of_request(&error, &Asked::topic(name)))?;
    say(global, &format!("topic {name} deleted"));
    Ok(())
}
