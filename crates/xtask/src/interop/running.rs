//! Runs programs while a test does something else.

use std::io::{BufRead, BufReader, Lines};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

use super::deadline::Deadline;

/// Time limit for each run of a program. It exceeds the sum of the demo's own limits, whose errors name a cause.
const RUN: Duration = Duration::from_secs(480);
/// How often to check progress.
const GLANCE: Duration = Duration::from_millis(200);

/// Waits until a check is successful.
pub fn wait(what: &str, limit: Duration, mut check: impl FnMut() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + limit;
    while !check()? {
        let seconds = limit.as_secs();
        ensure!(
            Instant::now() < deadline,
            "not true after {seconds} s: {what}"
        );
        std::thread::sleep(GLANCE);
    }
    Ok(())
}

/// A running process. It is killed on drop.
#[derive(Debug)]
pub struct Process(pub Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A program and what it prints.
#[derive(Debug)]
pub struct Run {
    process: Process,
    lines: Lines<BufReader<ChildStdout>>,
    deadline: Deadline,
}

impl Run {
    pub fn start(program: &mut Command) -> Result<Self> {
        let mut child = program
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .with_context(|| format!("{program:?} didn't start"))?;
        let output = child.stdout.take().context("it has a standard output")?;
        Ok(Self {
            deadline: Deadline::of(&child, RUN),
            process: Process(child),
            lines: BufReader::new(output).lines(),
        })
    }

    /// Waits until the program has printed this many lines with a text. Returns the last one.
    pub fn wait_for(&mut self, mut lines: usize, text: &str) -> Result<String> {
        loop {
            let Some(line) = self.lines.next() else {
                bail!("the program ended: {}", self.process.0.wait()?);
            };
            let line = line?;
            lines -= usize::from(line.contains(text));
            if lines == 0 {
                return Ok(line);
            }
        }
    }

    pub fn kill(&mut self) -> Result<()> {
        self.process.0.kill()?;
        self.process.0.wait()?;
        Ok(())
    }

    /// Waits until the program ends. Returns what it has printed since the last call of [`Self::wait_for`].
    pub fn finish(mut self) -> Result<Vec<String>> {
        let printed: Vec<String> = self.lines.by_ref().collect::<std::io::Result<_>>()?;
        let status = self.process.0.wait()?;
        if self.deadline.passed() {
            bail!("the program was killed after {} s", RUN.as_secs());
        }
        if !status.success() {
            bail!("the program failed: {status}\n{}", printed.join("\n"));
        }
        Ok(printed)
    }
}
