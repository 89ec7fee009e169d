//! `cargo xtask interop verify`: `mainstem verify` checks both systems. On Apache Kafka it must find nothing, or the checker or our client is
//! wrong.

use std::time::Duration;

use anyhow::{Context, Result, bail};

use super::deadline::Deadline;
use super::programs::Program;
use super::systems::{Profile, Settings, System, TempDir, Which};

/// How long the workload sends.
const SECONDS: &str = "30";
/// Time limit for the command. It gives up by itself after three phases of a minute.
const COMMAND: Duration = Duration::from_secs(300);

pub fn run(which: Which, profile: Profile) -> Result<()> {
    let dir = TempDir::new("verify")?;
    let system = System::start(which, dir.path().to_owned(), Settings::of(profile))?;
    let mut command = Program::Verify
        .command(&system.bootstrap())?
        .args(["--duration", SECONDS])
        .spawn()
        .context("the command didn't start")?;
    let deadline = Deadline::of(&command, COMMAND);
    let status = command.wait()?;
    if deadline.passed() || !status.success() {
        bail!("mainstem verify failed on {which:?}: {status}");
    }
    system.stop()
}
