//! `mainstem group …`

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mainstem_client::when::{now_ms, span};
use mainstem_client::{
    ClientError, Cluster, Consumer, ConsumerOptions, GroupDetail, Member, OffsetMove, OffsetSpec,
    ResetTo, Start, state_word,
};
use mainstem_protocol::Str;
use mainstem_stdx::nearest;
use serde_json::{Value, json};

use super::{connect, existing_topic};
use crate::cli::{Global, GroupCommand, ResetOptions, ResetTarget};
use crate::confirm::confirm;
use crate::failure::Failure;
use crate::output::{Column, counted, rows, say};

/// How long to wait for the record that says how old the lag is.
const RECORD_WAIT: Duration = Duration::from_millis(500);

pub(crate) async fn run(global: &Global, command: GroupCommand) -> Result<(), Failure> {
    let cluster = connect(global).await?;
    match command {
        GroupCommand::List => list(global, &cluster).await,
        GroupCommand::Describe { name } => describe(global, &cluster, &name).await,
        GroupCommand::Reset(options) => reset(global, &cluster, &options).await,
        GroupCommand::Delete { name } => {
            existing(&cluster, &name).await?;
            let committed = cluster.committed(&name).await?;
            confirm(
                global,
                &format!(
                    "delete group {name} and its {}",
                    counted(
                        i64::try_from(committed.len()).unwrap_or(i64::MAX),
                        "committed offset"
                    )
                ),
            )
            .await?;
            cluster.delete_group(&name).await?;
            say(global, &format!("group {name} deleted"));
            Ok(())
        }
    }
}

async fn existing(cluster: &Cluster, name: &str) -> Result<GroupDetail, Failure> {
    if let Some(group) = cluster.describe_group(name).await? {
        return Ok(group);
    }
    let groups = cluster.groups().await?;
    let hint = match nearest(name, groups.iter().map(|group| group.group.as_str())) {
        Some(near) => format!("did you mean \"{near}\"?"),
        None => "list the groups: mainstem group list".to_owned(),
    };
    Err(Failure::with_hint(
        format!("group \"{name}\" does not exist on {}", cluster.bootstrap()),
        hint,
    ))
}

async fn list(global: &Global, cluster: &Cluster) -> Result<(), Failure> {
    let columns = [
        Column("GROUP", "group", false),
        Column("STATE", "state", false),
        Column("TYPE", "type", false),
        Column("PROTOCOL", "protocol", false),
    ];
    let mut groups = cluster.groups().await?;
    groups.sort_by(|left, right| left.group.cmp(&right.group));
    let table: Vec<Vec<Value>> = groups
        .into_iter()
        .map(|group| {
            vec![
                json!(group.group),
                json!(state_word(&group.state)),
                json!(group.kind),
                json!(group.protocol_type),
            ]
        })
        .collect();
    if table.is_empty() && !global.json {
        say(
            global,
            "there are no groups yet   ·   start one: mainstem consume TOPIC --group NAME",
        );
    }
    Ok(rows(global, &columns, &table)?)
}

/// The lag in time: the age of the next record that the group will read.
async fn behind_ms(
    cluster: &Cluster,
    topic: &Str,
    partition: i32,
    offset: i64,
) -> Result<Option<i64>, Failure> {
    let options = ConsumerOptions {
        partition_max_bytes: 1,
        reset: Some(Start::Earliest),
        ..ConsumerOptions::default()
    };
    let mut consumer = Consumer::new(cluster, options);
    consumer.seek(topic, partition, offset);
    let records = consumer
        .poll(RECORD_WAIT)
        .await
        .map_err(ClientError::from)?;
    Ok(records
        .first()
        .map(|record| (now_ms() - record.timestamp).max(0)))
}

/// A partition with a committed offset or a member.
struct Line {
    topic: Str,
    partition: i32,
    committed: Option<i64>,
    /// The log start offset.
    start: i64,
    end: i64,
    behind_ms: Option<i64>,
    member: Option<Member>,
}

impl Line {
    fn lag(&self) -> Option<i64> {
        self.committed
            .map(|committed| (self.end - committed).max(0))
    }

    /// How many records of the lag were deleted before the group read them.
    fn deleted(&self) -> i64 {
        self.committed
            .map_or(0, |committed| (self.start.min(self.end) - committed).max(0))
    }

    fn row(self, json: bool) -> Vec<Value> {
        let (lag, deleted) = (self.lag(), self.deleted());
        let behind = match self.behind_ms {
            Some(behind) if !json => json!(span(behind)),
            behind => json!(behind.map(|behind| behind as f64 / 1000.0)),
        };
        let name = |member: &Member| format!("{} ({})", member.client_id, member.host);
        let mut row = vec![
            json!(self.topic.as_str()),
            json!(self.partition),
            json!(self.committed),
            json!(self.end),
            json!(lag),
            behind,
            json!(self.member.as_ref().map(name)),
        ];
        if json {
            row.push(json!(self.member.map(|member| member.id)));
            row.push(json!(deleted));
            row.push(json!(self.behind_ms));
        }
        row
    }
}

