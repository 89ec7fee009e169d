//! `mainstem alert`: shows the alerts of a running console, and checks rules files.

use std::path::PathBuf;

use mainstem_client::when::rfc3339;
use mainstem_monitor::alerts::RuleSet;
use reqwest::Url;
use serde_json::Value;

use crate::cli::{AlertCommand, AlertOptions, Global};
use crate::failure::Failure;
use crate::output::{Column, print, rows, say};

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
    let mut url = options.console_url;
    url.set_path(path);
    let body = get(global, url)
        .await
        .map_err(|error| Failure::Unreachable {
            message: format!("cannot read the console: {error}"),
            hint: "name it with --console-url   ·   or check once without it: mainstem doctor"
                .to_owned(),
        })?;
    let items = body[key].as_array().map_or(&[][..], Vec::as_slice);
    if global.json {
        return items
            .iter()
            .try_for_each(|item| print(&format!("{item}\n")));
    }
    if items.is_empty() {
        say(global, &format!("no {key}"));
    }
    let row = |item| columns.iter().map(|column| cell(item, column.1)).collect();
    Ok(rows(
        global,
        columns,
        &items.iter().map(row).collect::<Vec<_>>(),
    )?)
}

async fn get(global: &Global, url: Url) -> reqwest::Result<Value> {
    let http = reqwest::Client::builder()
        .timeout(global.timeout)
        .no_proxy()
        .tls_built_in_root_certs(url.scheme() == "https");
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
