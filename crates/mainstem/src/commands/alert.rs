//! `mainstem alert`: shows the alerts of a running console, and checks rules files.

use std::path::PathBuf;

use mainstem_client::when::rfc3339;
use mainstem_monitor::alerts::RuleSet;
use mainstem_monitor::split_urls;
use mainstem_schema::client::HttpSecurity;
use mainstem_security::http::root_cause;
use reqwest::Url;
use serde_json::Value;

use crate::cli::{AlertCommand, AlertOptions, Global};
use crate::failure::Failure;
use crate::output::{Column, print, rows, say};
use crate::profile::http::{Service, advice};

const ACTIVE: &[Column] = &[
    Column("STATE", "state", false),
    Column("SEVERITY", "severity", false),
    Column("RULE", "rule", false),
    Column("SINCE", "since_ms", false),
    Column("SUMMARY", "summary", false),
];
const RESOLVED: &[Column] = &[
    Column("FIRED", "fired_ms", false),
    Column("RESOLVED", "resolved_ms", false),
    Column("RULE", "rule", false),
    Column("SUMMARY", "summary", false),
];
const RULES: &[Column] = &[
    Column("RULE", "name", false),
    Column("SEVERITY", "severity", false),
    Column("METRIC", "metric", false),
    Column("CONDITION", "condition", false),
    Column("ENABLED", "enabled", false),
    Column("FROM", "origins", false),
];

pub(crate) async fn run(global: &Global, options: AlertOptions) -> Result<(), Failure> {
    let (path, key, columns) = match options.command {
        AlertCommand::List => ("/api/alerts", "alerts", ACTIVE),
        AlertCommand::History => ("/api/alerts/history", "alerts", RESOLVED),
        AlertCommand::Rules => ("/api/alerts/rules", "rules", RULES),
        AlertCommand::Check { files } => return check(global, &files),
    };
    let need = (Service::Console, options.console_url.as_deref());
    let command = async |global: &Global| {
        let mut http = global.profile.http();
        let urls = http.url(need.0, need.1);
        let body = read(global, &http.security, &urls, path).await?;
        show(global, &body, key, columns)
    };
    super::discovery::using(global, need, command).await
}

fn show(global: &Global, body: &Value, key: &str, columns: &[Column]) -> Result<(), Failure> {
    let items = body[key].as_array().map_or(&[][..], Vec::as_slice);
    if global.json {
        return items
            .iter()
            .try_for_each(|item| print(&format!("{item}\n")));
    }
    if items.is_empty() {
        say(global, &format!("there are no {key}"));
    }
    let row = |item| columns.iter().map(|column| cell(item, column.1)).collect();
    Ok(rows(
        global,
        columns,
        &items.iter().map(row).collect::<Vec<_>>(),
    )?)
}

/// Reads a path of the console's API.
pub(super) async fn read(
    global: &Global,
    security: &HttpSecurity,
    urls: &str,
    path: &str,
) -> Result<Value, Failure> {
    Ok(read_any(global, security, urls, path).await?.1)
}

/// Asks the consoles of a list in turn, until one serves. Returns its URL too.
pub(super) async fn read_any(
    global: &Global,
    security: &HttpSecurity,
    urls: &str,
    path: &str,
) -> Result<(Url, Value), Failure> {
    let mut last = None;
    for url in split_urls(urls) {
        let mut url = Url::parse(url).map_err(|error| {
            Failure::usage(
                format!("the console's URL is invalid: {error}"),
                "check --console-url and mainstem.console.url",
            )
        })?;
        url.set_path(path);
        match get(global, security, url.clone()).await {
            Ok(body) => return Ok((url, body)),
            Err(error) if error.status().is_some_and(|it| it.is_client_error()) => {
                return Err(unreadable(&url, &error));
            }
            Err(error) => last = Some(unreadable(&url, &error)),
        }
    }
    Err(last.expect("a list has at least one URL"))
}

pub(super) fn unreadable(url: &Url, error: &reqwest::Error) -> Failure {
    let verb = if error.is_connect() { "reach" } else { "read" };
    // The origin has no password.
    let place = url.origin().ascii_serialization();
    let message = format!(
        "cannot {verb} the console at {place}: {}",
        root_cause(error)
    );
    match error.status().and_then(|status| advice(status.as_u16())) {
        Some(hint) => Failure::with_hint(message, hint),
        None if error.status() == Some(reqwest::StatusCode::SERVICE_UNAVAILABLE) => {
            Failure::Unreachable {
                address: None,
                message,
                hint: format!(
                    "its node doesn't serve, and {place}/readyz says why   ·   name another with --console-url"
                ),
            }
        }
        None => Failure::Unreachable {
            address: None,
            message,
            hint: "name it with --console-url   ·   or check once without it: mainstem doctor"
                .to_owned(),
        },
    }
}

async fn get(global: &Global, security: &HttpSecurity, url: Url) -> reqwest::Result<Value> {
    let http = security
        .client(std::slice::from_ref(&url))
        .timeout(global.timeout);
    http.build()?
        .get(url)
        .send()
        .await?
        .error_for_status()?
        .json()
        .await
}

fn cell(item: &Value, key: &str) -> Value {
    match &item[key] {
        at_ms if key.ends_with("_ms") => at_ms.as_i64().map(rfc3339).into(),
        _ if key == "state" && !item["silenced_until_ms"].is_null() => "silenced".into(),
        other => other.clone(),
    }
}

fn check(global: &Global, files: &[PathBuf]) -> Result<(), Failure> {
    for file in files {
        RuleSet::load(Some(file)).map_err(|error| Failure::no(error.to_string()))?;
        say(global, &format!("{} is valid", file.display()));
    }
    Ok(())
}
