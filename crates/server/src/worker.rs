//! What runs in a worker beside a cluster: views, sinks, connectors and a schema registry.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use mainstem_client::ClusterOptions;
use mainstem_sql::SqlWorker;

use crate::error::PrepareError;
use crate::running::Running;
use crate::services::{ServiceOptions, Sockets};
use crate::shared_files;

pub struct WorkerOptions {
    pub cluster: ClusterOptions,
    /// A worker that starts again with the same name gets its jobs back at once.
    pub name: Option<String>,
    /// The directories that connectors and sinks may use. Without any, it is the working directory.
    pub files: Vec<PathBuf>,
    /// See [`mainstem_sql::WorkerOptions::state_memory`].
    pub state_memory: Option<u64>,
    pub state_disk: mainstem_sql::StateDisk,
    pub commit_interval: Option<Duration>,
    pub flink: Option<mainstem_sql::FlinkOptions>,
    pub services: ServiceOptions,
}

/// The products of a worker before their start.
pub struct WorkerProducts {
    worker: mainstem_sql::WorkerOptions,
    sockets: Sockets,
}

impl WorkerProducts {
    pub fn prepare(options: WorkerOptions) -> Result<Self, PrepareError> {
        let files = shared_files::of_worker(&options.files)?;
        let mut worker = mainstem_sql::WorkerOptions::of_process(options.cluster, files);
        worker.state_memory = options.state_memory;
        worker.state_disk = options.state_disk;
        worker.commit_interval = options.commit_interval;
        worker.flink = options.flink;
        if let Some(name) = options.name {
            worker.id = format!("worker-{name}");
            worker.name = name;
            worker.keeps_membership = true;
        }
        let sockets = Sockets::bind(options.services, false)?;
        Ok(Self { worker, sockets })
    }

    /// What reports call this worker.
    pub fn name(&self) -> &str {
        &self.worker.name
    }

    /// The name and the URL of each service that listens.
    pub fn urls(&self) -> Vec<(&'static str, String)> {
        self.sockets.urls(None)
    }

    pub fn start(self) -> io::Result<Running> {
        Ok(Running {
            urls: self.urls(),
            warnings: Vec::new(),
            _holds: None,
            _loads: None,
            _mirrors: None,
            _directory: None,
            _ingest: None,
            _catalog: None,
            _psql: None,
            _monitoring: None,
            _services: self.sockets.start(&self.worker, None)?,
            _sql_processes: None,
            _worker: Some(SqlWorker::start(self.worker)?),
        })
    }
}
