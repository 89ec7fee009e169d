//! `cargo xtask interop telemetry`: Java and librdkafka report their metrics, and the console finds the slow clients.

use std::process::Command;
use std::time::Duration;

use anyhow::Result;

use super::programs::{class_path, must, python};
use super::running::wait;
use super::systems::{Profile, Settings, System, TempDir, Which, binary};

const START_MAX: Duration = Duration::from_secs(60);

pub fn run(which: Which, profile: Profile) -> Result<()> {
    if which == Which::Kafka {
        println!("  skipped: Apache Kafka needs a plug-in for telemetry");
        return Ok(());
    }
    let dir = TempDir::new("telemetry")?;
    let settings = Settings::of(profile);
    let system = System::start(which, dir.path().to_owned(), settings)?;
    // The port opens before the node is ready.
    wait("the node is ready", START_MAX, || Ok(system.http().is_ok()))?;
    let mut script = Command::new(python()?);
    script.arg(crate::root().join("interop/telemetry/check.py"));
    script.arg(binary(profile)?);
    must(script.args([system.bootstrap(), system.http()?, class_path()?]))?;
    system.stop()
}
