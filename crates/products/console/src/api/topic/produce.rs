//! Produces one record, and finds the schemas that can encode it.

use axum::Extension;
use axum::http::StatusCode;
use base64::prelude::{BASE64_STANDARD, Engine};
use mainstem_client::{ClientError, ConfigTarget, NewRecord, Producer, ProducerOptions, SendError};
use mainstem_monitor::Int64;
use mainstem_protocol::{ErrorCode, Str};
use mainstem_schema::wire;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Budget, partitions, record};
use crate::console::UserConsole;
use crate::http::{ApiError, Json, Path};
use crate::limits::CLUSTER_TIMEOUT;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct RecordDraft {
    key: Option<PayloadDraft>,
    /// Null for a tombstone.
    value: Option<PayloadDraft>,
    #[serde(default)]
    headers: Vec<HeaderDraft>,
    /// By default, the key decides.
    partition: Option<i32>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct PayloadDraft {
    text: String,
    #[serde(default)]
    encoding: PayloadEncoding,
}

/// `schema` encodes JSON by the latest version of the subject `TOPIC-key` or `TOPIC-value`.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum PayloadEncoding {
    #[default]
    Text,
    Base64,
    Schema,
}

#[derive(Deserialize, JsonSchema)]
struct HeaderDraft {
    name: String,
    value: Option<String>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ProducedRecord {
    partition: i32,
    /// Null if the broker reports none.
    offset: Option<Int64>,
    /// True if the topic's contract set the record aside as a dead letter. Its offset stays empty.
    is_diverted: bool,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct TopicSchemas {
    key: Option<TopicSchema>,
    value: Option<TopicSchema>,
}

#[derive(Serialize, JsonSchema)]
struct TopicSchema {
    subject: String,
    version: i32,
    /// `AVRO`, `JSON` or `PROTOBUF`.
    schema_type: &'static str,
}

pub(super) async fn post(
    console: UserConsole,
    Extension(budget): Extension<Budget>,
    Path(topic): Path<String>,
    Json(draft): Json<RecordDraft>,
) -> Result<Json<ProducedRecord>, ApiError> {
    partitions(&console, &topic, draft.partition).await?;
    let topic = Str::from(&topic);
    let key = encode(&console, &topic, "key", draft.key).await?;
    let value = encode(&console, &topic, "value", draft.value).await?;
    let headers = draft.headers.iter();
    let headers: Vec<_> = headers
        .map(|it| (it.name.as_bytes(), it.value.as_deref().map(str::as_bytes)))
        .collect();
    let record = NewRecord {
        partition: draft.partition,
        headers: &headers,
        ..NewRecord::new(&topic, key.as_deref(), value.as_deref())
    };
    let options = ProducerOptions {
        delivery_timeout: CLUSTER_TIMEOUT,
        ..ProducerOptions::default()
    };
    let producer = Producer::new(&console.cluster().await?, options);
    let delivery = producer.send(record).await.map_err(failure)?;
    let stored = delivery.await.map_err(failure)?;
    let is_diverted = match stored.offset {
        Some(offset) if diverts(&console, &topic).await => {
            // The response to a producer doesn't tell. Only the gap does.
            let place = (topic.to_string(), stored.partition, Int64(offset));
            let found = record::read(&console, &budget, place).await;
            found.is_err_and(|error| error.status == StatusCode::NOT_FOUND)
        }
        _ => false,
    };
    Ok(Json(ProducedRecord {
        partition: stored.partition,
        offset: stored.offset.map(Int64),
        is_diverted,
    }))
}

/// Never fails, because the record is already stored. After an error, the user would send it again.
async fn diverts(console: &UserConsole, topic: &str) -> bool {
    let Ok(cluster) = console.cluster().await else {
        return false;
    };
    let target = ConfigTarget::Topic(topic.to_owned());
    let found = cluster
        .configs(&target, Some("mainstem.contract.violation"))
        .await;
    found.is_ok_and(|entries| {
        entries
            .iter()
            .any(|it| it.value.as_deref() == Some("divert"))
    })
}

pub(super) async fn schemas(
    console: UserConsole,
    Path(topic): Path<String>,
) -> Result<Json<TopicSchemas>, ApiError> {
    Ok(Json(TopicSchemas {
        key: latest(&console, format!("{topic}-key")).await?,
        value: latest(&console, format!("{topic}-value")).await?,
    }))
}

async fn latest(console: &UserConsole, subject: String) -> Result<Option<TopicSchema>, ApiError> {
    let Ok(registry) = console.registry() else {
        return Ok(None);
    };
    match registry.latest(&subject).await {
        Ok(found) => Ok(Some(TopicSchema {
            subject,
            version: found.version,
            schema_type: found.source.schema_type.name(),
        })),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error.into()),
    }
}

async fn encode(
    console: &UserConsole,
    topic: &Str,
    part: &str,
    draft: Option<PayloadDraft>,
) -> Result<Option<Vec<u8>>, ApiError> {
    let Some(PayloadDraft { text, encoding }) = draft else {
        return Ok(None);
    };
    Ok(Some(match encoding {
        PayloadEncoding::Text => text.into_bytes(),
        PayloadEncoding::Base64 => BASE64_STANDARD.decode(text.trim()).map_err(|error| {
            ApiError::bad_request(format!("The {part} isn't Base64.")).why(error)
        })?,
        PayloadEncoding::Schema => {
            let (registry, subject) = (console.registry()?, format!("{topic}-{part}"));
            let latest = registry.latest(&subject).await?;
            let (schema, mut bytes) = (registry.schema(latest.id).await?, Vec::new());
            wire::write_header(latest.id, &mut bytes);
            schema
                .encode_json(text.as_bytes(), &mut bytes)
                .map_err(|violation| {
                    let what = format!(
                        "The {part} doesn't match version {} of {subject}.",
                        latest.version
                    );
                    ApiError::bad_request(what)
                        .why(violation)
                        .remedy(format!("See the schema: mainstem schema get {subject}"))
                })?;
            bytes
        }
    }))
}

fn failure(error: SendError) -> ApiError {
    match error {
        SendError::Rejected {
            code: code @ ErrorCode::InvalidRecord,
            message,
            records,
            topic,
            ..
        } => ApiError {
            code: code.name().to_owned(),
            ..ApiError::bad_request("The topic rejected the record.")
                .why(
                    records
                        .iter()
                        .find_map(|it| it.message.as_ref())
                        .unwrap_or(&message),
                )
                .remedy(format!(
                    "See the topic's rules: mainstem topic describe {topic}"
                ))
        },
        _ if error.may_be_stored() => {
            ApiError::unavailable("The cluster didn't confirm the record.")
                .why(error)
                .remedy("Look for the record before you send it again.")
        }
        _ => ClientError::from(error).into(),
    }
}
