//! `mainstem verify`: runs a workload on a cluster, and reports everything that a correct log can't do.

mod screen;
mod verdict;

use std::time::{Duration, SystemTime};

use mainstem_client::Cluster;
use mainstem_verify::{VerifyError, WorkloadOptions, WorkloadPhase, WorkloadProgress};

use super::own_nodes::{self, Nodes};
use super::own_process::Scratch;
use crate::cli::{Global, VerifyOptions};
use crate::failure::Failure;
use screen::Screen;
use verdict::Verdict;

const PARTITIONS: u16 = 3;
/// With `--chaos`, the time between two kills.
const KILL_EVERY: Duration = Duration::from_secs(3);

/// The cluster to check. Fields are dropped in order, so the nodes stop before their directory is deleted.
struct Subject {
    nodes: Option<Nodes>,
    cluster: Cluster,
    _dir: Option<Scratch>,
}

impl Subject {
    /// Connects to the given cluster, or starts a new one.
    async fn find(global: &Global, options: &VerifyOptions) -> Result<Self, Failure> {
        if !global.names_cluster() {
            let dir = Scratch::new("verify", false)?;
            let nodes = Nodes::start(&dir.path, options.nodes, None, &[])?;
            return Ok(Self {
                cluster: nodes.connect().await?,
                nodes: Some(nodes),
                _dir: Some(dir),
            });
        }
        own_nodes::check_unused(options.nodes)?;
        if options.chaos {
            return Err(Failure::usage(
                "--chaos doesn't kill nodes of a cluster that is in use",
                "leave out --bootstrap and --profile: then the command starts a node of its own",
            ));
        }
        Ok(Self {
            nodes: None,
            cluster: super::connect(global).await?,
            _dir: None,
        })
    }

    fn introduce(&self, global: &Global, options: &VerifyOptions) {
        let place = match &self.nodes {
            Some(nodes) => nodes.introduction(),
            None => format!("cluster at {}", global.bootstrap),
        };
        let and = match (options.chaos, options.nodes) {
            (false, _) => "",
            (true, 1) => ", with kill -9 every 3 s",
            (true, _) => ", with kill -9 of one node after the other",
        };
        let seconds = options.seconds;
        crate::output::say(global, &format!("{place}: {seconds} s of work{and}"));
    }
}

pub(crate) async fn run(global: &Global, options: &VerifyOptions) -> Result<(), Failure> {
    let subject = Subject::find(global, options).await?;
    subject.introduce(global, options);
    let screen = Screen::new(global);
    let verdict = run_rounds(&subject, options, &screen).await;
    screen.finish();
    let verdict = verdict.map_err(failure)?;
    crate::output::print(&verdict.text(global.json))?;
    verdict.result()
}

/// A history must fit into memory, so a long run has several rounds. Each has its own topics and its own check.
async fn run_rounds(
    subject: &Subject,
    options: &VerifyOptions,
    screen: &Screen,
) -> Result<Verdict, VerifyError> {
    let mut verdict = Verdict::default();
    let wanted = Duration::from_secs(options.seconds);
    while let Some(duration) = verdict.next_round(wanted) {
        let workload = WorkloadOptions {
            seed: seed(),
            duration,
            rate: options.rate,
            partitions: PARTITIONS,
        };
        let mut next_kill = KILL_EVERY;
        let mut each_second = |progress: WorkloadProgress| {
            let is_due = progress.phase == WorkloadPhase::Sending && progress.elapsed >= next_kill;
            let nodes = subject.nodes.as_ref();
            if options.chaos && is_due && nodes.is_some_and(Nodes::kill_one) {
                next_kill += KILL_EVERY;
            }
            screen.show(&verdict.including(progress), nodes.and_then(Nodes::states));
        };
        let recording = mainstem_verify::run(&subject.cluster, &workload, &mut each_second).await?;
        verdict.support = Some(recording.support);
        verdict.add(
            mainstem_verify::check(&recording.history),
            recording.sent_for,
        );
    }
    verdict.kills = subject.nodes.as_ref().map_or(0, Nodes::deaths);
    Ok(verdict)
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
            address: None,
            message: error.to_string(),
            hint: "the node may be overloaded or stopping: try again, or read its log".to_owned(),
        },
    }
}
