//! A command of `mainstem`, or a script, that runs beside the faults. Its output goes to files, so it never waits for a reader.

use std::fs::{File, read_to_string};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Result, ensure};

use super::sandbox::DIR;
use crate::interop::running::Process;
use crate::interop::{Deadline, python};

/// `verify` gives up by itself after four phases of a minute.
const FINISH_MAX: Duration = Duration::from_secs(300);
const TAIL_LINES: usize = 12;

#[derive(Debug)]
pub struct Client {
    name: String,
    process: Process,
}

impl Client {
    /// The first word of the title names the files.
    pub fn start(mut command: Command, title: &str) -> Result<Self> {
        let name = title.split(' ').next().unwrap_or(title).to_owned();
        command.stdout(File::create(format!("{DIR}/{name}.out"))?);
        command.stderr(File::create(format!("{DIR}/{name}.log"))?);
        let process = Process(command.stdin(Stdio::null()).spawn()?);
        Ok(Self { name, process })
    }

    /// Starts a script of `interop/fire`, which the first word names.
    pub fn script(line: &str, title: &str) -> Result<Self> {
        let (name, arguments) = line.split_once(' ').unwrap_or((line, ""));
        let mut command = Command::new(python()?);
        command.arg("-Bu").current_dir(DIR);
        command.arg(crate::root().join(format!("interop/fire/{name}.py")));
        command.args(arguments.split_whitespace());
        Self::start(command, title)
    }

    pub fn output(&self) -> Result<String> {
        Ok(read_to_string(format!("{DIR}/{}.out", self.name))?)
    }

    pub fn has_ended(&mut self) -> Result<bool> {
        Ok(self.process.0.try_wait()?.is_some())
    }

    /// Waits for success, and returns the output.
    pub fn finish(&mut self) -> Result<String> {
        let _deadline = Deadline::of(&self.process.0, FINISH_MAX);
        let (status, name) = (self.process.0.wait()?, &self.name);
        let (output, log) = (self.output()?, read_to_string(format!("{DIR}/{name}.log"))?);
        ensure!(
            status.success(),
            "{name} ended with {status}\n{}\n{}",
            tail(&output),
            tail(&log)
        );
        Ok(output)
    }
}

pub fn tail(text: &str) -> String {
    let lines: Vec<_> = text.lines().collect();
    lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
}
