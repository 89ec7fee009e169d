//! Confluent's REST API as a pure function: a request and the state give records and a response.

mod request;
mod schemas;
mod settings;
mod subjects;

use axum::http::StatusCode;
use mainstem_web::ApiError;
use serde::Serialize;
use serde_json::{Value, json};

use crate::RegistryError;
use crate::decide::{Decided, Decision, delete};
use crate::state::State;
pub(crate) use request::Request;

const METHODS: [&str; 4] = ["GET", "POST", "PUT", "DELETE"];

/// The body of a response. An empty one has status 204.
pub(crate) type Body = String;

/// A request, and the state that it is decided on.
struct Call<'a> {
    state: &'a State,
    request: &'a Request,
}

type Handler<'a> = Box<dyn FnOnce(Call<'a>) -> Decided<Body> + 'a>;

pub(crate) fn handle(state: &State, request: &Request) -> Decided<Body> {
    let path = request.path();
    if let Some(handler) = route(request.method.as_str(), &path) {
        return handler(Call { state, request });
    }
    match METHODS.iter().any(|method| route(method, &path).is_some()) {
        true => Err(http_error(StatusCode::METHOD_NOT_ALLOWED)),
        false => Err(http_error(StatusCode::NOT_FOUND)),
    }
}

#[rustfmt::skip]
fn route<'a>(method: &str, path: &[&'a str]) -> Option<Handler<'a>> {
    let scope = path.get(1).copied();
    Some(match (method, path) {
        ("GET" | "POST", []) => Box::new(|_| reply(json!({}))),

        ("GET", ["schemas"]) => Box::new(|call| call.schemas()),
        ("GET", ["schemas", "types"]) => Box::new(|_| reply(["JSON", "PROTOBUF", "AVRO"])),
        ("GET", &["schemas", "ids", id]) => Box::new(|call| call.schema(id)),
        ("GET", &["schemas", "ids", id, "schema"]) => Box::new(|call| call.schema_text(id)),
        ("GET", &["schemas", "ids", id, "subjects"]) => Box::new(|call| call.subjects_of(id)),
        ("GET", &["schemas", "ids", id, "versions"]) => Box::new(|call| call.versions_of(id)),
        ("GET", &["schemas", "guids", guid]) => Box::new(|call| call.schema_by_guid(guid)),
        ("GET", &["schemas", "guids", guid, "ids"]) => Box::new(|call| call.ids_of(guid)),

        ("GET", ["subjects"]) => Box::new(|call| call.subjects()),
        ("POST", &["subjects", name]) => Box::new(|call| call.look_up(name)),
        ("DELETE", &["subjects", name]) => Box::new(|call| call.delete_subject(name)),
        ("GET", &["subjects", name, "metadata"]) => Box::new(|call| call.latest_with_metadata(name)),
        ("GET", &["subjects", name, "versions"]) => Box::new(|call| call.versions(name)),
        ("POST", &["subjects", name, "versions"]) => Box::new(|call| call.register(name)),
        ("GET", &["subjects", name, "versions", number]) => Box::new(|call| call.version(name, number)),
        ("DELETE", &["subjects", name, "versions", number]) => Box::new(|call| call.delete_version(name, number)),
        ("GET", &["subjects", name, "versions", number, "schema"]) => Box::new(|call| call.version_text(name, number)),
        ("GET", &["subjects", name, "versions", number, "referencedby"]) => Box::new(|call| call.referrers(name, number)),

        ("POST", &["compatibility", "subjects", name, "versions"]) => Box::new(|call| call.check(name, None)),
        ("POST", &["compatibility", "subjects", name, "versions", number]) => Box::new(|call| call.check(name, Some(number))),

        ("GET", ["config"] | ["config", _]) => Box::new(move |call| call.config(scope)),
        ("PUT", ["config"] | ["config", _]) => Box::new(move |call| call.update_config(scope)),
        ("DELETE", ["config"] | ["config", _]) => Box::new(move |call| call.delete_config(scope)),
        ("GET", ["mode"] | ["mode", _]) => Box::new(move |call| call.mode(scope)),
        ("PUT", ["mode"] | ["mode", _]) => Box::new(move |call| call.set_mode(scope)),
        ("DELETE", ["mode"] | ["mode", _]) => Box::new(move |call| call.delete_mode(scope)),

        ("GET", ["contexts"]) => Box::new(|call| call.contexts()),
        ("DELETE", &["contexts", name]) => Box::new(|call| call.delete_context(name)),
        // Serializers ask before their first record. Without an association, they use the subject `<topic>-value`.
        ("GET", ["associations", "resources" | "subjects", _, ..]) => Box::new(|_| reply(json!([]))),
        _ => return None,
    })
}

impl Call<'_> {
    fn contexts(&self) -> Decided<Body> {
        let prefix = self.request.query.get("contextPrefix").unwrap_or_default();
        self.list(
            self.state
                .contexts()
                .filter(|name| name.starts_with(prefix)),
        )
    }

    fn delete_context(&self, name: &str) -> Decided<Body> {
        Ok(delete::context(self.state, &request::context_name(name))?.map(|()| Body::new()))
    }

    fn flag(&self, name: &str) -> bool {
        self.request.query.flag(name)
    }

    /// Responds with the requested page of a list.
    fn list(&self, items: impl IntoIterator<Item = impl Serialize>) -> Decided<Body> {
        reply(
            self.request
                .page(items)?
                .map(|item| json!(item))
                .collect::<Value>(),
        )
    }
}

fn encode(response: impl Serialize) -> Body {
    serde_json::to_string(&response).expect("all keys are strings")
}

fn reply(response: impl Serialize) -> Decided<Body> {
    Ok(Decision::unchanged(encode(response)))
}

fn http_error(status: StatusCode) -> RegistryError {
    ApiError::with_status(status, format!("HTTP {status}")).into()
}

#[cfg(test)]
mod tests;
