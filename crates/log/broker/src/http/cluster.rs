//! The series of `/metrics` that only a member of a cluster has.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_metadata::MetadataImage;
use mainstem_metadata::health::UnhealthyReason;
use mainstem_replication::HealthState;

use super::replicas::Totals;
use crate::deployment::peers::Peers;
use crate::observe::metrics::Text;
use crate::replica::partition::Partition;

/// The cluster as this node sees it. This takes no partition's lock.
#[rustfmt::skip]
pub(super) fn write(text: &mut Text, peers: &Peers, image: &MetadataImage) {
    let fenced = image.brokers().filter(|broker| broker.fenced).count();
    let nodes = [("active", image.brokers().count() - fenced), ("fenced", fenced)];
    by_state(text, ("mainstem_cluster_nodes", "Registered nodes."), &nodes);
    let totals = Totals::of_cluster(image);
    let partitions = [
        ("under_replicated", totals.under_replicated),
        ("under_min_isr", totals.under_min_isr),
        ("offline", totals.offline),
    ];
    by_state(text, ("mainstem_cluster_partitions", "Partitions of the whole cluster that lack replicas or a leader."), &partitions);
    let own = image.broker(peers.node_id).filter(|broker| broker.incarnation == peers.incarnation);
    let is_fenced = own.is_none_or(|broker| broker.fenced);
    let view = peers.view();
    for (name, help, value) in [
        ("mainstem_node_fenced", "1 while this node is fenced, otherwise 0.", i64::from(is_fenced)),
        ("mainstem_cluster_moves", "Partitions whose replicas are being reassigned.", i64::try_from(totals.moving).unwrap_or(i64::MAX)),
        ("mainstem_quorum_leader", "Node id of the active controller. -1 while this node reaches none.", view.leader.into()),
        ("mainstem_quorum_epoch", "Leader epoch of the metadata quorum.", view.epoch.into()),
        ("mainstem_quorum_voters", "Voters of the metadata quorum.", i64::try_from(view.voters).unwrap_or(i64::MAX)),
        ("mainstem_metadata_offset", "Offset of the last metadata record that this node has applied.", image.at.offset),
    ] {
        text.single((name, "gauge", help), value);
    }
    let age = ("mainstem_metadata_age_seconds", "gauge", "Time since the controller last responded to this node.");
    text.single(age, view.age.as_secs_f64());
}

fn by_state(text: &mut Text, family: (&str, &str), counts: &[(&str, usize)]) {
    let series = counts
        .iter()
        .map(|(state, count)| ([("state", *state)], [count]));
    text.families("gauge", [family], series);
}

/// The lag of each other node, summed over the partitions that this node leads.
pub(super) fn write_followers(text: &mut Text, partitions: &[Arc<Partition>]) {
    let mut sums = BTreeMap::<i32, i64>::new();
    for led in partitions.iter().filter_map(|one| one.leadership()) {
        for (follower, lag) in led.follower_lags() {
            *sums.entry(follower).or_default() += lag;
        }
    }
    let name = "mainstem_follower_lag_records";
    text.family(
        name,
        "gauge",
        "Records that a follower has yet to copy from this node.",
    );
    for (follower, lag) in sums {
        text.sample(name, &[("follower", &follower.to_string())], lag);
    }
}

/// The health of this node and of all. This takes no partition's lock.
#[rustfmt::skip]
pub(super) fn write_health(text: &mut Text, health: &Health<'_>) {
    let is = |wanted: fn(HealthState) -> bool| usize::from(wanted(health.state));
    let states = [
        ("serving", is(|it| it == HealthState::Serving)),
        ("following", is(|it| matches!(it, HealthState::Following(_)))),
        ("out", is(|it| matches!(it, HealthState::Out(_)))),
    ];
    by_state(text, ("mainstem_node_health", "1 for the health of this node: it serves, leads only what no healthy node can, or turns clients away."), &states);
    let ailing = UnhealthyReason::ALL.map(|ailment| {
        let count = health.image.ailments().filter(|(_, it)| *it == ailment).count();
        ([("ailment", ailment.name())], [count])
    });
    text.families("gauge", [("mainstem_cluster_ailing_nodes", "Unhealthy nodes that are demoted, by cause.")], ailing.into_iter());
    text.single(("mainstem_mends_total", "counter", "Times that this node has repaired corrupt bytes from another replica."), health.repairs);
}

pub(super) struct Health<'a> {
    pub(super) state: HealthState,
    pub(super) image: &'a MetadataImage,
    pub(super) repairs: u64,
}
