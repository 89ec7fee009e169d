//! `/connectors`: create, read, change, pause and delete.
//!
//! A configuration is returned exactly as it was sent, plus its name. Operators such as Strimzi write it again for as long as it differs.
//! Only callers who may not write it get it without its secrets.

use axum::Extension;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use mainstem_plugin::Properties;
use mainstem_web::{HttpCaller, Json, Path, Query};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::body::Given;
use super::declared::{Edit, check_undeclared};
use super::{Call, Reply, existing, find, find_or, kind, offsets, plan, status};
use crate::captures::Capture;
use crate::error::RequestError;
use crate::plan::classes;
use crate::task::alter::Alteration;
use crate::topics::configs::{self, Configs, Definition, Target};
use crate::update::Update;

const PATH_SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

#[derive(Deserialize)]
pub(super) struct NewConnector {
    name: Option<String>,
    #[serde(default)]
    config: Given,
    initial_state: Option<String>,
}

pub(super) async fn list(call: Call, query: Query) -> Reply {
    let mut all = Map::new();
    if let Some(topics) = call.service.current_topics().await? {
        topics.configs.read(|configs| {
            for (name, definition) in configs
                .all()
                .filter(|(name, found)| call.sees(&topics, name, found))
            {
                let parts = query.all("expand").filter_map(|part| match part {
                    "info" => Some((part, info(&call, name, definition))),
                    "status" => Some((part, status::describe(&call, &topics, name, definition))),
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

pub(super) async fn get(call: Call, Path(name): Path<String>) -> Reply {
    let (_, definition) = find(&call, &name).await?;
    Ok(Json(info(&call, &name, &definition)))
}

pub(super) async fn config(call: Call, Path(name): Path<String>) -> Reply<Json<Properties>> {
    Ok(Json(call.show(&find(&call, &name).await?.1.properties)))
}

pub(super) async fn tasks(call: Call, Path(name): Path<String>) -> Reply {
    let (_, definition) = find(&call, &name).await?;
    let config = call.show(&definition.properties);
    let task = |index| json!({"id": {"connector": name, "task": index}, "config": config});
    Ok(Json((0..definition.tasks()).map(task).collect()))
}

pub(super) async fn create(
    call: Call,
    Extension(http_caller): Extension<HttpCaller>,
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
    let update = checked(&call, &name, properties)?;
    let decide = |configs: &Configs| {
        if configs.get(&name).is_some() {
            return Err(RequestError::Exists(name.clone()));
        }
        // The target comes first, so that no worker starts the connector.
        let target = (target != Target::Started).then(|| configs::target(&name, target));
        Ok(target
            .into_iter()
            .chain(update.entries(&call.service, configs)?)
            .collect())
    };
    call.service.create_topics().await?.change(decide).await?;
    audit(&call, &update, None);
    follow(&call, &name, [None, Some(&update.properties)]).await;
    Ok(created(
        (&http_caller, &headers),
        &name,
        get(call, Path(name.clone())).await?,
    ))
}

pub(super) async fn put(
    call: Call,
    Path(name): Path<String>,
    Extension(http_caller): Extension<HttpCaller>,
    headers: HeaderMap,
    Json(given): Json<Given>,
) -> Reply<Response> {
    let update = checked(&call, &name, given.whole()?)?;
    let mut before = None;
    let topics = call.service.create_topics().await?;
    topics
        .change(|configs| {
            let old = configs.get(&name);
            if old.is_some_and(|old| !call.sees(&topics, &name, old)) {
                return Err(RequestError::Exists(name.clone()));
            }
            if let Some(old) = old {
                check_undeclared(&call, &name, old, Edit::Options)?;
            }
            before = old.map(|old| old.properties.clone());
            update.entries(&call.service, configs)
        })
        .await?;
    audit(&call, &update, before.as_ref());
    follow(&call, &name, [before.as_ref(), Some(&update.properties)]).await;
    let info = get(call, Path(name.clone())).await?;
    Ok(if before.is_none() {
        created((&http_caller, &headers), &name, info)
    } else {
        info.into_response()
    })
}

pub(super) async fn patch(call: Call, Path(name): Path<String>, Json(given): Json<Given>) -> Reply {
    let (topics, before) = find(&call, &name).await?;
    check_undeclared(&call, &name, &before, Edit::Options)?;
    let mut after = None;
    topics
        .change(|configs| {
            let properties = given.over(existing(configs, &name)?.properties.clone())?;
            after = Some(properties.clone());
            checked(&call, &name, properties)?.entries(&call.service, configs)
        })
        .await?;
    call.audit_config(
        "connector.change",
        &name,
        Some(&before.properties),
        after.as_ref(),
    );
    follow(&call, &name, [Some(&before.properties), after.as_ref()]).await;
    get(call, Path(name)).await
}

/// Tools expect status 204, so only a caller that adds `?expand=warning` learns what is left in the other system.
pub(super) async fn delete(call: Call, Path(name): Path<String>, query: Query) -> Reply<Response> {
    let (topics, before) = find(&call, &name).await?;
    check_undeclared(&call, &name, &before, Edit::Delete)?;
    let class = before.properties.get("connector.class");
    let class = class.and_then(|it| classes::connector(call.service.environment.connectors, it));
    let mut warning = None;
    let extras = class.map(call.service.options.extras);
    if extras.is_some_and(|it| it.release.or(it.delete).is_some()) {
        // It is released before the deletion, so that a new connector with its name isn't hit.
        set_target(&call, &name, Target::Stopped).await?;
        warning = match offsets::alter(&call, name.clone(), Alteration::Release).await {
            Ok(warning) => warning,
            Err(RequestError::Offsets { cause, .. }) => Some(cause),
            Err(error) => Some(error.to_string()),
        };
    }
    topics
        .change(|configs| existing(configs, &name).map(|found| configs::deletion(&name, found)))
        .await?;
    call.audit_config("connector.delete", &name, Some(&before.properties), None);
    follow(&call, &name, [Some(&before.properties), None]).await;
    if let Some(cause) = warning {
        let warning = format!("what it holds in the other system isn't released: {cause}");
        tracing::warn!(connector = name, "it is deleted, but {warning}");
        if query.get("expand") == Some("warning") {
            return Ok(Json(json!({"warning": warning})).into_response());
        }
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}

pub(super) async fn pause(call: Call, Path(name): Path<String>) -> Reply<StatusCode> {
    set_target(&call, &name, Target::Paused)
        .await
        .map(|()| StatusCode::ACCEPTED)
}

pub(super) async fn resume(call: Call, Path(name): Path<String>) -> Reply<StatusCode> {
    set_target(&call, &name, Target::Started)
        .await
        .map(|()| StatusCode::ACCEPTED)
}

pub(super) async fn stop(call: Call, Path(name): Path<String>) -> Reply<StatusCode> {
    set_target(&call, &name, Target::Stopped)
        .await
        .map(|()| StatusCode::NO_CONTENT)
}

async fn set_target(call: &Call, name: &str, target: Target) -> Reply<()> {
    let (topics, stored) = find_or(call, name, RequestError::NoConnectorToChange).await?;
    if target == Target::Stopped {
        check_undeclared(call, name, &stored, Edit::Stop)?;
    }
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
                    plan(&call.service, &old.properties).map_or(1, |plan| plan.tasks()),
                ),
                _ => Vec::new(),
            };
            entries.push(configs::target(name, target));
            Ok(entries)
        })
        .await?;
    let what = match target {
        Target::Started => "connector.resume",
        Target::Paused => "connector.pause",
        Target::Stopped => "connector.stop",
    };
    call.audit(what, name);
    Ok(())
}

fn checked(call: &Call, name: &str, properties: Properties) -> Reply<Update> {
    Update::check(&call.service, name, properties, Some(&call.rights))
}

/// Takes a connector's properties before and after a request.
async fn follow(call: &Call, name: &str, both: [Option<&Properties>; 2]) {
    let both = both.map(|it| Capture::of(&call.service, name, it?));
    Capture::follow(both, &call.rights).await;
}

fn audit(call: &Call, update: &Update, before: Option<&Properties>) {
    let what = before.map_or("connector.create", |_| "connector.change");
    call.audit_config(what, &update.name, before, Some(&update.properties));
}

fn info(call: &Call, name: &str, definition: &Definition) -> Value {
    let tasks: Value = (0..definition.tasks())
        .map(|index| json!({"connector": name, "task": index}))
        .collect();
    json!({"name": name, "config": call.show(&definition.properties), "tasks": tasks, "type": kind(&call.service, &definition.properties)})
}

fn created(
    (http_caller, request): (&HttpCaller, &HeaderMap),
    name: &str,
    info: Json<Value>,
) -> Response {
    let host = request
        .get(header::HOST)
        .and_then(|host| host.to_str().ok());
    let server = host
        .map(|host| format!("{}://{host}", http_caller.scheme()))
        .unwrap_or_default();
    let location = format!(
        "{server}/connectors/{}",
        utf8_percent_encode(name, PATH_SEGMENT)
    );
    (StatusCode::CREATED, [(header::LOCATION, location)], info).into_response()
}
