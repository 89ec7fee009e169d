//! `mainstem connector …`. A command that changes a connector waits until its tasks have followed, and reports their problems.

mod api;
mod config;

use std::time::{Duration, Instant};

use mainstem_monitor::connect::{ConnectClient, connector_state, items, part_state, text};
use mainstem_monitor::model::ConnectorState;
use reqwest::Method;
use serde_json::{Value, json};

use crate::cli::{ConnectorCommand, ConnectorConfig, ConnectorOptions, Global, Named};
use crate::confirm::confirm;
use crate::failure::Failure;
use crate::output::{Column, print, rows, say, thousands, warn};
use crate::profile::http::Service;

/// How often a command looks at the status while it waits.
const LOOK: Duration = Duration::from_millis(50);

pub(crate) async fn run(global: &Global, options: ConnectorOptions) -> Result<(), Failure> {
    // It uses the topics, because no worker may run.
    if let ConnectorCommand::Decrypt { connect_topics } = &options.command {
        let cluster = super::connect(global).await?;
        let changed = mainstem_server::decrypt_all(&cluster, connect_topics).await;
        for name in changed.map_err(|message| Failure::No {
            message,
            hint: None,
        })? {
            say(
                global,
                &format!("the passwords of {name} are stored as text"),
            );
        }
        return Ok(());
    }
    let url = options.connect_url.clone();
    let command = async |global: &Global| execute(global, options).await;
    super::discovery::using(global, (Service::Connect, url.as_deref()), command).await
}

async fn execute(global: &Global, options: ConnectorOptions) -> Result<(), Failure> {
    let mut http = global.profile.http();
    let url = http.url(Service::Connect, options.connect_url.as_deref());
    let api = &ConnectClient::secured(&url, global.timeout, &http.security)?;
    let change = async |name: &str, verb, state| {
        api.ask(Method::PUT, name, verb).await?;
        settle(global, api, name, state).await
    };
    match options.command {
        ConnectorCommand::List => list(global, api).await,
        ConnectorCommand::Decrypt { .. } => unreachable!("`run` handles it"),
        ConnectorCommand::Create { config, replace } => create(global, api, &config, replace).await,
        ConnectorCommand::Check(given) => {
            let config = config::read(&given)?;
            config::validate(api, &config).await?;
            config::try_out(api, &config).await;
            say(global, "the configuration is valid");
            Ok(())
        }
        ConnectorCommand::Status { connector, wait } => {
            status(global, api, &connector.name, wait).await
        }
        ConnectorCommand::Pause(Named { name }) => change(&name, "pause", "PAUSED").await,
        ConnectorCommand::Stop(Named { name }) => change(&name, "stop", "STOPPED").await,
        ConnectorCommand::Resume(Named { name }) => change(&name, "resume", "RUNNING").await,
        ConnectorCommand::Restart {
            connector: Named { name },
            failed,
        } => {
            let before = api.ask(Method::GET, &name, "status").await?;
            api.call(
                Method::POST,
                &["connectors", &name, "restart"],
                &format!("includeTasks=true&onlyFailed={failed}"),
                None,
            )
            .await?;
            settle(global, api, &name, target(&before)).await
        }
        ConnectorCommand::Offsets {
            connector,
            reset,
            set,
        } => {
            if reset || !set.is_empty() {
                alter_offsets(global, api, &connector.name, set).await?;
            }
            offsets(global, api, &connector.name).await
        }
        ConnectorCommand::Redrive(Named { name }) => redrive(global, api, &name).await,
        ConnectorCommand::Delete(Named { name }) => delete(global, api, &name).await,
    }
}

/// The statuses of a connector and of its tasks.
fn parts(status: &Value) -> impl Iterator<Item = &Value> + Clone {
    items(&status["tasks"]).chain([&status["connector"]])
}

fn failed(status: &Value) -> Option<&Value> {
    parts(status).find(|part| part["state"] == "FAILED")
}

/// A status of the API, with the states as all commands spell them.
fn respelled(status: &Value) -> Value {
    let mut status = status.clone();
    let respell = |part: &mut Value| {
        let word = json!(part_state(part));
        if let Some(state) = part.get_mut("state") {
            *state = word;
        }
    };
    status.get_mut("connector").into_iter().for_each(respell);
    let tasks = status.get_mut("tasks").and_then(Value::as_array_mut);
    tasks.into_iter().flatten().for_each(respell);
    status
}

/// The status and the configuration of each connector, by name.
async fn all_connectors(api: &ConnectClient) -> Result<Value, Failure> {
    let query = "expand=status&expand=info";
    let mut all = api.call(Method::GET, &["connectors"], query, None).await?;
    for (name, found) in all.as_object_mut().into_iter().flatten() {
        // In a standard status, a warning looks like a retry.
        let path = ["connectors", name, "summary"];
        if connector_state(&found["status"]) == ConnectorState::Retrying
            && let Some(summary) = api.send(Method::GET, &path, "", None).await?
        {
            found["status"] = summary;
        }
    }
    Ok(all)
}

