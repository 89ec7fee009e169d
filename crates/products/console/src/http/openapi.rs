//! Derives the OpenAPI 3.1 document from the signatures of the handlers.

use axum::Extension;
use mainstem_web::WRITE_HEADER;
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Value, json};

use super::{ApiError, Download, Events, Json, Lines, Path, Query, WithCookie};
use crate::console::UserConsole;
use crate::error::ErrorResponse;

pub(super) struct Endpoint {
    pub(super) method: &'static str,
    pub(super) path: &'static str,
    pub(super) summary: &'static str,
    pub(super) describe: fn(&mut Operation<'_>),
}

/// An optional field may be missing in a request. In a response it is null.
struct Generators {
    requests: SchemaGenerator,
    responses: SchemaGenerator,
}

/// The description of one endpoint, while it is written.
pub(crate) struct Operation<'a> {
    schemas: &'a mut Generators,
    path: &'static str,
    parameters: Vec<Value>,
    fields: Value,
}

impl Operation<'_> {
    fn parameter(&mut self, place: &str, name: &str, required: bool, schema: &Value) {
        self.parameters
            .push(json!({ "in": place, "name": name, "required": required, "schema": schema }));
    }

    fn responds<T: JsonSchema>(&mut self, status: &str, media_type: &str, description: &str) {
        let schema = self.schemas.responses.subschema_for::<T>();
        self.fields["responses"][status] =
            json!({ "description": description, "content": { media_type: { "schema": schema } } });
    }
}

pub(super) fn document(endpoints: &[Endpoint]) -> Value {
    let settings = SchemaSettings::draft2020_12()
        .with(|settings| settings.definitions_path = "/components/schemas".into());
    let mut schemas = Generators {
        requests: settings.clone().for_deserialize().into(),
        responses: settings.for_serialize().into(),
    };
    let mut paths = json!({});
    for endpoint in endpoints {
        paths[endpoint.path][endpoint.method] = operation(endpoint, &mut schemas);
    }
    // If a type travels both ways, its request schema wins, because it fits both.
    let mut components = schemas.responses.take_definitions(true);
    components.extend(schemas.requests.take_definitions(true));
    components.sort_keys();
    json!({
        "openapi": "3.1.0",
        "info": { "title": "Mainstem console", "version": env!("CARGO_PKG_VERSION") },
        "paths": paths,
        "components": { "schemas": components },
    })
}

fn operation(endpoint: &Endpoint, schemas: &mut Generators) -> Value {
    let resource = endpoint.path.split('/').nth(2);
    let mut operation = Operation {
        schemas,
        path: endpoint.path,
        parameters: Vec::new(),
        fields: json!({ "summary": endpoint.summary, "tags": [resource] }),
    };
    (endpoint.describe)(&mut operation);
    if endpoint.method != "get" {
        operation.parameter("header", WRITE_HEADER, true, &json!({ "const": "1" }));
    }
    operation.responds::<ErrorResponse>("default", "application/json", "An error.");
    operation.fields["parameters"] = operation.parameters.into();
    operation.fields
}

/// A handler whose arguments and result describe themselves.
pub(crate) trait Described<Inputs> {
    fn describe(operation: &mut Operation<'_>);
}

macro_rules! described {
    ($($input:ident)*) => {
        impl<F, Answer, R: Output, $($input: Input),*> Described<($($input,)*)> for F
        where
            F: FnOnce($($input),*) -> Answer,
            Answer: Future<Output = Result<R, ApiError>>,
        {
            fn describe(operation: &mut Operation<'_>) {
                $($input::describe(operation);)*
                R::describe(operation);
            }
        }
    };
}

described!();
described!(A);
described!(A B);
described!(A B C);
described!(A B C D);
described!(A B C D E);

trait Input {
    fn describe(_: &mut Operation<'_>) {}
}

impl Input for UserConsole {}
impl Input for axum::http::HeaderMap {}

impl Input for bytes::Bytes {
    fn describe(operation: &mut Operation<'_>) {
        operation.fields["requestBody"] =
            json!({ "required": true, "content": { "application/octet-stream": {} } });
    }
}

impl<T> Input for Extension<T> {}

impl<T: JsonSchema> Input for Path<T> {
    fn describe(operation: &mut Operation<'_>) {
        let schema = T::json_schema(&mut operation.schemas.requests).to_value();
        let names = operation
            .path
            .split('/')
            .filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
        for (at, name) in names.enumerate() {
            let member = schema["prefixItems"]
                .get(at)
                .or(schema["properties"].get(name));
            operation.parameter("path", name, true, member.unwrap_or(&schema));
        }
    }
}

impl<T: JsonSchema> Input for Query<T> {
    fn describe(operation: &mut Operation<'_>) {
        let schema = T::json_schema(&mut operation.schemas.requests).to_value();
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            let mut required = schema["required"].as_array().into_iter().flatten();
            operation.parameter("query", name, required.any(|other| other == name), field);
        }
    }
}

impl<T: JsonSchema> Input for Json<T> {
    fn describe(operation: &mut Operation<'_>) {
        let schema = operation.schemas.requests.subschema_for::<T>();
        operation.fields["requestBody"] =
            json!({ "required": true, "content": { "application/json": { "schema": schema } } });
    }
}

impl<T: Input> Input for Result<T, ApiError> {
    fn describe(operation: &mut Operation<'_>) {
        T::describe(operation);
    }
}

trait Output {
    fn describe(operation: &mut Operation<'_>);
}

impl<T: JsonSchema> Output for Json<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.responds::<T>("200", "application/json", "Success.");
    }
}

impl<T: JsonSchema> Output for WithCookie<T> {
    fn describe(operation: &mut Operation<'_>) {
        <Json<T> as Output>::describe(operation);
    }
}

impl<T: JsonSchema> Output for Lines<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.responds::<T>(
            "200",
            "application/x-ndjson",
            "The schema describes one line. Skip empty lines.",
        );
    }
}

impl<T: JsonSchema> Output for Events<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.responds::<T>(
            "200",
            "text/event-stream",
            "The schema describes the data of one event.",
        );
    }
}

impl Output for Download {
    fn describe(operation: &mut Operation<'_>) {
        operation.responds::<String>("200", "application/octet-stream", "The bytes as stored.");
    }
}
