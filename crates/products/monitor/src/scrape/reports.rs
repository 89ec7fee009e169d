//! Reads the telemetry of clients from a page, and finds the slow ones.

use std::collections::BTreeMap;

use super::page::Page;
use crate::model::{ClientReport, Group};

const SLOW_SECONDS: f64 = 1.0;
/// Three times the default interval of automatic commits.
const SLOW_BEHIND_SECONDS: f64 = 15.0;
const BUSY_POLL_IDLE: f64 = 0.1;

pub(super) fn reports(page: &Page) -> Vec<ClientReport> {
    let clients = page.series("mainstem_telemetry_client_info");
    clients
        .filter_map(|(labels, _)| report(page, labels))
        .collect()
}

/// Adds the lag of consumers, marks the slow clients, and puts the slowest first.
pub(crate) fn rank_reports(reports: &mut [ClientReport], groups: &[Group]) {
    if reports.is_empty() {
        return;
    }
    let mut behind = BTreeMap::new();
    for group in groups {
        let members: BTreeMap<_, _> = group.members.iter().map(|it| (&it.id, it)).collect();
        for partition in group.topics.iter().flat_map(|topic| &topic.partitions) {
            let member = partition.member.as_ref().and_then(|id| members.get(id));
            if let Some((member, seconds)) = member.zip(partition.behind_seconds) {
                let client = (&*member.client_id, member.host.trim_start_matches('/'));
                let worst = behind.entry(client).or_insert(seconds);
                *worst = seconds.max(*worst);
            }
        }
    }
    for report in &mut *reports {
        report.behind_seconds = behind.get(&(&*report.client_id, &*report.address)).copied();
        report.is_slow = slowness(report) >= 1.0;
    }
    reports.sort_by(|a, b| slowness(b).total_cmp(&slowness(a)));
}

fn report(page: &Page, labels: &[String]) -> Option<ClientReport> {
    let [client_id, instance_id, software, address] = labels else {
        return None;
    };
    let figure = |name: &str| page.value(&format!("mainstem_telemetry_{name}"), &labels[..2]);
    Some(ClientReport {
        client_id: client_id.clone(),
        instance_id: instance_id.clone(),
        software: software.clone(),
        address: address.clone(),
        request_seconds: figure("produce_seconds").or_else(|| figure("commit_seconds")),
        queue_seconds: figure("queue_seconds"),
        throttle_seconds: figure("throttle_seconds"),
        poll_interval_seconds: figure("poll_interval_seconds"),
        poll_idle: figure("poll_idle_ratio"),
        behind_seconds: None,
        is_slow: false,
    })
}

/// The worst figure, as a multiple of its threshold.
fn slowness(report: &ClientReport) -> f64 {
    let times = [
        report.request_seconds,
        report.queue_seconds,
        report.throttle_seconds,
    ];
    let times = times.into_iter().flatten().map(|it| it / SLOW_SECONDS);
    // Clients average the ratio over polls, not over time. So a quick consumer of bursts looks busy too, and only its lag tells it apart.
    let is_busy = report.poll_idle.is_some_and(|idle| idle < BUSY_POLL_IDLE);
    let behind = report.behind_seconds.filter(|_| is_busy).unwrap_or(0.0);
    times.fold(behind / SLOW_BEHIND_SECONDS, f64::max)
}