async fn list(global: &Global, api: &ConnectClient) -> Result<(), Failure> {
    let all = all_connectors(api).await?;
    let row = |(name, found): (&String, &Value)| {
        let (status, class) = (
            &found["status"],
            text(&found["info"]["config"]["connector.class"]),
        );
        let class = if global.json {
            Some(class)
        } else {
            class.rsplit('.').next()
        };
        let problems = parts(status)
            .filter(|part| part["trace"].is_string())
            .count();
        vec![
            json!(name),
            status["type"].clone(),
            json!(class),
            json!(connector_state(status)),
            json!(items(&status["tasks"]).count()),
            json!(problems),
        ]
    };
    let table: Vec<_> = all.as_object().into_iter().flatten().map(row).collect();
    if table.is_empty() && !global.json {
        say(
            global,
            "there are no connectors yet   ·   create one: mainstem connector create --file FILE",
        );
    }
    let columns = [
        Column("CONNECTOR", "name", false),
        Column("TYPE", "type", false),
        Column("CLASS", "class", false),
        Column("STATE", "state", false),
        Column("TASKS", "tasks", true),
        Column("PROBLEMS", "problems", true),
    ];
    Ok(rows(global, &columns, &table)?)
}

async fn create(
    global: &Global,
    api: &ConnectClient,
    given: &ConnectorConfig,
    replace: bool,
) -> Result<(), Failure> {
    let config = config::read(given)?;
    config::validate(api, &config).await?;
    let name = text(&config["name"]);
    let old = api
        .send(Method::GET, &["connectors", name, "status"], "", None)
        .await?;
    match (&old, replace) {
        (Some(_), false) => {
            return Err(Failure::with_hint(
                format!("connector \"{name}\" already exists"),
                "change it: add --replace",
            ));
        }
        (_, true) => {
            api.call(
                Method::PUT,
                &["connectors", name, "config"],
                "",
                Some(&config),
            )
            .await?
        }
        (None, false) => {
            config::try_out(api, &config).await;
            api.call(
                Method::POST,
                &["connectors"],
                "",
                Some(&json!({"name": name, "config": config})),
            )
            .await?
        }
    };
    settle(global, api, name, target(&old.unwrap_or_default())).await
}

/// The state that a connector returns to after a restart.
fn target(status: &Value) -> &'static str {
    ["PAUSED", "STOPPED"]
        .into_iter()
        .find(|state| status["connector"]["state"] == *state)
        .unwrap_or("RUNNING")
}

/// Waits until a connector and its tasks are in a state.
async fn settle(
    global: &Global,
    api: &ConnectClient,
    name: &str,
    state: &str,
) -> Result<(), Failure> {
    let status = watch(global, api, name, |status| {
        // Apache's worker runs a connector before its tasks exist. Its status has no class.
        let lacks_tasks =
            state == "RUNNING" && status["class"].is_null() && parts(status).count() == 1;
        !lacks_tasks && parts(status).all(|part| part["state"] == state)
    })
    .await?;
    match global.json {
        true => print(&format!("{}\n", respelled(&status)))?,
        false => say(global, &headline(&status)),
    }
    report_problems(&status)
}

/// Returns the status once it is as wanted, or shows a failure.
async fn watch(
    global: &Global,
    api: &ConnectClient,
    name: &str,
    is_wanted: impl Fn(&Value) -> bool,
) -> Result<Value, Failure> {
    let began = Instant::now();
    loop {
        let get = async |resource| {
            api.send(Method::GET, &["connectors", name, resource], "", None)
                .await
        };
        // Apache Kafka Connect has no summary, and no status right after the creation.
        let status = match get("summary").await? {
            Some(summary) => summary,
            None => get("status").await?.unwrap_or_default(),
        };
        if is_wanted(&status) || failed(&status).is_some() {
            return Ok(status);
        }
        if began.elapsed() > global.timeout {
            report_problems(&status)?;
            return Err(Failure::with_hint(
                format!("gave up waiting for connector {name}"),
                format!(
                    "look at it: mainstem connector status {name}   ·   wait longer: --timeout 5m"
                ),
            ));
        }
        tokio::time::sleep(LOOK).await;
    }
}

fn headline(status: &Value) -> String {
    let class = status["class"].as_str().unwrap_or(text(&status["type"]));
    let state = json!(connector_state(status));
    let words = [
        text(&status["name"]),
        class,
        text(&state),
        text(&status["guarantee"]),
    ];
    words
        .into_iter()
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join(" · ")
}

fn report_problems(status: &Value) -> Result<(), Failure> {
    for topic in items(&status["missing_topics"]) {
        warn(&format!(
            "topic {} doesn't exist yet; the sink waits for it",
            text(topic)
        ));
    }
    status["consistency"].as_str().into_iter().for_each(warn);
    parts(status)
        .filter(|part| Some(*part) != failed(status))
        .filter_map(|part| part["trace"].as_str())
        .for_each(warn);
    let hint = || {
        format!(
            "after the fix: mainstem connector restart {}",
            text(&status["name"])
        )
    };
    failed(status).map_or(Ok(()), |part| {
        Err(Failure::with_hint(text(&part["trace"]), hint()))
    })
}

