//! Commands find the services of a cluster from any one node, and use another node when one fails.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::Command;

use crate::cluster::Nodes;
use crate::connect::until;
use crate::node::{BINARY, Done, Node, run};
use crate::secure_cluster::{new_key, start_all};
use crate::secured::succeeded;

const SERVICES: [&str; 3] = ["registry", "connect", "console"];
const COMMANDS: [&str; 4] = [
    "schema list",
    "connector list",
    "alert list",
    "pipeline status",
];

/// Runs a command without the variables that name services.
fn bare(arguments: &str) -> Done {
    let mut command = Command::new(BINARY);
    command.args(arguments.split(' '));
    run(command, "")
}

fn sees_all(status: &Done) -> bool {
    let is_running = |name: &&str| status.out.contains(&format!("service\t{name}\trunning"));
    SERVICES.iter().all(is_running) && !status.out.contains("[unchecked]")
}

/// Waits until a node has stored its URLs.
fn await_entry(read: impl Fn() -> Done, node: &Node) {
    until("the URLs", || {
        read().out.contains(node.url("connect").unwrap())
    });
}

#[test]
fn one_address_leads_to_all_services_even_after_a_death() {
    let cluster = Nodes::new();
    let mut nodes = cluster.start_all();
    for node in &nodes {
        await_entry(|| nodes[0].run("consume mainstem.nodes --until-end"), node);
    }
    let console = nodes[2].url("console").unwrap().to_owned();
    let status = bare(&format!("status --console-url {console}"));
    assert!(sees_all(&status), "{status:?}");

    nodes.remove(0).kill();
    let bootstrap = format!("--bootstrap {}", nodes[0].address);
    until("the fence", || {
        nodes[0].run("cluster").out.contains("fenced")
    });
    for command in COMMANDS {
        succeeded(bare(&format!("{command} {bootstrap}")));
    }
    let broken = "connector create denied connector.class=file-source topic=t file=/none/none";
    bare(&format!("{broken} {bootstrap}"));
    until("the failed connector", || {
        let status = bare(&format!("status {bootstrap}"));
        sees_all(&status) && status.out.contains("connector\tdenied\t")
    });
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_login_and_an_authority_are_enough_for_a_secured_cluster() {
    let (_cluster, nodes) = start_all(&new_key());
    let as_alice = |arguments: &str| {
        let mut command = nodes[1].user("alice", arguments);
        command.env_remove("MAINSTEM_REGISTRY_URL");
        command.env_remove("MAINSTEM_CONNECT_URL");
        run(command, "")
    };
    for secured in &nodes {
        await_entry(
            || as_alice("consume mainstem.nodes --until-end"),
            &secured.node,
        );
    }
    for command in COMMANDS {
        succeeded(as_alice(command));
    }
    let status = as_alice("status");
    assert!(sees_all(&status), "{status:?}");
}

/// The URL of a server that sends this and hangs up.
fn failing(response: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let _ = stream.read(&mut [0; 4096]);
            let _ = stream.write_all(response.as_bytes());
        }
    });
    url
}

#[test]
fn each_url_option_takes_a_list_and_skips_what_fails() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let closed = crate::node::reserve_port();
    let bad = [
        format!("http://{}", closed.local_addr().unwrap()),
        failing(""),
        failing("HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\n\r\n"),
    ];
    let [registry, connect, console] =
        SERVICES.map(|name| format!("--{name}-url {},{}", bad.join(","), node.url(name).unwrap()));
    node.must(&format!("schema list {registry}"));
    node.must(&format!("connector list {connect}"));
    node.must(&format!("alert list {console}"));
    succeeded(node.run_with(
        &Vec::from_iter(format!("sql {console}").split(' ')),
        "SELECT 1;",
    ));
    let status = node.run(&format!("status {registry} {connect} {console}"));
    assert!(sees_all(&status), "{status:?}");
}
