//! Development tasks: code generation, tidy, interop tests, test suites of other projects, benchmarks, the flights example and packages.
//!
//! Doesn't depend on the product's crates, because it tests them from outside.

#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "this is a command line tool"
)]

mod bench;
mod budget;
mod codegen;
mod connect;
mod console;
mod demo;
mod fire;
mod flights;
mod interop;
mod judges;
mod package;
mod tidy;

use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;
use clap::Parser;

/// Development tasks for Mainstem.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask")]
enum Task {
    /// Generate the protocol's messages from Apache Kafka's definitions.
    Codegen(codegen::Options),
    /// Check project rules that the compiler and clippy don't cover.
    Tidy,
    /// Check the number of dependencies against budget.toml.
    Budget,
    /// Run Kafka clients and tools against Mainstem and Apache Kafka, and compare the results.
    Interop(interop::Options),
    /// Kill the nodes of a cluster under eight families of clients, and check that nothing is lost.
    Cluster(interop::cluster::Options),
    /// Break the network, processes and disks of a cluster under load, and write a report (docs/contributing/fire.md).
    Fire(fire::Options),
    /// Start nodes of Mainstem or Apache Kafka, and kill and restart them as the standard input says.
    Nodes(interop::launcher::Options),
    /// Start a local Flink cluster for views with engine = 'flink' (docs/sql/flink.md).
    Flink,
    /// Check the schema registry and the connectors with real databases and other people's clients.
    Connect(connect::Options),
    /// Check and build the console's pages, and test them in a browser.
    Console(console::Options),
    /// Run the test suites of other projects against Mainstem.
    Judges(judges::Options),
    /// Measure the performance of Mainstem and Apache Kafka.
    Bench(bench::Options),
    /// Run the demo with a kill in between, and check its results with other tools.
    Demo(demo::Options),
    /// Run the flights example (examples/flights/README.md).
    Flights(flights::Options),
    /// Make the archive, the Debian package and the container image (docs/install.md).
    Package(package::Options),
}

fn main() -> Result<()> {
    match Task::parse() {
        Task::Codegen(options) => codegen::run(&options),
        Task::Tidy => tidy::run(),
        Task::Budget => budget::run(),
        Task::Interop(options) => interop::run(&options),
        Task::Cluster(options) => interop::cluster::run(&options),
        Task::Fire(options) => fire::run(&options),
        Task::Nodes(options) => interop::launcher::run(options),
        Task::Flink => interop::flink::serve(),
        Task::Connect(options) => connect::run(&options),
        Task::Console(options) => console::run(&options),
        Task::Judges(options) => judges::run(&options),
        Task::Bench(options) => bench::run(&options),
        Task::Demo(options) => demo::run(&options),
        Task::Flights(options) => flights::run(&options),
        Task::Package(options) => package::run(&options),
    }
}

/// The root directory of the workspace.
fn root() -> PathBuf {
    let mut path = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    path.pop();
    path.pop();
    path
}

/// Cargo, without the variables that `cargo run` has set for this program. Ring's build script watches them, so Cargo would rebuild ring and
/// everything above it.
fn cargo() -> Command {
    let mut cargo = Command::new("cargo");
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(&name);
        }
    }
    cargo
}
