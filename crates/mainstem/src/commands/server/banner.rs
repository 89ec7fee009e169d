//! What a node reports when it is ready: where it serves, what it found, and what to try next.

use std::io::Write;
use std::net::SocketAddr;

use mainstem_broker::{Durability, Listener, RecoveryRepair, RunningNode, StartReport};
use mainstem_terminal::streams::stderr;

use crate::cli::LogFormat;
use crate::debug_build;
use crate::defaults::BOOTSTRAP;
use crate::failure::Failure;
use crate::output::{counted, thousands};
use crate::paste::with_bootstrap;
use crate::profile::store;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The settings that the report mentions.
pub(super) struct Wanted {
    pub(super) durability: Durability,
    pub(super) http: Option<SocketAddr>,
}

/// The REST APIs next to the node.
#[derive(Default)]
pub(super) struct Apis {
    /// The name and the URL of each.
    pub(super) urls: Vec<(&'static str, String)>,
    pub(super) warnings: Vec<String>,
}

/// Shows the report as text, or as lines of the JSON log.
pub(super) fn show(
    node: &RunningNode,
    wanted: &Wanted,
    apis: &Apis,
    format: LogFormat,
) -> Result<(), Failure> {
    let mut warnings = node.report.warnings.clone();
    if let (None, Some(taken)) = (node.http_address, wanted.http) {
        warnings.push(format!(
            "the console, /metrics and /readyz are off, because another program uses {taken}; choose another address: --http 127.0.0.1:{}",
            taken.port().saturating_add(10)
        ));
    }
    warnings.extend_from_slice(&apis.warnings);
    match format {
        LogFormat::Text => text(node, wanted, apis, &warnings),
        LogFormat::Json => {
            log(node, apis, &warnings);
            Ok(())
        }
    }
}

fn promise(node: &RunningNode, wanted: &Wanted) -> &'static str {
    match wanted.durability {
        Durability::Disk if node.cluster().is_some() => {
            "acks=all waits for the disks of all in-sync replicas"
        }
        Durability::Disk => "acks=all waits for the disk",
        Durability::PageCache => "acks=all waits for the page cache only",
    }
}

fn text(
    node: &RunningNode,
    wanted: &Wanted,
    apis: &Apis,
    warnings: &[String],
) -> Result<(), Failure> {
    let report = &node.report;
    let mut out = stderr();
    writeln!(
        out,
        "mainstem {VERSION} · node {} · cluster {} · data {} ({})",
        report.node_id,
        report.cluster_id,
        report.data_dir.display(),
        found(report)
    )?;
    for (listener, address) in node.listeners() {
        writeln!(out, "  kafka      {address}{}", kind(listener))?;
        if address.ip().is_unspecified() && listener.advertised.is_none() {
            let option = format!(
                "-o advertised.listeners={}://HOST:{}",
                listener.name,
                address.port()
            );
            writeln!(
                out,
                "             if clients reach it through Docker or NAT: {option}"
            )?;
        }
    }
    if let Some((address, nodes)) = node.cluster() {
        writeln!(out, "  cluster    {address}  {nodes} nodes")?;
    }
    if let Some(mut http) = node.http_address {
        let scheme = node.gate.scheme();
        // No certificate names 0.0.0.0.
        if scheme == "https" && http.ip().is_unspecified() {
            http.set_ip([127, 0, 0, 1].into());
        }
        writeln!(out, "  health     {scheme}://{http}/readyz")?;
        writeln!(out, "  metrics    {scheme}://{http}/metrics")?;
    }
    for (name, value) in &apis.urls {
        writeln!(out, "  {name:<10} {value}")?;
    }
    match (node.bucket(), node.is_drill()) {
        (_, true) => writeln!(
            out,
            "  drill      this copy writes no backup, and calls no webhook"
        )?,
        (Some(url), _) => writeln!(out, "  backup     {url}")?,
        (None, _) => {}
    }
    if let Some(notice) = debug_build::NOTICE {
        writeln!(out, "  note       {notice}")?;
    }
    for repair in &report.repairs {
        writeln!(out, "  repaired   {}", repaired(repair))?;
    }
    for warning in warnings {
        writeln!(out, "  WARNING    {warning}")?;
    }
    let promise = promise(node, wanted);
    let is_simple = |(listener, address): (&Listener, SocketAddr)| {
        address.ip().is_loopback() && !listener.has_logins()
    };
    let reach = match node.listeners().all(is_simple) {
        true => " · loopback only, no authentication",
        false => "",
    };
    let took = report.took.as_millis().max(1);
    writeln!(out, "ready in {took} ms · {promise}{reach}")?;
    if report.is_new && node.authority().is_none() {
        writeln!(out, "{}", first_steps(node.kafka_address))?;
    }
    Ok(())
}

/// What follows a listener's address: its name and its protocol, unless they are the default.
fn kind(listener: &Listener) -> String {
    match (listener.name.as_str(), listener.protocol.name()) {
        ("PLAINTEXT", "PLAINTEXT") => String::new(),
        (name, protocol) if name == protocol => format!("  {protocol}"),
        (name, protocol) => format!("  {name} ({protocol})"),
    }
}

fn log(node: &RunningNode, apis: &Apis, warnings: &[String]) {
    let report = &node.report;
    for repair in &report.repairs {
        tracing::warn!("repaired {}", repaired(repair));
    }
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    let url = |wanted| {
        apis.urls
            .iter()
            .find(|(name, _)| *name == wanted)
            .map(|(_, url)| url)
    };
    let listeners = node.listeners();
    let listeners: Vec<_> = listeners
        .map(|(listener, address)| format!("{}://{address}", listener.name))
        .collect();
    tracing::info!(
        version = VERSION,
        note = debug_build::NOTICE,
        node_id = report.node_id,
        cluster_id = report.cluster_id,
        data_dir = %report.data_dir.display(),
        found = found(report),
        kafka = %node.kafka_address,
        listeners = listeners.join(","),
        http = node.http_address.map(|address| address.to_string()),
        cluster = node.cluster().map(|(address, _)| address),
        registry = url("registry"),
        connect = url("connect"),
        psql = url("psql"),
        took_ms = u64::try_from(report.took.as_millis()).unwrap_or(u64::MAX),
        "ready"
    );
}

/// Commands that work when they are pasted into another terminal.
fn first_steps(address: SocketAddr) -> String {
    let steps = "try:  echo hello | mainstem produce greetings   ·   mainstem consume greetings --from-beginning";
    let reachable = match address.ip().is_unspecified() {
        true => format!("127.0.0.1:{}", address.port()),
        false => address.to_string(),
    };
    match reachable.as_str() {
        // Without an address, the commands would go to the cluster of the current profile.
        BOOTSTRAP if matches!(store::current(), Ok(None)) => steps.to_owned(),
        other => with_bootstrap(steps, other),
    }
}

fn repaired(repair: &RecoveryRepair) -> String {
    let partition = repair.dir.file_name().unwrap_or_default();
    format!(
        "{}: cut {} bytes at offset {} ({})",
        partition.to_string_lossy(),
        thousands(i64::try_from(repair.cut_bytes).unwrap_or(i64::MAX)),
        thousands(repair.at_offset),
        repair.what
    )
}

fn found(report: &StartReport) -> String {
    if report.is_new {
        return "new".to_owned();
    }
    let stop = match report.was_clean {
        true => "clean stop",
        false => "unclean stop, checked",
    };
    let topics = counted(i64::try_from(report.topics).unwrap_or(i64::MAX), "topic");
    format!("{topics}, {}, {stop}", indicatif::HumanBytes(report.bytes))
}
