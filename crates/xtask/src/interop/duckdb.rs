//! `cargo xtask interop duckdb`: DuckDB as a second opinion on the results of views, with random changes and a restart of the node.

use std::process::Command;

use anyhow::{Context, Result};

use super::programs::Program;
use super::running::Process;
use super::systems::{Profile, Settings, System, TempDir, Which, binary};

/// The queries of our own tests, which compare views with DataFusion.
const QUERIES: &str = "crates/products/sql/testdata/views.sql";

pub fn run(which: Which, profile: Profile) -> Result<()> {
    let dir = TempDir::new("duckdb")?;
    let mut system = System::start(which, dir.path().to_owned(), Settings::of(profile))?;
    let mainstem = binary(profile)?;
    let mut worker = None;
    if which == Which::Kafka {
        // Apache Kafka doesn't run views itself.
        let mut command = Command::new(&mainstem);
        command.args(["worker", "--bootstrap", &system.bootstrap()]);
        worker = Some(Process(command.spawn()?));
    }
    let queries = crate::root().join(QUERIES);
    let paths = [&mainstem, &queries].map(|path| path.to_str().context("the path is UTF-8"));
    let [mainstem, queries] = paths;
    let mut command = Program::Duckdb.command(&system.bootstrap())?;
    command.args([mainstem?, queries?]);
    super::converse(Program::Duckdb, &mut command, &mut system)?;
    drop(worker);
    system.stop()
}
