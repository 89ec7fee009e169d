//! A network namespace for each host. The sandbox's own namespace has the clients, and routes between the hosts.
//!
//! A cut is a routing rule that drops packets silently, so a sender only sees timeouts.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;

use anyhow::Result;

use super::sandbox::tool;
use super::schedule::{Action, Fault, HOSTS, Host};

const CLIENT_PORT: u16 = 19092;
const NODE_PORT: u16 = 19093;
/// The addresses of all hosts, in a range for documentation (RFC 5737). The router is outside of it.
const NODES: &str = "192.0.2.0/28";
const ROUTER: &str = "192.0.2.254";

fn ip(host: Host) -> Ipv4Addr {
    Ipv4Addr::new(192, 0, 2, host as u8)
}

pub fn for_clients(host: Host) -> SocketAddr {
    (ip(host), CLIENT_PORT).into()
}

pub fn for_nodes(host: Host) -> SocketAddr {
    (ip(host), NODE_PORT).into()
}

pub fn build() -> Result<()> {
    std::fs::write("/proc/sys/net/ipv4/ip_forward", "1")?;
    // This filter would apply each cut to both directions.
    for scope in ["all", "default"] {
        std::fs::write(format!("/proc/sys/net/ipv4/conf/{scope}/rp_filter"), "0")?;
    }
    // Cuts come before local delivery, so that they can also drop packets to clients.
    let mut lines = "link set lo up
        rule add priority 100 table local
        rule del priority 0"
        .to_owned();
    for host in HOSTS {
        let (name, ip) = (format!("host{host}"), ip(host));
        lines += &format!(
            "
            netns add {name}
            link add {name} type veth peer name eth0 netns {name}
            address add {ROUTER} peer {ip} dev {name}
            link set {name} up
            -n {name} address add {ip} peer {ROUTER} dev eth0
            -n {name} link set lo up
            -n {name} link set eth0 up
            -n {name} route add default via {ROUTER}"
        );
    }
    lines.lines().try_for_each(|it| tool(&format!("ip {it}")))
}

/// A command that runs on a host.
pub fn on(host: Host, program: &Path) -> Command {
    let mut command = Command::new("nsenter");
    command
        .arg(format!("--net=/run/netns/host{host}"))
        .arg(program);
    command
}

/// Starts to drop the packets that a fault loses.
pub fn cut(fault: &Fault) -> Result<()> {
    change("add", fault)
}

pub fn mend(fault: &Fault) -> Result<()> {
    change("del", fault)
}

fn change(verb: &str, fault: &Fault) -> Result<()> {
    // At one priority, the kernel would take a rule for a narrower one of an overlapping fault.
    let priority = fault.hosts[0];
    let mut rules = fault
        .hosts
        .iter()
        .flat_map(|it| lost(fault.action, ip(*it)));
    rules.try_for_each(|it| {
        tool(&format!(
            "ip rule {verb} priority {priority} {it} blackhole"
        ))
    })
}

fn lost(action: Action, own: Ipv4Addr) -> Vec<String> {
    let both_ways = |peer: &str| {
        vec![
            format!("from {own} to {peer}"),
            format!("from {peer} to {own}"),
        ]
    };
    match action {
        Action::Isolate => both_ways(NODES),
        Action::Cut(peer) => both_ways(&ip(peer).to_string()),
        Action::OneWay(peer) => vec![format!("from {own} to {}", ip(peer))],
        Action::Firewall => vec![format!(
            "from {NODES} to {own} dport {CLIENT_PORT}-{NODE_PORT}"
        )],
        // A machine without power doesn't close its connections.
        Action::Power => vec![format!("from {own}")],
        _ => Vec::new(),
    }
}
