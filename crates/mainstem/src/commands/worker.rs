//! `mainstem worker`: runs views, sinks, connectors and a schema registry for Apache Kafka, or for a node that needs help.

use mainstem_sql::{DEFINITIONS, Files, Worker, WorkerOptions};

use super::services::Sockets;
use crate::cli::{self, Global};
use crate::failure::Failure;
use crate::output::say;

pub(crate) async fn run(global: &Global, options: &cli::WorkerOptions) -> Result<(), Failure> {
    if options.with_parent {
        super::end_with_parent()?;
    }
    // Fail at once if the address is wrong.
    let definitions = super::connect(global).await?.find_topic(DEFINITIONS).await;
    let cluster = global.cluster_options()?;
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
    let sockets = Sockets::bind(&options.services, false)?;
    let urls = sockets.urls(None);
    if urls.is_empty() && definitions.is_err_and(|error| error.is_denied()) {
        return Err(Failure::with_hint(
            format!("a worker needs topic {DEFINITIONS}, and you may not read it"),
            "start it as an admin: --command-config FILE",
        ));
    }
    crate::logging::start(cli::LogFormat::Text);
    for (name, url) in urls {
        say(global, &format!("{name:<10} {url}"));
    }
    let _services = sockets.start(&worker, None)?;
    let worker = Worker::start(worker)?;
    say(global, &format!("{line}   ·   Ctrl-C stops"));
    tokio::signal::ctrl_c().await?;
    drop(worker);
    Ok(())
}
