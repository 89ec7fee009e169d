//! Destructive statements with an expired input, a second writer, a failing step or a crash. A [proxy] stops them at each of their steps.

mod copy;
mod pipelines;
mod proxy;
mod redrives;
mod replace;
mod statements;
mod switches;

use std::process::{Child, Command, Stdio};

use mainstem_protocol::messages::DeleteRecordsRequest;
use mainstem_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use mainstem_protocol::{ApiKey, Str};

use crate::connect::until;
use crate::node::{Done, Node};
use crate::secured::succeeded;
use crate::sql::sql;
use crate::wire::Wire;
use proxy::{Proxy, Step};

/// The requests that change topics, offsets or definitions. A commit stands for the records of its transaction.
const CHANGES: &[ApiKey] = &[
    ApiKey::CreateTopics,
    ApiKey::DeleteTopics,
    ApiKey::DeleteGroups,
    ApiKey::EndTxn,
];

/// A command that reaches its node through a proxy. It is killed on drop.
struct Victim {
    child: Option<Child>,
    proxy: Proxy,
}

impl Victim {
    fn start(node: &Node, mut command: Command, steps: &'static [ApiKey]) -> Self {
        let proxy = Proxy::start(node, steps);
        command.env("MAINSTEM_BOOTSTRAP", &proxy.address);
        command.stdin(Stdio::null()).stderr(Stdio::piped());
        let child = Some(command.stdout(Stdio::null()).spawn().unwrap());
        Self { child, proxy }
    }

    /// Holds the first step that `is_wanted`, and lets the earlier ones pass. `None` if the command ends first.
    fn hold(&mut self, mut is_wanted: impl FnMut(&Step) -> bool) -> Option<Step> {
        let (child, mut held) = (self.child.as_mut().unwrap(), None);
        until("a step or the end", || {
            match self.proxy.next_step() {
                Some(step) if is_wanted(&step) => held = Some(step),
                Some(step) => step.release(),
                None => {}
            }
            held.is_some() || child.try_wait().unwrap().is_some()
        });
        held
    }

    /// The same for the step after `count` others.
    fn hold_after(&mut self, count: usize) -> Option<Step> {
        let mut numbers = 0..;
        self.hold(|_| numbers.next() == Some(count))
    }

    fn finish(mut self) -> Done {
        self.hold(|_| false);
        let output = self.child.take().unwrap().wait_with_output().unwrap();
        Done {
            code: output.status.code(),
            out: String::new(),
            err: String::from_utf8(output.stderr).unwrap(),
        }
    }
}

impl Drop for Victim {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }
}

fn start(dir: &std::path::Path, flags: &[&str]) -> Node {
    let mut server = Node::server(dir, "127.0.0.1:0");
    server.args(flags);
    let mut node = Node::spawn(server);
    drop(node.listen());
    node
}

/// Runs a script that must succeed. Returns its values with spaces between them.
#[track_caller]
fn rows(node: &Node, script: &str) -> String {
    let done = succeeded(sql(node, &["--wait"], script));
    Vec::from_iter(done.out.split_whitespace()).join(" ")
}

/// Deletes the records of partition 0 before an offset, as retention does.
pub(crate) fn expire(node: &Node, topic: &str, offset: i64) {
    let partitions = vec![DeleteRecordsPartition {
        partition_index: 0,
        offset,
    }];
    let request = DeleteRecordsRequest {
        topics: vec![DeleteRecordsTopic {
            name: Str::from(topic),
            partitions,
        }],
        timeout_ms: 60_000,
    };
    let response = Wire::to(node).ask(2, &request);
    assert_eq!(response.topics[0].partitions[0].low_watermark, offset);
}
