//! `mainstem worker`: runs views and sinks of a cluster that has other nodes than ours, or needs more workers.

use mainstem_client::ClusterOptions;
use mainstem_sql::{Files, Worker, WorkerOptions};

use crate::cli::{self, Global};
use crate::failure::Failure;
use crate::output::say;

pub(crate) async fn run(global: &Global, options: &cli::WorkerOptions) -> Result<(), Failure> {
    if options.with_parent {
        super::end_with_parent()?;
    }
    // Fail at once if the address is wrong.
    super::connect(global).await?;
    let cluster = ClusterOptions {
        bootstrap: global.bootstrap.clone(),
        timeout: global.timeout,
        ..ClusterOptions::default()
    };
    let mut directories = Vec::new();
    for directory in &options.files {
        directories.push(std::path::absolute(directory)?);
    }
    if directories.is_empty() {
        directories.push(std::env::current_dir()?);
    }
    let mut worker = WorkerOptions::of_process(cluster, Files::Below(directories));
    worker.state_memory = options.state_memory;
    if let Some(name) = &options.name {
        worker.id = format!("worker-{name}");
        worker.name.clone_from(name);
        worker.keeps_seat = true;
    }
    let line = format!("{} works for {}", worker.name, global.bootstrap);
    let worker = Worker::start(worker)?;
    say(global, &format!("{line}   ·   Ctrl-C stops"));
    tokio::signal::ctrl_c().await?;
    drop(worker);
    Ok(())
}
