//! Mainstem's command line, for tests that use it with a cluster.

use std::io::{BufWriter, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::running::Process;

pub struct Mainstem {
    pub binary: PathBuf,
    pub bootstrap: String,
}

impl Mainstem {
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.binary);
        command.args(arguments);
        command.args(["--quiet", "--bootstrap", &self.bootstrap]);
        command
    }

    /// Runs a command. Returns what it prints.
    pub fn run(&self, arguments: &[&str]) -> Result<String> {
        let done = self.command(arguments).stderr(Stdio::inherit()).output()?;
        ensure!(done.status.success(), "mainstem {arguments:?} failed");
        Ok(String::from_utf8(done.stdout)?)
    }

    /// All rows of a source, table or view, as sorted lines.
    pub fn sorted_rows(&self, name: &str) -> Result<String> {
        let rows = self.run(&["sql", "--wait", "-e", &format!("SELECT * FROM {name}")])?;
        let mut rows: Vec<&str> = rows.lines().collect();
        rows.sort_unstable();
        Ok(rows.join("\n"))
    }

    /// Sends a record for each line: its key, a tab and its value.
    pub fn produce(&self, topic: &str, lines: impl IntoIterator<Item = String>) -> Result<()> {
        let produce = ["produce", topic, "--key-separator", "\\t"];
        let mut producer = self.command(&produce);
        let mut producer = Process(producer.stdin(Stdio::piped()).spawn()?);
        let input = producer.0.stdin.take().context("it reads its input")?;
        let mut input = BufWriter::new(input);
        for line in lines {
            writeln!(input, "{line}")?;
        }
        drop(input);
        ensure!(producer.0.wait()?.success(), "not all records were sent");
        Ok(())
    }

    /// True if a group has read everything that it has ever read from.
    pub fn has_no_lag(&self, group: &str) -> Result<bool> {
        let lines = self.run(&["group", "describe", group, "--json"])?;
        let lags = lines.lines().map(|line| {
            let line: Value = serde_json::from_str(line)?;
            Ok(line["lag"].as_u64())
        });
        let lags = lags.collect::<Result<Vec<_>>>()?;
        Ok(!lags.is_empty() && lags.iter().all(|lag| *lag == Some(0)))
    }
}
