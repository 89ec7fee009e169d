//! `mainstem cluster`: the nodes, the quorum, the partitions at risk and the features of the cluster.

mod may_stop;
mod remove;
mod survey;
mod telemetry;
mod upgrade;

use std::collections::BTreeMap;
use std::time::SystemTime;

use mainstem_client::{Cluster, ClusterDetail};
use mainstem_metadata::PrivateResource;
use mainstem_metadata::health::{AILMENTS, UnhealthyReason};
use mainstem_protocol::ErrorCode;
use mainstem_security::tls::Generated;
use serde::Serialize;
use serde_json::json;

use super::{connect, topic};
use crate::cli::{ClusterCommand, Global};
use crate::failure::Failure;
use crate::output::{Column, counted, print, rows, say, warn};
use mainstem_terminal::streams::stdout_is_terminal;
use survey::Survey;

/// Counts of the partitions that the user may see, with those of internal topics.
#[derive(Default, Serialize)]
struct Partitions {
    total: i64,
    /// With a leader, but with a replica outside the ISR.
    under_replicated: i64,
    /// Those of the under-replicated ones that refuse `acks=all`.
    under_min_isr: i64,
    offline: i64,
    /// Their replicas are being reassigned.
    moving: usize,
}

/// What only a cluster of several nodes has.
#[derive(Default)]
struct Replication {
    partitions: Option<Partitions>,
    /// Any one of these may stop, as far as the user's topics show.
    may_stop: Vec<i32>,
    leaving: Vec<i32>,
    /// The nodes that are demoted, each with the name of its ailment.
    ailing: BTreeMap<i32, String>,
}

pub(crate) async fn run(global: &Global, command: Option<ClusterCommand>) -> Result<(), Failure> {
    match command {
        None => show(global).await,
        Some(ClusterCommand::Key) => print_key(),
        Some(ClusterCommand::MayStop { id, wait }) => {
            may_stop::run(global, id, wait.unwrap_or_default()).await
        }
        Some(ClusterCommand::Remove { id, cancel }) => remove::run(global, id, cancel).await,
        Some(ClusterCommand::Upgrade { dry_run }) => upgrade::run(global, dry_run).await,
        Some(ClusterCommand::Telemetry(command)) => telemetry::run(global, command).await,
    }
}

fn print_key() -> Result<(), Failure> {
    let key = Generated::random_authority(SystemTime::now());
    let key = key.map_err(|error| Failure::no(error.to_string()))?;
    mainstem_terminal::streams::make_stdout_private();
    print(&key.pem())
}

/// Shows nodes and features as tables. With `--json`, one object has everything.
async fn show(global: &Global) -> Result<(), Failure> {
    let client = connect(global).await?;
    let survey = Survey::take(&client).await?;
    let (more, cluster) = (replication(&client, &survey).await, survey.cluster);
    if cluster.quorum.iter().any(|it| it.leader.is_none()) {
        warn(
            "this node reaches no leader of the quorum, so the states of partitions may be stale; start or reconnect a majority of the nodes",
        );
    }
    for (id, name) in &more.ailing {
        warn(&match UnhealthyReason::from_name(name) {
            Some(it) => format!("node {id} is demoted, because {it}. {}", it.remedy()),
            None => format!("node {id} is demoted, and its log says why"),
        });
    }
    if global.json {
        return print(&format!("{}\n", object(&cluster, &more)));
    }
    summarize(global, &cluster, &more);
    let columns = [
        Column("NODE", "node", true),
        Column("ADDRESS", "address", false),
        Column("RACK", "rack", false),
        Column("CONTROLLER", "controller", false),
        Column("STATE", "state", false),
    ];
    let shown = columns.len() - usize::from(cluster.is_lone());
    let nodes = cluster.all_nodes().into_iter().map(|(node, is_fenced)| {
        let controls = Some(node.id) == cluster.active_controller();
        let row = [
            json!(node.id),
            json!(node.address),
            json!(node.rack),
            json!(if controls { "yes" } else { "no" }),
            json!(state(&cluster, node.id, is_fenced)),
        ];
        row[..shown].to_vec()
    });
    rows(global, &columns[..shown], &nodes.collect::<Vec<_>>())?;
    if stdout_is_terminal() {
        print("\n")?;
    }
    let columns = [
        Column("FEATURE", "feature", false),
        Column("LEVEL", "level", true),
        Column("LOWEST", "min", true),
        Column("HIGHEST", "max", true),
    ];
    let features = cluster.features.iter().map(|feature| {
        vec![
            json!(feature.name),
            json!(feature.level),
            json!(feature.min),
            json!(feature.max),
        ]
    });
    rows(global, &columns, &features.collect::<Vec<_>>())?;
    if upgrade::is_due(&cluster.features) {
        say(
            global,
            "some features are below their highest level; raise them: mainstem cluster upgrade",
        );
    }
    Ok(())
}

