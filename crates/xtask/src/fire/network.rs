//! A network namespace for each host. The sandbox's own namespace has the clients, and routes between the hosts.
//!
//! A cut is a routing rule that drops packets silently, so a sender only sees timeouts. A delay is a rule that routes them through a script.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

use super::client::Client;
use super::sandbox::tool;
use super::schedule::{Action, Fault, Host};

const CLIENT_PORT: u16 = 19092;
const NODE_PORT: u16 = 19093;
const HTTP_PORT: u16 = 18080;
const REGISTRY_PORT: u16 = 18081;
/// The delay in each direction.
pub const DELAY_MS: u32 = 75;
/// The addresses of all hosts, in a range for documentation (RFC 5737). The router is outside of it.
const NODES: &str = "192.0.2.0/28";
pub const ROUTER: &str = "192.0.2.254";

pub fn ip(host: Host) -> Ipv4Addr {
    Ipv4Addr::new(192, 0, 2, host as u8)
}

pub fn for_clients(host: Host) -> SocketAddr {
    (ip(host), CLIENT_PORT).into()
}

pub fn for_nodes(host: Host) -> SocketAddr {
    (ip(host), NODE_PORT).into()
}

pub fn for_http(host: Host) -> SocketAddr {
    (ip(host), HTTP_PORT).into()
}

pub fn for_registry(host: Host) -> SocketAddr {
    (ip(host), REGISTRY_PORT).into()
}

/// Returns the script that delays packets.
pub fn build(hosts: &[Host]) -> Result<Client> {
    std::fs::write("/proc/sys/net/ipv4/ip_forward", "1")?;
    // This filter would apply each cut to both directions.
    for scope in ["all", "default"] {
        std::fs::write(format!("/proc/sys/net/ipv4/conf/{scope}/rp_filter"), "0")?;
    }
    // Cuts come before local delivery, so that they can also drop packets to clients.
    let mut lines = "link set lo up
        rule add priority 100 table local
        rule del priority 0
        tuntap add delay mode tun
        link set delay up txqueuelen 10000
        route add default dev delay table 1
        rule add priority 50 iif delay table main"
        .to_owned();
    for &host in hosts {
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
    lines.lines().try_for_each(|it| tool(&format!("ip {it}")))?;
    Client::script(&format!("delay delay {DELAY_MS}"), "delay")
}

/// A command that runs on a host.
pub fn on(host: Host, program: &Path) -> Command {
    let mut command = Command::new("nsenter");
    command
        .arg(format!("--net=/run/netns/host{host}"))
        .arg(program);
    command
}

/// Resets the connections that a node has opened to the others. One of them carries its heartbeats.
pub fn reset(host: Host) -> Result<()> {
    let mut ss = on(host, Path::new("ss"));
    ss.args(["-HKt", "dport", "=", &format!(":{NODE_PORT}")]);
    let closed = ss.output()?.stdout;
    ensure!(
        !closed.is_empty(),
        "ss has reset no connection; the kernel needs INET_DIAG_DESTROY"
    );
    Ok(())
}

/// Starts to drop, delay or throttle the packets of a fault.
pub fn cut(fault: &Fault) -> Result<()> {
    change("add", fault)
}

pub fn mend(fault: &Fault) -> Result<()> {
    change("del", fault)
}

fn change(verb: &str, fault: &Fault) -> Result<()> {
    let host = fault.hosts[0];
    if matches!(fault.action, Action::Narrow | Action::Replace) {
        let link = "tbf rate 5mbit burst 32k latency 50ms";
        return tool(&format!("tc qdisc {verb} dev host{host} root {link}"));
    }
    // At one priority, the kernel would take a rule for a narrower one of an overlapping fault. Delays come after the rule for delayed packets.
    let (priority, fate) = match fault.action {
        Action::Delay | Action::Reset => (50 + host, "table 1"),
        _ => (host, "blackhole"),
    };
    let mut rules = fault
        .hosts
        .iter()
        .flat_map(|it| affected(fault.action, ip(*it)));
    rules.try_for_each(|it| tool(&format!("ip rule {verb} priority {priority} {it} {fate}")))
}

fn affected(action: Action, own: Ipv4Addr) -> Vec<String> {
    let both_ways = |peer: &str| {
        vec![
            format!("from {own} to {peer}"),
            format!("from {peer} to {own}"),
        ]
    };
    match action {
        Action::Isolate | Action::Delay | Action::Reset => both_ways(NODES),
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
