//! `mainstem console`: the console and its alerts for Apache Kafka, or for a node on another machine.

use mainstem_monitor::MonitorOptions;
use mainstem_server::LoneConsole;

use super::products::read_alerts;
use crate::cli::{ConsoleOptions, Global, LogFormat};
use crate::failure::Failure;
use crate::output::{print, say};
use crate::profile::http::Service;

pub(crate) async fn run(global: &Global, options: ConsoleOptions) -> Result<(), Failure> {
    if options.openapi {
        return print(&format!("{:#}\n", mainstem_server::openapi()));
    }
    if options.with_parent {
        mainstem_os::system().end_with_parent()?;
    }
    let mut alerts = read_alerts(&options.alerts)?;
    // Fail at once if the address is wrong.
    super::connect(global).await?;
    let listener = tokio::net::TcpListener::bind(options.http)
        .await
        .map_err(|error| {
            Failure::with_hint(
                format!("cannot listen on {}: {error}", options.http),
                "choose another address: --http 127.0.0.1:PORT",
            )
        })?;
    if let Some(directory) = &options.data_dir {
        std::fs::create_dir_all(directory).map_err(|error| {
            Failure::no(format!("cannot create {}: {error}", directory.display()))
        })?;
    }
    let url = format!("http://{}", listener.local_addr()?);
    alerts.console_url = Some(url.clone());
    crate::logging::start(LogFormat::Text);
    let mut http = global.profile.http();
    let registry_url = http.chosen(Service::Registry, options.registry_url.as_deref());
    let watched = MonitorOptions {
        cluster: global.cluster_options()?,
        directory: options.data_dir,
        connect_url: http.chosen(Service::Connect, options.connect_url.as_deref()),
        connect_configs: None,
        metrics_url: http.chosen(Service::Metrics, options.metrics_url.as_deref()),
        http: http.security,
        alerts,
    };
    let console = LoneConsole::start(watched, global.bootstrap.clone(), registry_url)?;
    say(global, &format!("console    {url}"));
    say(
        global,
        &format!("watching {}   ·   Ctrl-C stops", global.bootstrap),
    );
    Ok(console.serve(listener).await?)
}
