//! One record, to show or to download.

use axum::Extension;
use bytes::Bytes;
use mainstem_client::Record;
use mainstem_monitor::Int64;
use schemars::JsonSchema;
use serde::Deserialize;

use super::{Budget, decoder};
use crate::console::UserConsole;
use crate::http::{ApiError, Download, Json, Path};
use crate::limits::{DETAIL_VIEW, ViewLimits};
use crate::record::RecordView;
use crate::slots::Slot;

/// `key` and `value` are the stored bytes. `record` is JSON: decoded, and with all headers.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum RecordPart {
    Key,
    Value,
    Record,
}

/// A download keeps its slot until it is sent, so stalled clients can't pile up records.
struct Sending {
    bytes: Vec<u8>,
    _slot: Slot,
}

impl AsRef<[u8]> for Sending {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

pub(super) async fn get(
    console: UserConsole,
    Extension(budget): Extension<Budget>,
    Path(place): Path<(String, i32, Int64)>,
) -> Result<Json<RecordView>, ApiError> {
    let _slot = budget.scans.take(console.rights())?;
    let record = read(&console, &budget, place).await?;
    console.audit_view(&record.topic);
    Ok(Json(
        decoder(&console).decode(&record).await.view(DETAIL_VIEW),
    ))
}

pub(super) async fn download(
    console: UserConsole,
    Extension(budget): Extension<Budget>,
    Path((topic, partition, offset, part)): Path<(String, i32, Int64, RecordPart)>,
) -> Result<Download, ApiError> {
    let slot = budget.scans.take(console.rights())?;
    let record = read(&console, &budget, (topic, partition, offset)).await?;
    console.audit_view(&record.topic);
    let bytes = match part {
        RecordPart::Key => record.key.map(Vec::from),
        RecordPart::Value => record.value.map(Vec::from),
        RecordPart::Record => {
            let whole = ViewLimits {
                payload_bytes: usize::MAX,
                header_bytes: usize::MAX,
                headers: usize::MAX,
            };
            serde_json::to_vec(&decoder(&console).decode(&record).await.view(whole)).ok()
        }
    };
    let bytes = bytes.ok_or_else(|| ApiError::not_found("This part of the record is null."))?;
    Ok(Download(Bytes::from_owner(Sending { bytes, _slot: slot })))
}

pub(super) async fn read(
    console: &UserConsole,
    budget: &Budget,
    (topic, partition, Int64(offset)): (String, i32, Int64),
) -> Result<Record, ApiError> {
    let source = budget
        .source(console, &topic, Some(partition), true)
        .await?;
    let span = source
        .spans()
        .await?
        .0
        .remove(&partition)
        .unwrap_or_default();
    let missing = ApiError::not_found(format!(
        "Partition {partition} has no record at offset {offset}."
    ));
    if !span.contains(&offset) {
        return Err(missing.why(format!(
            "It starts at {}, and its next offset is {}.",
            span.start, span.end
        )));
    }
    let record = source
        .read(partition, offset..offset + 1)
        .await?
        .next()
        .await?;
    record.ok_or_else(|| missing.why("A contract diverted the record, compaction removed it, or the offset holds a transaction marker."))
}
