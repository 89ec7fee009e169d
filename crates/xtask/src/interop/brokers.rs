//! `cargo xtask interop brokers`: the demo on three nodes of each system. One is killed meanwhile and stays dead.

use std::process::Command;

use anyhow::Result;

use super::running::Run;
use super::systems::{Profile, Settings, System, TempDir, Which, binary};

const BROKERS: usize = 3;
/// How long the demo sends events. Apache Kafka's brokers notice a dead one after 9 seconds.
const SECONDS: &str = "30";
/// The demo prints a line every second. The broker is killed after this many.
const KILL_AFTER: usize = 8;

pub fn run(which: Which, profile: Profile) -> Result<()> {
    let dir = TempDir::new("brokers")?;
    let settings = Settings::of(profile);
    let mut brokers = System::start_cluster(which, dir.path(), BROKERS, &settings)?;
    let addresses: Vec<String> = brokers.iter().map(System::bootstrap).collect();
    let mut demo = Command::new(binary(profile)?);
    demo.args(["demo", "--headless", "--duration", SECONDS, "--bootstrap"]);
    let mut demo = Run::start(demo.arg(addresses.join(",")))?;
    demo.wait_for(KILL_AFTER, "orders ")?;
    brokers[0].kill()?;
    println!("  killed the broker at {}", addresses[0]);
    // The last lines compare what was sent with what has arrived.
    println!("{}", demo.finish()?.join("\n"));
    Ok(())
}
