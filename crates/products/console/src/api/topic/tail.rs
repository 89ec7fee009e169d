//! Follows a topic: each second, it searches the new offsets, newest first.
//!
//! Invariant: a tail has no backlog. It skips and counts what exceeds its share, so a slow client gets a sample.

use axum::Extension;
use futures::stream;
use mainstem_access::Operation;
use mainstem_sql::require_topic;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{Budget, new_search, parse_cursor, partitions};
use crate::console::UserConsole;
use crate::http::{ApiError, Lines, Path, Query};
use crate::limits::{TAIL_BYTES, TAIL_CHECKS, TAIL_RECORDS, TICK};
use crate::record::RecordView;
use crate::scan::{RecordOrder, Scan, Search, Spans};
use crate::slots::Slot;

#[derive(Deserialize, JsonSchema)]
pub(super) struct TailQuery {
    /// Only this partition.
    part: Option<i32>,
    /// Only records with exactly this key.
    key: Option<String>,
    /// Text to find, or conditions, as in a search.
    #[serde(default, rename = "where")]
    filter: String,
    /// Includes open and aborted transactions.
    #[serde(default)]
    uncommitted: bool,
    /// The `tail_cursor` of a search or a tail. Without it, the tail starts now.
    cursor: Option<String>,
}

#[derive(Default, Serialize, JsonSchema)]
pub(super) struct TailUpdate {
    /// New matches, newest first.
    records: Vec<RecordView>,
    /// New offsets that were left out. Above zero, `records` is a sample.
    skipped: u64,
    /// New records that the filter couldn't judge, such as a value that isn't JSON.
    records_unjudged: u64,
    /// Continues after this line.
    tail_cursor: String,
    /// An error ends the tail.
    error: Option<ApiError>,
}

struct Tail {
    console: UserConsole,
    partition: Option<i32>,
    search: Search,
    seen: Spans,
    due: Instant,
    _slot: Slot,
}

pub(super) async fn get(
    console: UserConsole,
    Extension(budget): Extension<Budget>,
    Path(topic): Path<String>,
    Query(query): Query<TailQuery>,
) -> Result<Lines<TailUpdate>, ApiError> {
    let slot = budget.tails.take(console.rights())?;
    let source = budget
        .source(&console, &topic, query.part, query.uncommitted)
        .await?;
    let seen = match &query.cursor {
        Some(cursor) => parse_cursor(cursor)?,
        None => source.spans().await?,
    };
    let tail = Tail {
        search: new_search(&console, source, query.key, &query.filter)?,
        console,
        partition: query.part,
        seen,
        due: Instant::now(),
        _slot: slot,
    };
    Ok(Lines::new(stream::unfold(Some(tail), |tail| async {
        let mut tail = tail?;
        Some(match tail.advance().await {
            Ok(update) => (update, Some(tail)),
            Err(error) => {
                let last = TailUpdate {
                    error: Some(error),
                    tail_cursor: tail.seen.to_string(),
                    ..TailUpdate::default()
                };
                (last, None)
            }
        })
    })))
}

impl Tail {
    async fn advance(&mut self) -> Result<TailUpdate, ApiError> {
        tokio::time::sleep_until(self.due).await;
        self.due = Instant::now() + TICK;
        // The topic may have grown, or be deleted.
        let source = &mut self.search.source;
        // A quiet topic isn't fetched, so the node wouldn't notice a revoked right.
        require_topic(self.console.rights(), Operation::Read, &source.topic)?;
        source.partitions = partitions(&self.console, &source.topic, self.partition).await?;
        let all = source.spans().await?;
        let mut new = all.clone();
        new.narrow(|partition| self.seen.0.get(&partition).map_or(0, |span| span.end)..i64::MAX);
        let mut scan = Scan::new(new, RecordOrder::Newest, TAIL_RECORDS);
        while scan.bytes_read < TAIL_BYTES
            && scan.records_read < TAIL_CHECKS
            && scan.step(&mut self.search).await?
        {}
        self.seen = all;
        Ok(TailUpdate {
            records: scan.page.take_all(),
            skipped: scan.page.rest().offsets(),
            records_unjudged: scan.settle_unjudged(),
            tail_cursor: self.seen.to_string(),
            error: None,
        })
    }
}
