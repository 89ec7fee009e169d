//! Streams one page of a search, with its progress.

use axum::Extension;
use futures::stream;
use mainstem_monitor::Int64;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{Budget, new_search, parse_cursor, parse_time};
use crate::console::UserConsole;
use crate::http::{ApiError, Lines, Path, Query};
use crate::limits::{PAGE_RECORDS, PAGE_RECORDS_MAX, SCAN_PROGRESS};
use crate::record::RecordView;
use crate::scan::{RecordOrder, Scan, Search, Source, Spans};
use crate::slots::Slot;

#[derive(Deserialize, JsonSchema)]
pub(super) struct RecordQuery {
    /// Only this partition.
    part: Option<i32>,
    /// Only records with exactly this key.
    key: Option<String>,
    /// Text to find, or conditions such as `status = PAID and header.source ~ shop`.
    #[serde(default, rename = "where")]
    filter: String,
    /// Includes open and aborted transactions.
    #[serde(default)]
    uncommitted: bool,
    /// Each partition starts at its first record this late: `-15m`, `2026-01-01T08:00Z` or epoch milliseconds.
    from: Option<String>,
    /// Each partition ends before its first record this late.
    to: Option<String>,
    /// The offset to start at, in the direction of `order`.
    offset: Option<Int64>,
    #[serde(default)]
    order: RecordOrder,
    /// Records on the page: 100 by default, at most 500.
    limit: Option<usize>,
    /// Continues a search. It replaces `from`, `to` and `offset`.
    cursor: Option<String>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ScanUpdate {
    /// The next matches. Long keys, values and headers are truncated.
    records: Vec<RecordView>,
    /// Records that this request has checked.
    records_read: u64,
    /// Records up to the cursor that the filter couldn't judge, such as a value that isn't JSON. They aren't among the matches.
    records_unjudged: u64,
    /// Offsets in the range of this request.
    offsets: u64,
    offsets_left: u64,
    /// Continues after this line. Null once the whole range is searched.
    cursor: Option<String>,
    /// Lets a tail start where the topic ended when this request began.
    tail_cursor: String,
    /// True in the last line.
    is_done: bool,
    error: Option<ApiError>,
}

struct Running {
    search: Search,
    scan: Scan,
    offsets: u64,
    tail_cursor: String,
    _slot: Slot,
}

pub(super) async fn get(
    console: UserConsole,
    Extension(budget): Extension<Budget>,
    Path(topic): Path<String>,
    Query(query): Query<RecordQuery>,
) -> Result<Lines<ScanUpdate>, ApiError> {
    let slot = budget.scans.take(console.rights())?;
    let limit = query
        .limit
        .unwrap_or(PAGE_RECORDS)
        .clamp(1, PAGE_RECORDS_MAX);
    let (search, spans, tail_cursor) = query.begin(&console, &budget, &topic).await?;
    let running = Running {
        search,
        offsets: spans.offsets(),
        scan: Scan::new(spans, query.order, limit),
        tail_cursor,
        _slot: slot,
    };
    Ok(Lines::new(stream::unfold(Some(running), |running| async {
        let mut running = running?;
        let update = running.advance().await;
        let next = (!update.is_done).then_some(running);
        Some((update, next))
    })))
}

impl RecordQuery {
    /// Returns the search, its offsets, and the cursor for a tail.
    pub(super) async fn begin(
        &self,
        console: &UserConsole,
        budget: &Budget,
        topic: &str,
    ) -> Result<(Search, Spans, String), ApiError> {
        let source = budget
            .source(console, topic, self.part, self.uncommitted)
            .await?;
        let mut spans = source.spans().await?;
        let tail_cursor = spans.to_string();
        narrow(&mut spans, &source, self).await?;
        let search = new_search(console, source, self.key.clone(), &self.filter)?;
        Ok((search, spans, tail_cursor))
    }
}

async fn narrow(spans: &mut Spans, source: &Source, query: &RecordQuery) -> Result<(), ApiError> {
    if let Some(cursor) = &query.cursor {
        let rest = parse_cursor(cursor)?;
        spans.narrow(|partition| rest.0.get(&partition).cloned().unwrap_or_default());
        return Ok(());
    }
    if let Some(from) = parse_time(query.from.as_deref())? {
        let start = source.at_time(from).await?;
        spans.narrow(|partition| start(partition)..i64::MAX);
    }
    if let Some(to) = parse_time(query.to.as_deref())? {
        let end = source.at_time(to).await?;
        spans.narrow(|partition| 0..end(partition));
    }
    if let Some(Int64(offset)) = query.offset {
        spans.narrow(|_| match query.order {
            RecordOrder::Newest => 0..offset.saturating_add(1),
            RecordOrder::Oldest => offset..i64::MAX,
        });
    }
    Ok(())
}

impl Running {
    async fn advance(&mut self) -> ScanUpdate {
        let began = Instant::now();
        let has_more = loop {
            match self.scan.step(&mut self.search).await {
                Ok(true) if began.elapsed() < SCAN_PROGRESS => {}
                outcome => break outcome,
            }
        };
        let records = self.scan.page.take_settled();
        let rest = self.scan.page.rest();
        ScanUpdate {
            records,
            records_read: self.scan.records_read,
            records_unjudged: self.scan.settle_unjudged(),
            offsets: self.offsets,
            offsets_left: rest.offsets(),
            cursor: (rest.offsets() > 0).then(|| rest.to_string()),
            tail_cursor: self.tail_cursor.clone(),
            is_done: !matches!(has_more, Ok(true)),
            error: has_more.err(),
        }
    }
}
