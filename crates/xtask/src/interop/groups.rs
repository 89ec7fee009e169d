//! `cargo xtask interop groups`: a consumer group and a share group on three nodes, while the nodes are killed.
//!
//! `interop/groups/check.py` decides what happens and judges the result.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;

use super::programs::{python, telling_class_path};
use super::systems::{Profile, Settings, System, Which};
use super::{cluster, dump};

const NODES: usize = 3;
const LIMIT: Duration = Duration::from_secs(1200);
/// Small internal topics, and members that get their partitions soon.
const PROPERTIES: [(&str, &str); 6] = [
    ("offsets.topic.num.partitions", "6"),
    ("share.coordinator.state.topic.num.partitions", "6"),
    ("group.consumer.min.heartbeat.interval.ms", "1000"),
    ("group.consumer.heartbeat.interval.ms", "1000"),
    ("group.share.min.heartbeat.interval.ms", "1000"),
    ("group.share.heartbeat.interval.ms", "1000"),
];

pub fn run(which: Which, profile: Profile) -> Result<()> {
    cluster::keeping_evidence(&format!("groups-{which:?}"), |dir| {
        check(which, profile, dir)
    })
}

fn check(which: Which, profile: Profile, dir: &Path) -> Result<()> {
    let settings = Settings {
        properties: PROPERTIES
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into(),
        features: &[],
        ..Settings::of(profile)
    };
    let mut script = Command::new(python()?);
    script.arg(crate::root().join("interop/groups/check.py"));
    script.arg(telling_class_path()?).arg(dir);
    let mut nodes = System::start_cluster(which, dir, NODES, &settings)?;
    script.args(nodes.iter().map(System::bootstrap));
    cluster::serve(&mut script, &mut nodes, LIMIT)?;
    if which == Which::Mainstem {
        nodes.iter_mut().try_for_each(System::terminate)?;
        let files = dump::read_everything(dir, true)?;
        println!("  DumpLogSegments found no problem in {files} files");
    }
    Ok(())
}
