//! A topic's volume over time. It comes from the brokers' time indexes, so it covers the whole history without a scan.

use axum::Extension;
use mainstem_client::{ClientError, OffsetSpec, when};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Budget, parse_time};
use crate::console::UserConsole;
use crate::http::{ApiError, Json, Path, Query};
use crate::limits::{VOLUME_BUCKETS_MAX, VOLUME_LOOKUPS_MAX};
use crate::scan::{Source, Spans};

#[derive(Deserialize, JsonSchema)]
pub(super) struct VolumeQuery {
    /// Only this partition.
    part: Option<i32>,
    /// By default, the time of the oldest record.
    from: Option<String>,
    /// By default, now.
    to: Option<String>,
    /// At most 90. A topic with many partitions gets fewer.
    buckets: Option<usize>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct TopicVolume {
    from_ms: i64,
    step_ms: i64,
    /// Offsets per step. They include transaction markers, and records that were aborted or compacted.
    counts: Vec<u64>,
}

pub(super) async fn get(
    console: UserConsole,
    Extension(budget): Extension<Budget>,
    Path(topic): Path<String>,
    Query(query): Query<VolumeQuery>,
) -> Result<Json<TopicVolume>, ApiError> {
    let _slot = budget.scans.take(console.rights())?;
    let source = budget.source(&console, &topic, query.part, true).await?;
    let mut rest = source.spans().await?;
    let to_ms = parse_time(query.to.as_deref())?
        .unwrap_or_else(when::now_ms)
        .max(0);
    let from_ms = match parse_time(query.from.as_deref())? {
        Some(from_ms) => from_ms,
        None => oldest_ms(&source, &rest).await?,
    };
    let from_ms = from_ms.clamp(0, to_ms);
    let affordable = VOLUME_LOOKUPS_MAX / source.partitions.len().max(1);
    let buckets = query
        .buckets
        .unwrap_or(usize::MAX)
        .min(affordable)
        .clamp(1, VOLUME_BUCKETS_MAX);
    let step_ms = (to_ms - from_ms - 1).max(0) / buckets as i64 + 1;
    let mut later = Vec::new();
    for edge in (from_ms..to_ms).step_by(step_ms as usize).chain([to_ms]) {
        if rest.offsets() > 0 {
            let start = source.at_time(edge).await?;
            rest.narrow(|partition| start(partition)..i64::MAX);
        }
        later.push(rest.offsets());
    }
    let counts = later.windows(2).map(|pair| pair[0] - pair[1]).collect();
    Ok(Json(TopicVolume {
        from_ms,
        step_ms,
        counts,
    }))
}

/// `i64::MAX` for an empty topic.
async fn oldest_ms(source: &Source, spans: &Spans) -> Result<i64, ClientError> {
    let mut oldest = i64::MAX;
    for (partition, span) in &spans.0 {
        if !span.is_empty()
            && let Some((_, time)) = source
                .cluster
                .offset(&source.topic, *partition, OffsetSpec::Time(0))
                .await?
        {
            oldest = oldest.min(time);
        }
    }
    Ok(oldest)
}