async fn status(
    global: &Global,
    api: &ConnectClient,
    name: &str,
    wait: bool,
) -> Result<(), Failure> {
    api.ask(Method::GET, name, "status").await?;
    let has_caught_up = |status: &Value| {
        status["lag"].as_i64().unwrap_or(0) == 0
            && items(&status["missing_topics"]).count() == 0
            && parts(status).all(|part| part["state"] == target(status))
    };
    let status = watch(global, api, name, |status| !wait || has_caught_up(status)).await?;
    if global.json {
        print(&format!("{}\n", respelled(&status)))?;
    } else {
        let lag = status["lag"]
            .as_i64()
            .map(|lag| format!("lag {}", thousands(lag)));
        let [dropped, bad] = ["dropped", "bad_records"].map(|counter| {
            let count = status[counter].as_i64().filter(|count| *count > 0)?;
            Some(format!(
                "{} {}",
                counter.replace('_', " "),
                thousands(count)
            ))
        });
        let letters = status["dead_letter_topic"]
            .as_str()
            .map(|topic| format!("dead letters go to {topic}"));
        say(
            global,
            &[Some(headline(&status)), lag, dropped, bad, letters]
                .into_iter()
                .flatten()
                .collect::<Vec<_>>()
                .join(" · "),
        );
        let columns = [
            Column("TASK", "id", true),
            Column("STATE", "state", false),
            Column("WORKER", "worker_id", false),
        ];
        let table: Vec<_> = items(&respelled(&status)["tasks"])
            .map(|task| columns.map(|column| task[column.1].clone()).into())
            .collect();
        rows(global, &columns, &table)?;
    }
    items(&status["warnings"]).map(text).for_each(warn);
    report_problems(&status)
}

async fn offsets(global: &Global, api: &ConnectClient, name: &str) -> Result<(), Failure> {
    // The PostgreSQL source stores its list of tables as offsets, and that would fill the terminal.
    const SHOWN_BYTES_MAX: usize = 600;
    let found = api.ask(Method::GET, name, "offsets").await?;
    let cell = |value: &Value| match value.to_string() {
        _ if global.json => value.clone(),
        text if text.len() <= SHOWN_BYTES_MAX => text.into(),
        text => format!("({} bytes: use --json)", text.len()).into(),
    };
    let table: Vec<_> = items(&found["offsets"])
        .map(|one| vec![cell(&one["partition"]), cell(&one["offset"])])
        .collect();
    if table.is_empty() && !global.json {
        say(global, &format!("{name} has no offsets"));
    }
    Ok(rows(
        global,
        &[
            Column("PARTITION", "partition", false),
            Column("OFFSET", "offset", false),
        ],
        &table,
    )?)
}

/// Without new offsets, it removes all.
async fn alter_offsets(
    global: &Global,
    api: &ConnectClient,
    name: &str,
    new: Vec<Value>,
) -> Result<(), Failure> {
    if target(&api.ask(Method::GET, name, "status").await?) != "STOPPED" {
        return Err(Failure::with_hint(
            "only a stopped connector can get other offsets",
            format!("stop it first: mainstem connector stop {name}"),
        ));
    }
    confirm(
        global,
        &format!("change the offsets of {name}, so that it repeats or skips records"),
    )
    .await?;
    let (method, body) = if new.is_empty() {
        (Method::DELETE, None)
    } else {
        (Method::PATCH, Some(json!({"offsets": new})))
    };
    let done = api
        .call(method, &["connectors", name, "offsets"], "", body.as_ref())
        .await?;
    done["warning"].as_str().into_iter().for_each(warn);
    Ok(())
}

async fn redrive(global: &Global, api: &ConnectClient, name: &str) -> Result<(), Failure> {
    api.ask(Method::GET, name, "config").await?;
    confirm(
        global,
        &format!("send the DLQ records of {name} again to all consumers of the original topics"),
    )
    .await?;
    let done = api.ask(Method::POST, name, "redrive").await?;
    if global.json {
        return print(&format!("{done}\n"));
    }
    super::redrive::report(global, &serde_json::from_value(done).unwrap_or_default());
    Ok(())
}

async fn delete(global: &Global, api: &ConnectClient, name: &str) -> Result<(), Failure> {
    api.ask(Method::GET, name, "config").await?;
    confirm(global, &format!("delete connector {name}")).await?;
    let done = api
        .call(
            Method::DELETE,
            &["connectors", name],
            "expand=warning",
            None,
        )
        .await?;
    say(global, &format!("deleted connector {name}"));
    done["warning"].as_str().into_iter().for_each(warn);
    Ok(())
}
