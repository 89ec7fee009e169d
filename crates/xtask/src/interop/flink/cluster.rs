//! A cluster of Flink on this machine: a job manager and two task managers, each in a process of its own.

pub(super) mod bounded;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::interop::ports::free_port;
use crate::interop::programs::{Program, flink_class_path, java};
use crate::interop::running::{Process, wait};

/// Time limits: for the processes to start, and for the job to stop.
const START: Duration = Duration::from_secs(120);
const STOP: Duration = Duration::from_secs(60);

/// The heap of the job manager in MiB.
const MANAGER_HEAP: u32 = 256;
const GATEWAY: &str = "table.gateway.SqlGateway";
const WORKER: &str = "runtime.taskexecutor.TaskManagerRunner";
const MANAGER_LOG: &str = "manager.log";
const RUNNER_LOG: &str = "runner.log";
const SCRIPT: &str = "script.sql";

pub struct Flink {
    dir: PathBuf,
    /// The port of the job manager's REST interface.
    port: u16,
    manager: Process,
    pub workers: Vec<Process>,
}

/// A running job.
pub struct Job {
    pub(super) id: String,
    /// `interop/flink/Run.java`.
    runner: Process,
}

pub fn folder() -> PathBuf {
    crate::root().join("interop/flink")
}

/// Starts a process of Flink, with its log in a file.
fn start(dir: &Path, heap: u32, class: &str, log: &str) -> Result<Process> {
    let mut command = Command::new("java");
    // The configuration gives the rest to the framework.
    let heap = format!("-Xmx{}m", heap + 256);
    command.args([&heap, "-cp", &flink_class_path()?]);
    command.arg(format!("org.apache.flink.{class}"));
    match class {
        GATEWAY => command.env("FLINK_CONF_DIR", dir),
        _ => command.arg("--configDir").arg(dir),
    };
    let log = std::fs::File::create(dir.join(log))?;
    command.stdin(Stdio::null()).stdout(log.try_clone()?);
    Ok(Process(command.stderr(log).spawn()?))
}

impl Flink {
    /// Starts the cluster, with its files in this directory. Each task manager has a heap of this many MiB, and jobs commit at this interval.
    pub fn start(dir: PathBuf, heap: u32, interval: Duration) -> Result<Self> {
        std::fs::create_dir_all(&dir)?;
        let port = free_port()?;
        let text = std::fs::read_to_string(folder().join("config.yaml"))?;
        let text = text.replace("{dir}", &dir.display().to_string());
        let text = text.replace("{rest}", &port.to_string());
        let text = text.replace("{rpc}", &free_port()?.to_string());
        let text = text.replace("{heap}", &heap.to_string());
        let text = text.replace("{interval}", &interval.as_millis().to_string());
        std::fs::write(dir.join("config.yaml"), text)?;
        let manager = "runtime.entrypoint.StandaloneSessionClusterEntrypoint";
        let worker = |log| start(&dir, heap, WORKER, log);
        let flink = Self {
            port,
            manager: start(&dir, MANAGER_HEAP, manager, MANAGER_LOG)?,
            workers: vec![worker("worker-1.log")?, worker("worker-2.log")?],
            dir,
        };
        flink.await_workers()?;
        Ok(flink)
    }

    /// Replaces a task manager that was killed.
    pub(super) fn add_worker(&mut self, heap: u32) -> Result<()> {
        self.workers
            .push(start(&self.dir, heap, WORKER, "worker-3.log")?);
        self.await_workers()
    }

    fn await_workers(&self) -> Result<()> {
        wait("Flink has two task managers", START, || {
            // At first, nobody listens.
            let found = self.get("/taskmanagers").unwrap_or_default();
            let found = found["taskmanagers"].as_array();
            Ok(found.is_some_and(|found| found.len() == self.workers.len()))
        })
    }

    pub(super) fn start_gateway(&self) -> Result<(Process, super::engine::Variables)> {
        let port = free_port()?;
        let mut config = std::fs::File::options()
            .append(true)
            .open(self.dir.join("config.yaml"))?;
        writeln!(config, "sql-gateway.endpoint.rest.port: {port}")?;
        let gateway = start(&self.dir, MANAGER_HEAP, GATEWAY, "gateway.log")?;
        wait("Flink's gateway listens", START, || {
            Ok(TcpStream::connect(("127.0.0.1", port)).is_ok())
        })?;
        let ports = [
            ("MAINSTEM_FLINK", port),
            ("MAINSTEM_FLINK_MANAGER", self.port),
        ];
        Ok((
            gateway,
            ports.map(|(name, port)| (name, format!("http://127.0.0.1:{port}"))),
        ))
    }

