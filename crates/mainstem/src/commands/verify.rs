//! `mainstem verify`: runs a workload on a cluster, and reports everything that a correct log can't do.

mod screen;
mod verdict;

use std::time::{Duration, SystemTime};

use mainstem_client::Cluster;
use mainstem_verify::{Options, Phase, Progress, VerifyError};

use super::own_process::{Node, Scratch};
use crate::cli::{Global, VerifyOptions};
use crate::failure::Failure;
use screen::Screen;
use verdict::Verdict;

/// Records per second, without the copies that read-process-write loops make.
const RATE: u32 = 2_000;
const PARTITIONS: u16 = 3;
/// With `--chaos`, the time between two kills.
const KILL_EVERY: Duration = Duration::from_secs(3);

/// The cluster to check. Fields are dropped in order, so the node stops before its directory is deleted.
struct Subject {
    node: Option<Node>,
    cluster: Cluster,
    _dir: Option<Scratch>,
}

impl Subject {
    /// Connects to the given cluster, or starts a new node.
    async fn find(global: &Global, options: &VerifyOptions) -> Result<Self, Failure> {
        if !global.names_cluster() {
            let dir = Scratch::new("verify", false)?;
            let node = Node::start(&dir.path, None)?;
            return Ok(Self {
                cluster: node.connect().await?,
                node: Some(node),
                _dir: Some(dir),
            });
        }
        if options.chaos {
            return Err(Failure::usage(
                "--chaos doesn't kill nodes of a cluster that is in use",
                "leave out --bootstrap: then the command starts a node of its own",
            ));
        }
        Ok(Self {
            node: None,
            cluster: super::connect(global).await?,
            _dir: None,
        })
    }

    fn introduce(&self, global: &Global, options: &VerifyOptions) {
        let place = match &self.node {
            Some(node) => format!("node {}, process {}", node.address, node.process.id()),
            None => format!("cluster at {}", global.bootstrap),
        };
        let and = if options.chaos {
            ", with kill -9 every 3 s"
        } else {
            ""
        };
        let seconds = options.seconds;
        crate::output::say(global, &format!("{place}: {seconds} s of work{and}"));
    }
}

pub(crate) async fn run(global: &Global, options: &VerifyOptions) -> Result<(), Failure> {
    let subject = Subject::find(global, options).await?;
    let workload = Options {
        seed: seed(),
        duration: Duration::from_secs(options.seconds),
        rate: RATE,
        partitions: PARTITIONS,
    };
    subject.introduce(global, options);
    let screen = Screen::new(global);
    let mut next_kill = KILL_EVERY;
    let mut each_second = |progress: Progress| {
        let is_due = progress.phase == Phase::Sending && progress.elapsed >= next_kill;
        if let Some(node) = subject.node.as_ref().filter(|_| options.chaos && is_due) {
            node.process.kill();
            next_kill += KILL_EVERY;
        }
        screen.show(&progress);
    };
    let recording = mainstem_verify::run(&subject.cluster, &workload, &mut each_second).await;
    screen.finish();
    let recording = recording.map_err(failure)?;
    let verdict = Verdict {
        report: mainstem_verify::check(&recording.history),
        sent_for: recording.sent_for,
        kills: subject
            .node
            .as_ref()
            .map_or(0, |node| node.process.restarts()),
    };
    if recording.sent_for + Duration::from_secs(1) < workload.duration {
        crate::output::warn("sending stopped early, because the history is full");
    }
    crate::output::print(&verdict.text(global.json))?;
    verdict.result()
}

/// Distinguishes this run from others on the same cluster.
fn seed() -> u64 {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(now.as_micros()).unwrap_or(u64::MAX)
}

fn failure(error: VerifyError) -> Failure {
    match error {
        VerifyError::Request(error) => error.into(),
        VerifyError::Transactions(_) => Failure::no(error.to_string()),
        VerifyError::Unresponsive => Failure::Unreachable {
            message: error.to_string(),
            hint: "the node may be overloaded or stopping: try again, or read its log".to_owned(),
        },
    }
}
