//! `cargo xtask connect`: checks the registry and the connectors with other people's programs. Each check is a script in `interop/connect/`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, ensure};

use crate::interop::{Against, Profile, Which, binary, class_path, lost_markers, python_with};

pub const FOLDER: &str = "interop/connect";
/// These check something that Apache Kafka doesn't have, or that doesn't depend on the log.
const MAINSTEM_ONLY: &[&str] = &[
    "attach",
    "avro",
    "binlog",
    "clickhouse",
    "contracts",
    "endurance",
    "full_disk",
    "functions",
    "glue",
    "java_connector",
    "mcp",
    "models",
    "openlineage",
    "http",
    "http_sink",
    "mqtt",
    "published",
    "surface",
    "tools",
    "identities",
    "merges",
    "jdbc_debezium",
    "jdbc_mysql",
    "mysql_debezium",
    "mysql_values",
    "openapi",
    "pooler",
    "psql",
    "signals",
    "warehouse",
    "queries",
    "reconcile",
    "leftovers",
    "lake_faults",
    "binlog_drift",
    "shippers",
    "schedules",
    "shared_lake",
    "lives",
    "replace",
    "stores",
    "backup",
    "mirror",
    "mirror_rights",
    "mirror_traps",
    "tier",
    "topic_tables",
    "transforms",
    "types",
    "upgrade",
    "upserts",
    "upkeep",
];

/// Options of `cargo xtask connect`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// The checks to run, such as `pipeline`. By default, all.
    checks: Vec<String>,
    /// Whose log to use.
    #[arg(long, default_value = "mainstem")]
    against: Against,
    /// How many nodes the log has. In a cluster, a kill hits one of them.
    #[arg(long, default_value_t = 1)]
    nodes: u8,
    /// How often a check kills a worker, a node or a database.
    #[arg(long, default_value_t = 5)]
    kills: u32,
    /// Decides what is killed, and when.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Check this build of Mainstem instead of building one.
    #[arg(long, value_name = "PATH")]
    built: Option<PathBuf>,
}

pub fn run(options: &Options) -> Result<()> {
    let all = checks()?;
    for check in &options.checks {
        ensure!(
            all.contains(check),
            "there is no check {check}; choose from {}",
            all.join(", ")
        );
    }
    let chosen = if options.checks.is_empty() {
        &all
    } else {
        &options.checks
    };
    let mainstem = options
        .built
        .clone()
        .map_or_else(|| binary(Profile::Checked), Ok)?;
    let (mut failed, mut ran) = (Vec::new(), 0);
    for which in options.against.systems() {
        for check in chosen
            .iter()
            .filter(|check| *which == Which::Mainstem || !MAINSTEM_ONLY.contains(&check.as_str()))
        {
            let (title, began) = (format!("{check} on {which:?}"), Instant::now());
            println!("{title}");
            ran += 1;
            let mut script = script(&format!("check_{check}.py"), &mainstem)?;
            script
                .env("NODES", options.nodes.to_string())
                .env("KILLS", options.kills.to_string())
                .env("SEED", options.seed.to_string());
            if *which == Which::Kafka {
                script.env("AGAINST", "kafka");
            }
            let result = lost_markers::retry(|| run_script(&mut script));
            let seconds = began.elapsed().as_secs();
            match result {
                Ok(()) => println!("{title}: passed in {seconds} s"),
                Err(error) => {
                    println!("{title}: failed after {seconds} s: {error:#}");
                    failed.push(title);
                }
            }
        }
    }
    ensure!(ran > 0, "these checks run only against Mainstem");
    ensure!(
        failed.is_empty(),
        "failed with seed {}: {}",
        options.seed,
        failed.join(", ")
    );
    Ok(())
}

fn run_script(script: &mut Command) -> Result<()> {
    let status = script.status().context("the script didn't start")?;
    if status.code() == Some(lost_markers::EXIT_CODE) {
        lost_markers::note();
    }
    ensure!(status.success(), "the script failed: {status}");
    Ok(())
}

/// A script with the packages that it needs.
pub fn script(file: &str, mainstem: &Path) -> Result<Command> {
    let mut command = Command::new(python_with(FOLDER)?);
    command.arg(crate::root().join(FOLDER).join(file));
    command.env("MAINSTEM", std::path::absolute(mainstem)?);
    command.env("XTASK", std::env::current_exe()?);
    command.env("KAFKA_CLASS_PATH", class_path()?);
    Ok(command)
}

/// The names of all checks, in order.
pub fn checks() -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(crate::root().join(FOLDER))? {
        let file = entry?.file_name().to_string_lossy().into_owned();
        names.extend(
            file.strip_prefix("check_")
                .and_then(|name| name.strip_suffix(".py"))
                .map(str::to_owned),
        );
    }
    names.sort();
    Ok(names)
}
