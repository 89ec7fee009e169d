//! `mainstem worker`: runs views, sinks, connectors and a schema registry for Apache Kafka, or for a node that needs help.

use mainstem_server::{WorkerOptions, WorkerProducts};
use mainstem_sql::DEFINITIONS;

use super::products::services;
use crate::cli::{self, Global};
use crate::failure::Failure;
use crate::output::say;

pub(crate) async fn run(global: &Global, options: &cli::WorkerOptions) -> Result<(), Failure> {
    if options.with_parent {
        mainstem_os::system().end_with_parent()?;
    }
    // Fail at once if the address is wrong.
    let definitions = super::connect(global).await?.find_topic(DEFINITIONS).await;
    let products = WorkerProducts::prepare(WorkerOptions {
        cluster: global.cluster_options()?,
        name: options.name.clone(),
        files: options.files.clone(),
        state_memory: options.state.state_memory,
        state_disk: options.state.disk(),
        commit_interval: options.state.commit_interval,
        flink: options.flink.read()?,
        services: services(&options.services, true),
    })?;
    let line = format!("{} works for {}", products.name(), global.bootstrap);
    let urls = products.urls();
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
    let running = products.start()?;
    say(global, &format!("{line}   ·   Ctrl-C stops"));
    tokio::signal::ctrl_c().await?;
    drop(running);
    Ok(())
}