    /// The ids of the jobs that haven't ended.
    pub(super) fn active_jobs(&self) -> Result<Vec<String>> {
        let found = self.get("/jobs")?;
        let jobs = found["jobs"]
            .as_array()
            .context("Flink lists its jobs")?
            .iter();
        let active = jobs.filter(|job| {
            !matches!(
                job["status"].as_str(),
                Some("FINISHED" | "FAILED" | "CANCELED")
            )
        });
        Ok(active
            .filter_map(|job| job["id"].as_str().map(str::to_owned))
            .collect())
    }

    /// Asks the job manager.
    fn get(&self, path: &str) -> Result<Value> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port))?;
        write!(stream, "GET {path} HTTP/1.0\r\nHost: flink\r\n\r\n")?;
        let mut page = String::new();
        stream.read_to_string(&mut page)?;
        let (_, body) = page.split_once("\r\n\r\n").context("there is no body")?;
        Ok(serde_json::from_str(body)?)
    }

    /// The ids of its processes.
    pub fn processes(&self) -> impl Iterator<Item = u32> {
        let workers = self.workers.iter();
        workers.chain([&self.manager]).map(|process| process.0.id())
    }

    /// Runs a script. Its last statement starts the job.
    pub fn run(&self, script: &str) -> Result<Job> {
        std::fs::write(self.dir.join(SCRIPT), script)?;
        let mut runner = java(Program::Flink, "Run", &flink_class_path()?)?;
        runner.arg(&self.dir).arg(self.dir.join(SCRIPT));
        let log = std::fs::File::create(self.dir.join(RUNNER_LOG))?;
        runner.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut runner = Process(runner.stderr(log).spawn()?);
        let output = runner.0.stdout.take().context("the runner prints")?;
        let mut id = String::new();
        BufReader::new(output).read_line(&mut id)?;
        ensure!(!id.is_empty(), "the job didn't start");
        let id = id.trim().to_owned();
        Ok(Job { id, runner })
    }

    /// How many checkpoints the job has completed.
    pub fn checkpoints(&self, job: &Job) -> Result<u64> {
        self.checkpoints_of(&job.id)
    }

    pub(super) fn checkpoints_of(&self, id: &str) -> Result<u64> {
        let found = self.get(&format!("/jobs/{id}/checkpoints"))?;
        Ok(found["counts"]["completed"].as_u64().unwrap_or(0))
    }

    /// Waits for a checkpoint that starts after this call. The next one to complete may have started before.
    pub fn wait_for_checkpoint(&self, job: &Job) -> Result<()> {
        let before = self.checkpoints(job)?;
        wait("Flink completes a checkpoint", STOP, || {
            Ok(self.checkpoints(job)? > before + 1)
        })
    }

    /// True if the job was ever started again.
    pub fn was_restarted(&self, id: &str) -> Result<bool> {
        let found = self.get(&format!("/jobs/{id}"))?;
        Ok(found["timestamps"]["RESTARTING"].as_u64().unwrap_or(0) > 0)
    }

    /// Stops the job after its last commit.
    pub fn stop(&self, mut job: Job) -> Result<()> {
        drop(job.runner.0.stdin.take());
        let mut status = None;
        wait("the job has stopped", STOP, || {
            status = job.runner.0.try_wait()?;
            Ok(status.is_some())
        })?;
        let is_clean = status.is_some_and(|status| status.success());
        ensure!(is_clean, "the job didn't stop cleanly");
        Ok(())
    }

    /// The end of the logs that explain a failure.
    pub fn logs(&self) -> String {
        let log = |name| {
            let log = std::fs::read_to_string(self.dir.join(name)).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            let last = lines.len().saturating_sub(30);
            format!("{name} ends with\n{}\n", lines[last..].join("\n"))
        };
        log(MANAGER_LOG) + &log(RUNNER_LOG)
    }
}
