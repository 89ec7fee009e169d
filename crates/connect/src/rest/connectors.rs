//! `/connectors`: create, read, change, pause and delete.
//!
//! A configuration is returned exactly as it was sent, plus its name. Operators such as Strimzi write it again for as long as it differs.

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use mainstem_plugin::Properties;
use mainstem_web::{Json, Path, Query};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::body::Given;
use super::{Reply, Shared, existing, find, find_or, kind, plan, status};
use crate::error::RequestError;
use crate::plan::Plan;
use crate::service::Service;
use crate::topics::Entry;
use crate::topics::configs::{self, Configs, Definition, Target};

const PATH_SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

#[derive(Deserialize)]
pub(super) struct NewConnector {
    name: Option<String>,
    #[serde(default)]
    config: Given,
    initial_state: Option<String>,
}

pub(super) async fn list(State(service): Shared, query: Query) -> Reply {
    let mut all = Map::new();
    if let Some(topics) = service.current_topics().await? {
        topics.configs.read(|configs| {
            for (name, definition) in configs.all() {
                let parts = query.all("expand").filter_map(|part| match part {
                    "info" => Some((part, info(&service, name, definition))),
                    "status" => Some((part, status::describe(&service, &topics, name, definition))),
                    _ => None,
                });
                all.insert(name.clone(), parts.collect());
            }
        });
    }
    Ok(Json(match query.get("expand") {
        Some(_) => all.into(),
        None => all.keys().cloned().collect(),
    }))
}

pub(super) async fn get(State(service): Shared, Path(name): Path<String>) -> Reply {
    let (_, definition) = find(&service, &name).await?;
    Ok(Json(info(&service, &name, &definition)))
}

pub(super) async fn config(
    State(service): Shared,
    Path(name): Path<String>,
) -> Reply<Json<Properties>> {
    Ok(Json(find(&service, &name).await?.1.properties))
}

pub(super) async fn tasks(State(service): Shared, Path(name): Path<String>) -> Reply {
    let (_, definition) = find(&service, &name).await?;
    let task =
        |index| json!({"id": {"connector": name, "task": index}, "config": definition.properties});
    Ok(Json((0..definition.tasks()).map(task).collect()))
}

pub(super) async fn create(
    State(service): Shared,
    headers: HeaderMap,
    Json(new): Json<NewConnector>,
) -> Reply<Response> {
    let target = match new
        .initial_state
        .map(|state| state.to_uppercase())
        .as_deref()
    {
        None | Some("RUNNING") => Target::Started,
        Some("PAUSED") => Target::Paused,
        Some("STOPPED") => Target::Stopped,
        Some(_) => {
            return Err(RequestError::Body(
                "initial_state must be RUNNING, PAUSED or STOPPED",
            ));
        }
    };
    let properties = new.config.whole()?;
    let name = new
        .name
        .or_else(|| properties.get("name").cloned())
        .unwrap_or_default()
        .trim()
        .to_owned();
    let update = Update::check(&service, &name, properties)?;
    let decide = |configs: &Configs| {
        if configs.get(&name).is_some() {
            return Err(RequestError::Exists(name.clone()));
        }
        // The target comes first, so that no worker starts the connector.
        let target = (target != Target::Started).then(|| configs::target(&name, target));
        Ok(target
            .into_iter()
            .chain(update.entries(&service, configs)?)
            .collect())
    };
    service.create_topics().await?.change(decide).await?;
    Ok(created(
        &headers,
        &name,
        get(State(service), Path(name.clone())).await?,
    ))
}

pub(super) async fn put(
    State(service): Shared,
    Path(name): Path<String>,
    headers: HeaderMap,
    Json(given): Json<Given>,
) -> Reply<Response> {
    let update = Update::check(&service, &name, given.whole()?)?;
    let mut is_new = false;
    let topics = service.create_topics().await?;
    topics
        .change(|configs| {
            is_new = configs.get(&name).is_none();
            update.entries(&service, configs)
        })
        .await?;
    let info = get(State(service), Path(name.clone())).await?;
    Ok(if is_new {
        created(&headers, &name, info)
    } else {
        info.into_response()
    })
}

