//! Jobs that end by themselves, one after the other.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::{Flink, RUNNER_LOG, SCRIPT};
use crate::interop::programs::{Program, flink_class_path, java};
use crate::interop::running::Process;

pub struct BoundedJobs<'a> {
    pub flink: &'a Flink,
    /// `interop/flink/Submit.java`.
    planner: Process,
}

impl<'a> BoundedJobs<'a> {
    pub fn new(flink: &'a Flink) -> Result<Self> {
        let mut planner = java(Program::Flink, "Submit", &flink_class_path()?)?;
        let log = std::fs::File::create(flink.dir.join(RUNNER_LOG))?;
        planner
            .arg(&flink.dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        // The optimising compiler would go on working beside the jobs.
        planner.env("JDK_JAVA_OPTIONS", "-XX:TieredStopAtLevel=1");
        let planner = Process(planner.stderr(log).spawn()?);
        Ok(Self { flink, planner })
    }

    /// Runs a script, and returns the id of its job.
    pub fn submit(&mut self, script: &str) -> Result<String> {
        let path = self.flink.dir.join(SCRIPT);
        std::fs::write(&path, script)?;
        let planner = &mut self.planner.0;
        let pipes = planner.stdin.as_mut().zip(planner.stdout.as_mut());
        let (input, output) = pipes.context("the planner has pipes")?;
        writeln!(input, "{}", path.display())?;
        let id = BufReader::new(output).lines().next();
        Ok(id.context("the job didn't start")??)
    }

    /// True once all tasks of the job are deployed and initialised.
    pub fn has_started(&self, id: &str) -> Result<bool> {
        let runs = |vertex: &Value| {
            let count = |state: &str| vertex["tasks"][state].as_u64().unwrap_or(0);
            vertex["parallelism"] == count("RUNNING") + count("FINISHED")
        };
        Ok(self.job(id)?["vertices"]
            .as_array()
            .is_some_and(|all| !all.is_empty() && all.iter().all(runs)))
    }

    pub fn has_finished(&self, id: &str) -> Result<bool> {
        Ok(self.job(id)?["state"] == "FINISHED")
    }

    fn job(&self, id: &str) -> Result<Value> {
        let job = self.flink.get(&format!("/jobs/{id}"))?;
        let cause = || self.flink.get(&format!("/jobs/{id}/exceptions"));
        ensure!(job["state"] != "FAILED", "the job failed: {}", cause()?);
        Ok(job)
    }
}