async fn replication(client: &Cluster, survey: &Survey) -> Replication {
    if survey.cluster.is_lone() {
        return Replication::default();
    }
    // Without a quorum, or without the permission, the rest is still worth showing.
    let moves = client.moves().await.unwrap_or_default();
    let ids = survey.cluster.nodes.iter().map(|node| node.id);
    let check = survey.stop_check();
    Replication {
        partitions: Some(Partitions {
            moving: moves.len(),
            ..partitions(survey)
        }),
        may_stop: ids.filter(|id| check.blockers(*id).is_empty()).collect(),
        leaving: remove::leaving(client).await.unwrap_or_default(),
        ailing: ailing(client).await,
    }
}

/// Empty for Apache Kafka, which knows no ailments.
async fn ailing(client: &Cluster) -> BTreeMap<i32, String> {
    let stored = client
        .private_configs(PrivateResource::ClusterState.id(), &[AILMENTS])
        .await;
    if let Err(error) = &stored
        && error.code() != Some(ErrorCode::InvalidRequest)
    {
        warn(&format!("the health of the nodes can't be read: {error}"));
    }
    let entries = stored.into_iter().flatten().flatten();
    (entries.filter_map(|it| Some((it.name.parse().ok()?, it.value?)))).collect()
}

fn listed(ids: &[i32]) -> String {
    Vec::from_iter(ids.iter().map(i32::to_string)).join(",")
}

fn partitions(survey: &Survey) -> Partitions {
    let mut counts = Partitions::default();
    for one in &survey.topics {
        for partition in &one.partitions {
            let state = topic::state(partition, survey.min_isr.get(&one.name).map(String::as_str));
            counts.total += 1;
            counts.under_replicated += i64::from(!matches!(state, "online" | "offline"));
            counts.under_min_isr += i64::from(state == "under-min-isr");
            counts.offline += i64::from(state == "offline");
        }
    }
    counts
}

fn summarize(global: &Global, cluster: &ClusterDetail, more: &Replication) {
    let count = i64::try_from(cluster.all_nodes().len()).unwrap_or(i64::MAX);
    let controller = cluster.active_controller();
    let controller = controller.map_or("no controller".to_owned(), |id| format!("controller {id}"));
    let (id, nodes, apis) = (&cluster.id, counted(count, "node"), cluster.apis);
    say(
        global,
        &format!("cluster {id} · {nodes} · {controller} · {apis} APIs"),
    );
    if let Some(quorum) = &cluster.quorum
        && let Some((leader, epoch)) = quorum.leader.zip(quorum.epoch)
    {
        let voters = listed(&quorum.voters);
        say(
            global,
            &format!("quorum · leader {leader} · epoch {epoch} · voters {voters}"),
        );
    }
    if let Some(counts) = &more.partitions {
        let line = format!(
            "{} · {} under-replicated · {} under min ISR · {} offline · {} moving",
            counted(counts.total, "partition"),
            counts.under_replicated,
            counts.under_min_isr,
            counts.offline,
            counts.moving
        );
        say(global, &line);
        let answer = match more.may_stop.is_empty() {
            true => {
                "no node may stop now; for the reasons: mainstem cluster may-stop ID".to_owned()
            }
            false => format!(
                "any one of these nodes may stop now: {}",
                listed(&more.may_stop)
            ),
        };
        say(global, &answer);
    }
    if !more.leaving.is_empty() {
        say(global, &format!("leaving: {}", listed(&more.leaving)));
    }
}

fn state(cluster: &ClusterDetail, node: i32, is_fenced: bool) -> &'static str {
    match (is_fenced, cluster.is_unreachable(node)) {
        (true, _) => "fenced",
        (false, true) => "unreachable",
        (false, false) => "running",
    }
}

fn object(cluster: &ClusterDetail, more: &Replication) -> serde_json::Value {
    let nodes = cluster.all_nodes().into_iter().map(|(node, is_fenced)| {
        let state = state(cluster, node.id, is_fenced);
        let ailment = more.ailing.get(&node.id);
        json!({"id": node.id, "address": node.address, "rack": node.rack, "state": state, "ailment": ailment})
    });
    let quorum = cluster.quorum.as_ref();
    let quorum =
        quorum.map(|it| json!({"leader": it.leader, "epoch": it.epoch, "voters": it.voters}));
    let features = cluster.features.iter().map(|feature| {
        json!({"name": feature.name, "level": feature.level, "min": feature.min, "max": feature.max})
    });
    json!({
        "cluster": cluster.id,
        "controller": cluster.active_controller().unwrap_or(-1),
        "quorum": quorum,
        "partitions": more.partitions,
        "may_stop": more.may_stop,
        "leaving": more.leaving,
        "apis": cluster.apis,
        "nodes": nodes.collect::<Vec<_>>(),
        "features": features.collect::<Vec<_>>(),
    })
}
