//! All matches of a search as a file: whole records, partition by partition, the oldest first.
//!
//! The file travels in lines with its progress. So a failure can't look like its end, and a long search without matches isn't silent.

use axum::Extension;
use futures::stream;
use mainstem_sql::export::csv_text;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Budget;
use super::search::RecordQuery;
use crate::console::UserConsole;
use crate::http::{ApiError, Lines, Path, Query};
use crate::limits::{EXPORT_PART_BYTES, WINDOW_OFFSETS_MAX};
use crate::record::{Decoded, DecodedRecord, Payload, PayloadFormat};
use crate::scan::{Search, Spans, Verdict};
use crate::slots::Slot;

const CSV_HEADER: &str = "partition,offset,timestamp,key,value,headers\n";

#[derive(Clone, Copy, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum ExportFormat {
    Csv,
    Jsonl,
}

#[derive(Default, Serialize, JsonSchema)]
pub(super) struct ExportPart {
    /// The next lines of the file.
    text: String,
    /// The records in this part.
    records: u64,
    /// The records that this part leaves out, because the filter couldn't judge them.
    records_unjudged: u64,
    /// The file is complete when this is 0.
    offsets_left: u64,
    error: Option<ApiError>,
}

struct Export {
    search: Search,
    rest: Spans,
    format: ExportFormat,
    header: Option<&'static str>,
    _slot: Slot,
}

pub(super) async fn get(
    console: UserConsole,
    Extension(budget): Extension<Budget>,
    Path((topic, format)): Path<(String, ExportFormat)>,
    Query(query): Query<RecordQuery>,
) -> Result<Lines<ExportPart>, ApiError> {
    let slot = budget.scans.take(console.rights())?;
    let (search, rest, _) = query.begin(&console, &budget, &topic).await?;
    let header = (format == ExportFormat::Csv).then_some(CSV_HEADER);
    let export = Export {
        search,
        rest,
        format,
        header,
        _slot: slot,
    };
    Ok(Lines::new(stream::unfold(Some(export), |export| async {
        let (mut export, mut part) = (export?, ExportPart::default());
        part.text.extend(export.header.take());
        part.error = export.fill(&mut part).await.err();
        part.offsets_left = export.rest.offsets();
        let has_more = part.error.is_none() && part.offsets_left > 0;
        Some((part, has_more.then_some(export)))
    })))
}

impl Export {
    /// Borrows a reader only for one part, so a slow client delays nobody.
    async fn fill(&mut self, part: &mut ExportPart) -> Result<(), ApiError> {
        let Some((partition, span)) = self
            .rest
            .0
            .iter_mut()
            .find(|(_, span)| span.start < span.end)
        else {
            return Ok(());
        };
        let end = span.end.min(span.start.saturating_add(WINDOW_OFFSETS_MAX));
        let mut reading = self.search.source.read(*partition, span.start..end).await?;
        let mut bytes = 0;
        while let Some(record) = reading.next().await? {
            let decoded = self.search.decoder.decode(&record).await;
            match self.search.filter.judge(&decoded) {
                Verdict::Yes => {
                    self.format.write(&decoded, &mut part.text);
                    part.records += 1;
                }
                Verdict::Unknown => part.records_unjudged += 1,
                Verdict::No => {}
            }
            bytes += record.size();
            if bytes.max(part.text.len()) >= EXPORT_PART_BYTES {
                span.start = record.offset + 1;
                return Ok(());
            }
        }
        span.start = match bytes {
            0 => self
                .search
                .source
                .with_seal(*partition, span.start..end)
                .await
                .end
                .min(span.end),
            _ => end,
        };
        Ok(())
    }
}

impl ExportFormat {
    fn write(self, decoded: &DecodedRecord<'_>, out: &mut String) {
        let (record, whole) = (decoded.record, |it: &Decoded<'_>| it.view(usize::MAX));
        let (partition, offset) = (record.partition, record.offset);
        let time = jiff::Timestamp::from_millisecond(record.timestamp)
            .ok()
            .filter(|_| record.timestamp >= 0);
        let time = time.map_or_else(|| record.timestamp.to_string(), |time| format!("{time:.3}"));
        let [key, value] = [&decoded.key, &decoded.value].map(|it| it.as_ref().map(whole));
        let plain = |bytes: &[u8]| as_text(whole(&Decoded::plain(bytes)));
        let headers = record
            .headers
            .iter()
            .map(|(name, value)| (plain(name), value.as_deref().map(plain)));
        let headers = json!(headers.collect::<Vec<_>>()).to_string();
        match self {
            Self::Csv => {
                out.push_str(&format!("{partition},{offset},{time}"));
                for cell in [key.map(as_text), value.map(as_text), Some(headers)] {
                    out.push(',');
                    if let Some(text) = cell {
                        csv_text(&text, out);
                    }
                }
            }
            Self::Jsonl => {
                let (key, value) = (json!(key.map(as_text)), as_json(value));
                out.push_str(&format!(r#"{{"partition":{partition},"offset":{offset},"timestamp":"{time}","key":{key},"value":{value},"headers":{headers}}}"#));
            }
        }
        out.push('\n');
    }
}

fn as_text(payload: Payload) -> String {
    match payload.format {
        PayloadFormat::Base64 => format!("base64:{}", payload.text),
        PayloadFormat::Json | PayloadFormat::Text => payload.text,
    }
}

/// JSON is copied, so that its numbers keep every digit. Its line breaks can only be between tokens.
fn as_json(payload: Option<Payload>) -> String {
    match payload {
        Some(it) if it.format == PayloadFormat::Json => it.text.replace(['\n', '\r'], " "),
        other => json!(other.map(as_text)).to_string(),
    }
}
