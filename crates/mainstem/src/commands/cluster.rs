//! `mainstem cluster`: the nodes, the quorum, the partitions at risk and the features of the cluster.

use mainstem_client::{Cluster, ClusterDetail};
use serde::Serialize;
use serde_json::json;

use super::{connect, topic};
use crate::cli::Global;
use crate::failure::Failure;
use crate::output::{Column, counted, print, rows, say, warn};
use crate::streams::stdout_is_terminal;

/// Counts of the partitions that the user may see, with those of internal topics.
#[derive(Default, Serialize)]
struct Partitions {
    total: i64,
    /// With a leader, but with a replica outside the ISR.
    under_replicated: i64,
    /// Those of the under-replicated ones that refuse `acks=all`.
    under_min_isr: i64,
    offline: i64,
}

/// Shows nodes and features as tables. With `--json`, one object has everything.
pub(crate) async fn run(global: &Global) -> Result<(), Failure> {
    let client = connect(global).await?;
    let cluster = client.describe_with_quorum(None).await?;
    let partitions = match cluster.is_lone() {
        true => None,
        false => Some(partitions(&client).await?),
    };
    if cluster.quorum.iter().any(|it| it.leader.is_none()) {
        warn(
            "this node reaches no leader of the quorum, so the states of partitions may be stale; start or reconnect a majority of the nodes",
        );
    }
    if global.json {
        return print(&format!("{}\n", object(&cluster, partitions.as_ref())));
    }
    summarize(global, &cluster, partitions.as_ref());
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
    Ok(rows(global, &columns, &features.collect::<Vec<_>>())?)
}

async fn partitions(cluster: &Cluster) -> Result<Partitions, Failure> {
    let topics = cluster.topics().await?;
    let at_risk = topics.iter().filter(|one| {
        one.partitions
            .iter()
            .any(|it| it.isr.len() < it.replicas.len())
    });
    let names: Vec<_> = at_risk.map(|one| one.name.as_str()).collect();
    let configs = cluster.topic_configs(&names).await?;
    let mut counts = Partitions::default();
    for one in &topics {
        let mut entries = configs.get(&one.name).into_iter().flatten();
        let min_isr = entries.find(|entry| entry.name == topic::MIN_ISR);
        for partition in &one.partitions {
            let state = topic::state(partition, min_isr.and_then(|it| it.value.as_deref()));
            counts.total += 1;
            counts.under_replicated += i64::from(!matches!(state, "online" | "offline"));
            counts.under_min_isr += i64::from(state == "under-min-isr");
            counts.offline += i64::from(state == "offline");
        }
    }
    Ok(counts)
}

fn summarize(global: &Global, cluster: &ClusterDetail, partitions: Option<&Partitions>) {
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
        let voters: Vec<_> = quorum.voters.iter().map(i32::to_string).collect();
        let voters = voters.join(",");
        say(
            global,
            &format!("quorum · leader {leader} · epoch {epoch} · voters {voters}"),
        );
    }
    if let Some(counts) = partitions {
        let line = format!(
            "{} · {} under-replicated · {} under min ISR · {} offline",
            counted(counts.total, "partition"),
            counts.under_replicated,
            counts.under_min_isr,
            counts.offline
        );
        say(global, &line);
    }
}

fn state(cluster: &ClusterDetail, node: i32, is_fenced: bool) -> &'static str {
    match (is_fenced, cluster.is_unreachable(node)) {
        (true, _) => "fenced",
        (false, true) => "unreachable",
        (false, false) => "running",
    }
}

fn object(cluster: &ClusterDetail, partitions: Option<&Partitions>) -> serde_json::Value {
    let nodes = cluster.all_nodes().into_iter().map(|(node, is_fenced)| {
        let state = state(cluster, node.id, is_fenced);
        json!({"id": node.id, "address": node.address, "rack": node.rack, "state": state})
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
        "partitions": partitions,
        "apis": cluster.apis,
        "nodes": nodes.collect::<Vec<_>>(),
        "features": features.collect::<Vec<_>>(),
    })
}
