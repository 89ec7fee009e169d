//! `mainstem console`: the console and its alerts for Apache Kafka, or for a node on another machine.

use axum::extract::Request;
use axum::routing::get;
use mainstem_access::Surface;
use mainstem_broker::MetricsText;
use mainstem_broker::limits::{HTTP_CONNECTIONS_MAX, HTTP_TIMEOUT};
use mainstem_monitor::{Monitor, MonitorOptions};
use mainstem_web::{Door, Endpoint, LimitedListener, PageError};

use super::monitoring::{self, Monitoring};
use crate::cli::{ConsoleOptions, Global, LogFormat};
use crate::failure::Failure;
use crate::output::{print, say};
use crate::profile::http::Service;

pub(crate) async fn run(global: &Global, options: ConsoleOptions) -> Result<(), Failure> {
    if options.openapi {
        return print(&format!("{:#}\n", mainstem_console::openapi()));
    }
    if options.with_parent {
        super::end_with_parent()?;
    }
    let mut alerts = monitoring::read_alerts(&options.alerts)?;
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
    let (router, requests) = mainstem_console::gateway();
    let shown = mainstem_console::ConsoleOptions {
        cluster: watched.cluster.clone(),
        bootstrap: global.bootstrap.clone(),
        registry: registry_url.map(Endpoint::foreign),
        connect: watched.connect_url.clone().map(Endpoint::foreign),
        connect_configs: None,
        // It serves only its own machine, like a node that shares all files.
        files: mainstem_sql::Files::Anywhere,
    };
    let monitoring = Monitoring::start(watched, shown, Some(requests))?;
    let monitor = monitoring.monitor.clone();
    let router = router.route("/healthz", get("ok\n")).route(
        "/metrics",
        get(async move |request| metrics(request, &monitor).await),
    );
    say(global, &format!("console    {url}"));
    say(
        global,
        &format!("watching {}   ·   Ctrl-C stops", global.bootstrap),
    );
    Ok(
        LimitedListener::new(listener, HTTP_CONNECTIONS_MAX, HTTP_TIMEOUT)
            .serve(router)
            .await?,
    )
}

async fn metrics(request: Request, monitor: &Monitor) -> Result<String, PageError> {
    mainstem_web::admit(request, Door::private(Surface::Console, 0)).await?;
    let mut text = MetricsText::default();
    monitoring::write_metrics(&mut text, monitor);
    Ok(text.finish())
}