async fn lines(cluster: &Cluster, group: &GroupDetail) -> Result<Vec<Line>, Failure> {
    let committed = cluster.committed(&group.group).await?;
    let mut readers: BTreeMap<(Str, i32), &Member> = BTreeMap::new();
    for member in &group.members {
        for (topic, partition) in &member.partitions {
            readers.insert((Str::from(topic), *partition), member);
        }
    }
    let there = cluster.topics().await?.into_iter().map(|topic| topic.name);
    let there: BTreeSet<String> = there.collect();
    // Skip offsets of deleted topics.
    let places: BTreeSet<(Str, i32)> = committed
        .keys()
        .chain(readers.keys())
        .filter(|(topic, _)| there.contains(topic.as_str()))
        .cloned()
        .collect();
    let places: Vec<(Str, i32)> = places.into_iter().collect();
    let mut lines = Vec::new();
    let starts = cluster.offsets(&places, OffsetSpec::Earliest).await?;
    for (place, end) in cluster.offsets(&places, OffsetSpec::Latest).await? {
        let start = starts.get(&place).copied().unwrap_or(0);
        let committed = committed.get(&place).copied();
        let behind_ms = match committed {
            Some(committed) if end > committed.max(start) => {
                behind_ms(cluster, &place.0, place.1, committed.max(start)).await?
            }
            Some(_) => Some(0),
            None => None,
        };
        lines.push(Line {
            partition: place.1,
            committed,
            start,
            end,
            behind_ms,
            member: readers.get(&place).copied().cloned(),
            topic: place.0,
        });
    }
    Ok(lines)
}

async fn describe(global: &Global, cluster: &Cluster, name: &str) -> Result<(), Failure> {
    let group = existing(cluster, name).await?;
    let lines = lines(cluster, &group).await?;
    if !global.json {
        let lag = lines.iter().filter_map(Line::lag).sum();
        let worst = lines.iter().filter_map(|line| line.behind_ms).max();
        let members = i64::try_from(group.members.len()).unwrap_or(i64::MAX);
        say(
            global,
            &format!(
                "{name} · classic, {} · coordinator {} · {} · lag {}, {}",
                state_word(&group.state),
                group.coordinator,
                counted(members, "member"),
                counted(lag, "record"),
                span(worst.unwrap_or(0))
            ),
        );
    }
    let mut columns = vec![
        Column("TOPIC", "topic", false),
        Column("PART", "partition", true),
        Column("COMMITTED", "committed", true),
        Column("END", "end", true),
        Column("LAG", "lag", true),
        Column("BEHIND", "behind_seconds", true),
        Column("MEMBER", "member", false),
    ];
    if global.json {
        columns.push(Column("MEMBER ID", "member_id", false));
        columns.push(Column("DELETED", "deleted", true));
        columns.push(Column("BEHIND MS", "behind_ms", true));
    }
    let deleted = lines.iter().map(Line::deleted).sum();
    let table: Vec<Vec<Value>> = lines
        .into_iter()
        .map(|line| line.row(global.json))
        .collect();
    rows(global, &columns, &table)?;
    if deleted > 0 && !global.json {
        let records = counted(deleted, "record");
        say(
            global,
            &format!("the lag includes {records} that were deleted before {name} read them"),
        );
    }
    Ok(())
}

fn target(target: &ResetTarget) -> ResetTo {
    if target.to_earliest {
        ResetTo::Earliest
    } else if target.to_latest {
        ResetTo::Latest
    } else if let Some(offset) = target.to_offset {
        ResetTo::Offset(offset)
    } else if let Some(time) = target.to_time {
        ResetTo::Time(time)
    } else {
        ResetTo::Shift(target.shift_by.unwrap_or(0))
    }
}

async fn reset(global: &Global, cluster: &Cluster, options: &ResetOptions) -> Result<(), Failure> {
    let name = &options.name;
    if let Some(group) = cluster.describe_group(name).await?
        && !group.members.is_empty()
    {
        let members = i64::try_from(group.members.len()).unwrap_or(i64::MAX);
        let message = format!(
            "group {name} has {}, so its offsets can't be changed",
            counted(members, "member")
        );
        return Err(Failure::with_hint(
            message,
            "stop its consumers, then try again",
        ));
    }
    let topic = match &options.topic {
        Some(topic) => Some(existing_topic(cluster, topic).await?),
        None => None,
    };
    let plan = cluster
        .plan_reset(name, topic.as_ref(), target(&options.target))
        .await?;
    if plan.is_empty() {
        return Err(Failure::with_hint(
            format!("group {name} has no committed offsets"),
            "name the topic to set them for: --topic NAME",
        ));
    }
    let mut wanted = BTreeMap::new();
    let mut table = Vec::new();
    for OffsetMove {
        place, from, to, ..
    } in plan
    {
        table.push(vec![
            json!(place.0.as_str()),
            json!(place.1),
            json!(from),
            json!(to),
        ]);
        wanted.insert(place, to);
    }
    let columns = [
        Column("TOPIC", "topic", false),
        Column("PART", "partition", true),
        Column("COMMITTED", "committed", true),
        Column("NEW", "new", true),
    ];
    rows(global, &columns, &table)?;
    if options.dry_run {
        say(global, "nothing was changed, because of --dry-run");
        return Ok(());
    }
    confirm(
        global,
        &format!("make group {name} continue at the offsets in NEW"),
    )
    .await?;
    cluster.set_committed(name, &wanted).await?;
    say(global, &format!("group {name} continues there"));
    Ok(())
}