pub(super) async fn patch(
    State(service): Shared,
    Path(name): Path<String>,
    Json(given): Json<Given>,
) -> Reply {
    let (topics, _) = find(&service, &name).await?;
    topics
        .change(|configs| {
            let properties = given.over(existing(configs, &name)?.properties.clone())?;
            Update::check(&service, &name, properties)?.entries(&service, configs)
        })
        .await?;
    get(State(service), Path(name)).await
}

pub(super) async fn delete(State(service): Shared, Path(name): Path<String>) -> Reply<StatusCode> {
    let (topics, _) = find(&service, &name).await?;
    topics
        .change(|configs| existing(configs, &name).map(|found| configs::deletion(&name, found)))
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn pause(State(service): Shared, Path(name): Path<String>) -> Reply<StatusCode> {
    set_target(&service, &name, Target::Paused)
        .await
        .map(|()| StatusCode::ACCEPTED)
}

pub(super) async fn resume(State(service): Shared, Path(name): Path<String>) -> Reply<StatusCode> {
    set_target(&service, &name, Target::Started)
        .await
        .map(|()| StatusCode::ACCEPTED)
}

pub(super) async fn stop(State(service): Shared, Path(name): Path<String>) -> Reply<StatusCode> {
    set_target(&service, &name, Target::Stopped)
        .await
        .map(|()| StatusCode::NO_CONTENT)
}

async fn set_target(service: &Service, name: &str, target: Target) -> Reply<()> {
    let (topics, _) = find_or(service, name, RequestError::NoConnectorToChange).await?;
    topics
        .change(|configs| {
            let old = existing(configs, name)?;
            // A record would restart the tasks.
            if old.target == target && configs.are_ours() {
                return Ok(Vec::new());
            }
            let mut entries = match (old.target, target) {
                (_, Target::Stopped) => configs::tasks(name, &old.properties, 0),
                // If the configuration is invalid by now, one task reports why.
                (Target::Stopped, _) => configs::tasks(
                    name,
                    &old.properties,
                    plan(service, &old.properties).map_or(1, |plan| plan.tasks()),
                ),
                _ => Vec::new(),
            };
            entries.push(configs::target(name, target));
            Ok(entries)
        })
        .await
}

/// A valid configuration that is about to be stored.
struct Update {
    name: String,
    properties: Properties,
    plan: Plan,
}

impl Update {
    fn check(service: &Service, name: &str, mut properties: Properties) -> Reply<Self> {
        let name = name.to_owned();
        let own = properties.entry("name".to_owned()).or_insert(name.clone());
        if *own != name {
            return Err(RequestError::OtherName {
                config: own.clone(),
                url: name,
            });
        }
        Ok(Self {
            name,
            plan: plan(service, &properties)?,
            properties,
        })
    }

    /// The records that store it, unless it would disturb another connector.
    fn entries(&self, service: &Service, configs: &Configs) -> Reply<Vec<Entry>> {
        let others = configs.all().filter(|(name, _)| **name != self.name);
        let mut others = others.filter_map(|(_, other)| plan(service, &other.properties).ok());
        if let Some(problem) = others.find_map(|other| self.plan.clash(&other)) {
            return Err(RequestError::Invalid(vec![problem]));
        }
        let mut entries = vec![configs::connector(&self.name, &self.properties)];
        entries.extend(configs::tasks(
            &self.name,
            &self.properties,
            self.plan.tasks(),
        ));
        Ok(entries)
    }
}

fn info(service: &Service, name: &str, definition: &Definition) -> Value {
    let tasks: Value = (0..definition.tasks())
        .map(|index| json!({"connector": name, "task": index}))
        .collect();
    json!({"name": name, "config": definition.properties, "tasks": tasks, "type": kind(service, &definition.properties)})
}

fn created(request: &HeaderMap, name: &str, info: Json<Value>) -> Response {
    let host = request
        .get(header::HOST)
        .and_then(|host| host.to_str().ok());
    let server = host
        .map(|host| format!("http://{host}"))
        .unwrap_or_default();
    let location = format!(
        "{server}/connectors/{}",
        utf8_percent_encode(name, PATH_SEGMENT)
    );
    (StatusCode::CREATED, [(header::LOCATION, location)], info).into_response()
}
