//! `mainstem schema …`

mod diff;
mod register;

use std::collections::HashMap;

use mainstem_schema::client::{ClientError, Registered, RegistryClient, SchemaText};
use mainstem_stdx::nearest;
use mainstem_terminal::streams::stdout_is_terminal;
use serde_json::{Value, json};

use super::discovery;
use crate::cli::{Global, RegistryOptions, SchemaCommand, SchemaOptions};
use crate::confirm::confirm;
use crate::defaults::BOOTSTRAP;
use crate::failure::Failure;
use crate::output::{Column, print, rows, say};
use crate::profile::http::{Service, advice};

/// Confluent's error codes.
const SUBJECT_NOT_FOUND: i32 = 40401;
const SUBJECT_SOFT_DELETED: i32 = 40404;
const VERSION_SOFT_DELETED: i32 = 40406;

pub(crate) async fn run(global: &Global, options: SchemaOptions) -> Result<(), Failure> {
    let url = options.registry.registry_url.clone();
    let command = async |global: &Global| execute(global, options).await;
    discovery::using(global, (Service::Registry, url.as_deref()), command).await
}

async fn execute(global: &Global, options: SchemaOptions) -> Result<(), Failure> {
    // These commands need no cluster, so they look at it only if the user chose one.
    let client = match global.bootstrap.as_str() {
        BOOTSTRAP => client(global, &options.registry)?,
        _ => client_for_cluster(global, &options.registry).await?,
    };
    match options.command {
        SchemaCommand::List { subject } => list(global, &client, subject.as_deref()).await,
        SchemaCommand::Get { id: Some(id), .. } => {
            show(global, json!({ "id": id }), &client.source(id).await?)
        }
        SchemaCommand::Get {
            subject, number, ..
        } => {
            let found = version(&client, &subject.unwrap_or_default(), number).await?;
            show(global, identity(&found), &found.source)
        }
        SchemaCommand::Register {
            schema,
            compatibility,
        } => register::register(global, client, &schema, compatibility).await,
        SchemaCommand::Check(schema) => register::check(global, client, &schema).await,
        SchemaCommand::Diff { subject, old, new } => {
            diff::run(global, &client, &subject, [old, new]).await
        }
        SchemaCommand::Delete {
            subject,
            number,
            permanent,
        } => delete(global, &client, &subject, number, permanent).await,
    }
}

pub(super) fn client(
    global: &Global,
    options: &RegistryOptions,
) -> Result<RegistryClient, Failure> {
    let mut http = global.profile.http();
    let url = http.url(Service::Registry, options.registry_url.as_deref());
    Ok(RegistryClient::secured(&url, &http.security)?.with_timeout(global.timeout))
}

/// Whether the user chose the registry.
pub(super) fn is_named(global: &Global, options: &RegistryOptions) -> bool {
    let mut http = global.profile.http();
    http.chosen(Service::Registry, options.registry_url.as_deref())
        .is_some()
}

/// Asks the cluster for its registry. Refuses the default one if it belongs to another cluster, where the same ids stand for other schemas.
pub(super) async fn client_for_cluster(
    global: &Global,
    options: &RegistryOptions,
) -> Result<RegistryClient, Failure> {
    let need = (Service::Registry, options.registry_url.as_deref());
    let global = &discovery::learn_urls(global, &[need]).await;
    let client = client(global, options)?;
    if !is_named(global, options)
        && let Some(id) = client.cluster_id().await?
        && id != super::connect(global).await?.describe().await?.id
    {
        let (url, bootstrap) = (Service::Registry.default_url(), &global.bootstrap);
        return Err(Failure::usage(
            format!("the schema registry at {url} belongs to another cluster than {bootstrap}"),
            "name the registry: --registry-url URL",
        ));
    }
    Ok(client)
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        let message = error.to_string();
        match error {
            ClientError::Url => {
                Self::usage(message, "check --registry-url and MAINSTEM_REGISTRY_URL")
            }
            ClientError::Unreachable { .. } => Self::Unreachable {
address: None,
                message,
                hint:
                    "start a node: mainstem server   ·   use another registry: --registry-url URL   ·   a secured node needs https:// and --ca FILE"
                        .to_owned(),
            },
            _ if error.is_not_found() => {
                Self::with_hint(message, "see what is registered: mainstem schema list")
            }
            ClientError::Refused { status, .. } => Self::No {
                message,
                hint: advice(status).map(str::to_owned),
            },
            _ => Self::no(message),
        }
    }
}

