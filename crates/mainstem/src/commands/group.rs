//! `mainstem group …`

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use mainstem_client::when::{now_ms, span};
use mainstem_client::{
    Cluster, GroupDetail, Member, OffsetMove, OffsetSpec, ResetTo, Unread, state_word,
};
use mainstem_protocol::Str;
use mainstem_stdx::nearest;
use serde_json::{Value, json};

use super::{connect, existing_topic};
use crate::cli::{Global, GroupCommand, ResetOptions, ResetTarget};
use crate::confirm::confirm;
use crate::failure::Failure;
use crate::output::{Column, counted, rows, say};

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

/// A partition with a committed offset or a member.
struct Line {
    topic: Str,
    partition: i32,
    committed: Option<i64>,
    /// The log start offset.
    start: i64,
    end: i64,
    unread: Option<Unread>,
    behind_ms: Option<i64>,
    member: Option<Member>,
}

impl Line {
    fn lag(&self) -> Option<i64> {
        self.unread.map(|unread| unread.records.cast_signed())
    }

    /// True if the lag has gaps, and is too long to find them all.
    fn is_upper_bound(&self) -> bool {
        self.unread
            .is_some_and(|unread| unread.gaps > 0 && !unread.is_complete)
    }

    /// How many records were deleted before the group read them.
    fn deleted(&self) -> i64 {
        self.committed
            .map_or(0, |committed| (self.start.min(self.end) - committed).max(0))
    }

    fn row(self, json: bool) -> Vec<Value> {
        let (lag, deleted, is_upper_bound) = (self.lag(), self.deleted(), self.is_upper_bound());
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
            row.push(json!(is_upper_bound));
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
        let unread = match committed {
            Some(committed) => Some(count(cluster, &place, committed.max(start)..end).await?),
            None => None,
        };
        let age = |oldest: i64| now_ms().saturating_sub(oldest).max(0);
        lines.push(Line {
            partition: place.1,
            committed,
            start,
            end,
            unread,
            behind_ms: unread.map(|unread| unread.oldest.map_or(0, age)),
            member: readers.get(&place).copied().cloned(),
            topic: place.0,
        });
    }
    Ok(lines)
}

async fn count(
    cluster: &Cluster,
    place: &(Str, i32),
    offsets: Range<i64>,
) -> Result<Unread, Failure> {
    match cluster.unread(&place.0, place.1, offsets.clone()).await {
        Ok(unread) => Ok(unread),
        Err(error) => {
            // Retention may have moved the log start since it was read.
            let starts = cluster.offsets(std::slice::from_ref(place), OffsetSpec::Earliest);
            let start = starts.await?.remove(place);
            let start = start.filter(|start| *start > offsets.start).ok_or(error)?;
            Ok(cluster
                .unread(&place.0, place.1, start..offsets.end)
                .await?)
        }
    }
}

async fn describe(global: &Global, cluster: &Cluster, name: &str) -> Result<(), Failure> {
    let group = existing(cluster, name).await?;
    let lines = lines(cluster, &group).await?;
    if !global.json {
        let lag = lines.iter().filter_map(Line::lag).sum();
        let worst = lines.iter().filter_map(|line| line.behind_ms).max();
        let members = i64::try_from(group.members.len()).unwrap_or(i64::MAX);
        let is_upper_bound = lines.iter().any(Line::is_upper_bound);
        let bound = if is_upper_bound { "at most " } else { "" };
        say(
            global,
            &format!(
                "{name} · classic, {} · coordinator {} · {} · lag {bound}{}, {}",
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
        columns.push(Column("UPPER BOUND", "lag_is_upper_bound", false));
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
            &format!("{name} has missed up to {records}, deleted before it could read that far"),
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
