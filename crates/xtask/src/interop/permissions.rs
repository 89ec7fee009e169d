//! `cargo xtask interop permissions`: runs the broker's permission table against each system. On Apache Kafka it must pass, or the table is wrong.

use std::process::Command;

use anyhow::Result;

use super::programs::must;
use super::systems::{Profile, Settings, System, TempDir, Which};

/// Turns ACLs on, and allows everything on resources that have none.
pub const AUTHORIZER: [(&str, &str); 2] = [
    (
        "authorizer.class.name",
        "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    ),
    ("allow.everyone.if.no.acl.found", "true"),
];
/// Small internal topics load fast.
const PARTITIONS: [(&str, &str); 2] = [
    ("offsets.topic.num.partitions", "1"),
    ("transaction.state.log.num.partitions", "1"),
];

pub fn run(which: Which, profile: Profile) -> Result<()> {
    let dir = TempDir::new("permissions")?;
    let properties = AUTHORIZER.iter().chain(&PARTITIONS);
    let settings = Settings {
        properties: properties
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect(),
        ..Settings::of(profile)
    };
    let system = System::start(which, dir.path().to_owned(), settings)?;
    must(&mut table(&system.bootstrap()))?;
    system.stop()
}

/// The test that runs the table against a cluster.
fn table(bootstrap: &str) -> Command {
    let mut test = crate::cargo();
    test.args(["tests", "--quiet", "--test", "it", "permissions::table"])
        .env("PERMISSIONS_OF", bootstrap)
        .current_dir(crate::root());
    test
}