/// One version, or the latest. If the subject doesn't exist, the error suggests a similar name.
pub(super) async fn version(
    client: &RegistryClient,
    subject: &str,
    number: Option<i32>,
) -> Result<Registered, Failure> {
    let found = match number {
        Some(number) => client.version(subject, number).await,
        None => client.latest(subject).await,
    };
    let Err(ClientError::Refused {
        error_code: SUBJECT_NOT_FOUND,
        ..
    }) = found
    else {
        return Ok(found?);
    };
    let subjects = client.subjects().await?;
    let names = || subjects.iter().map(String::as_str);
    let of_topic = names().find(|name| name.strip_suffix("-value") == Some(subject));
    let create = format!("create it: mainstem schema register {subject} FILE");
    let hint = match of_topic.or_else(|| nearest(subject, names())) {
        Some(near) => format!("did you mean \"{near}\"?   {create}"),
        None => create,
    };
    Err(Failure::with_hint(
        format!("subject \"{subject}\" does not exist"),
        hint,
    ))
}

async fn list(
    global: &Global,
    client: &RegistryClient,
    subject: Option<&str>,
) -> Result<(), Failure> {
    let row = |found: Registered, level: &str| {
        let schema_type = found.source.schema_type;
        vec![
            json!(found.subject),
            json!(found.version),
            json!(found.id),
            json!(schema_type),
            json!(level),
        ]
    };
    let mut listed = Vec::new();
    if let Some(subject) = subject {
        version(client, subject, None).await?;
        let level = client.compatibility(subject).await?;
        for number in client.versions(subject).await? {
            listed.push(row(client.version(subject, number).await?, &level));
        }
    } else {
        let mut known = latest_with_levels(client).await;
        for subject in client.subjects().await? {
            if let Some((found, level)) = known.remove(&subject) {
                listed.push(row(found, &level));
                continue;
            }
            match client.latest(&subject).await {
                Err(error) if error.is_not_found() => {} // deleted since it was listed
                latest => listed.push(row(latest?, &client.compatibility(&subject).await?)),
            }
        }
    }
    if listed.is_empty() {
        say(
            global,
            "there are no schemas yet   ·   add one: mainstem schema register SUBJECT FILE",
        );
    }
    let columns = [
        Column("SUBJECT", "subject", false),
        Column("VERSION", "version", true),
        Column("ID", "id", true),
        Column("TYPE", "type", false),
        Column("COMPATIBILITY", "compatibility", false),
    ];
    Ok(rows(global, &columns, &listed)?)
}

/// What a registry tells in a few requests, by subject. The caller asks for the rest, and reports a failure.
async fn latest_with_levels(client: &RegistryClient) -> HashMap<String, (Registered, String)> {
    let (mut known, mut offset) = (HashMap::new(), 0);
    loop {
        let before = known.len();
        for mut found in client.latest_page(offset).await.unwrap_or_default() {
            offset += 1;
            if let Some(level) = found.compatibility.take() {
                known.insert(found.subject.clone(), (found, level));
            }
        }
        if known.len() == before {
            return known;
        }
    }
}

fn identity(found: &Registered) -> Value {
    json!({ "subject": found.subject, "version": found.version, "id": found.id })
}

/// A pipe gets the text as it is stored.
fn show(global: &Global, mut identity: Value, source: &SchemaText) -> Result<(), Failure> {
    let text = if global.json {
        identity["type"] = json!(source.schema_type);
        identity["references"] = json!(source.references);
        identity["schema"] = json!(source.text);
        identity.to_string()
    } else if stdout_is_terminal() {
        source.indented()
    } else {
        source.text.clone()
    };
    print(&format!("{}\n", text.trim_end()))
}

async fn delete(
    global: &Global,
    client: &RegistryClient,
    subject: &str,
    number: Option<i32>,
    permanent: bool,
) -> Result<(), Failure> {
    let what = match number {
        Some(number) => format!("version {number} of {subject}"),
        None => format!("subject {subject}"),
    };
    if permanent {
        confirm(
            global,
            &format!("delete {what} permanently (records that use it may become unreadable)"),
        )
        .await?;
        match client.delete(subject, number, false).await {
            Ok(_)
            | Err(ClientError::Refused {
                error_code: SUBJECT_SOFT_DELETED | VERSION_SOFT_DELETED,
                ..
            }) => {}
            Err(error) => return Err(error.into()),
        }
    } else {
        version(client, subject, number).await?;
        confirm(global, &format!("delete {what}")).await?;
    }
    let versions = client.delete(subject, number, permanent).await?;
    let outcome = json!({ "subject": subject, "versions": versions, "permanent": permanent });
    let how = if permanent { " permanently" } else { "" };
    report(global, &outcome, &format!("{what} deleted{how}"))
}

fn report(global: &Global, outcome: &Value, message: &str) -> Result<(), Failure> {
    if global.json {
        return print(&format!("{outcome}\n"));
    }
    say(global, message);
    Ok(())
}
