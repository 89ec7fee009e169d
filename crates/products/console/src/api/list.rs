//! Filters and sorts a long list, and cuts out the rows that a page shows.
//!
//! A live list of 10,000 topics therefore sends only the rows around the visible ones.

mod filter;

use std::cmp::Ordering;
use std::collections::HashMap;

use mainstem_monitor::SubjectKind;
use mainstem_monitor::alerts::{Alert, Severity};

use crate::http::ApiError;
use crate::limits::LIST_ROWS_MAX;
pub(super) use filter::{COUNT, Field, SIZE, TIME, Tag};
use filter::{Filter, field};

pub(super) trait Row: Sized + 'static {
    const FIELDS: &[Field<Self>];
    const TAGS: &[Tag<Self>];

    fn name(&self) -> &str;

    /// The default order. It is coarse, so that rows don't swap places every second.
    fn rank(&self) -> impl Ord + use<Self>;
}

/// The rows that match, in order. Rows that tie keep their order.
pub(super) fn select<R: Row>(
    mut rows: Vec<R>,
    filter: &str,
    order: Option<&str>,
) -> Result<Vec<R>, ApiError> {
    let filter = Filter::parse(filter).map_err(ApiError::bad_request)?;
    rows.retain(|row| filter.matches(row));
    match order {
        None => rows.sort_by_cached_key(R::rank),
        Some("name") => rows.sort_by(|left, right| left.name().cmp(right.name())),
        Some("-name") => rows.sort_by(|left, right| right.name().cmp(left.name())),
        Some(order) => {
            let (name, sign) = order
                .strip_prefix('-')
                .map_or((order, 1.0), |name| (name, -1.0));
            let (_, figure) = field(name).map_err(ApiError::bad_request)?;
            let key = |row: &R| figure(row).map(|value| sign * value);
            rows.sort_by(|left, right| unknown_last(key(left), key(right)));
        }
    }
    Ok(rows)
}

fn unknown_last(left: Option<f64>, right: Option<f64>) -> Ordering {
    match (left, right) {
        (Some(left), Some(right)) => left.total_cmp(&right),
        _ => left.is_none().cmp(&right.is_none()),
    }
}

pub(super) fn cut<R>(rows: Vec<R>, skip: usize, limit: Option<usize>) -> Vec<R> {
    let limit = limit.unwrap_or(usize::MAX).min(LIST_ROWS_MAX);
    rows.into_iter().skip(skip).take(limit).collect()
}

/// The worst alert of each subject. Silenced alerts and mere information don't count.
pub(super) fn problems(alerts: &[Alert], kind: SubjectKind) -> HashMap<&str, Severity> {
    let mut worst = HashMap::new();
    for alert in alerts {
        if alert.kind == kind
            && alert.severity > Severity::Info
            && alert.silenced_until_ms.is_none()
        {
            let severity = worst
                .entry(alert.subject.as_str())
                .or_insert(alert.severity);
            *severity = alert.severity.max(*severity);
        }
    }
    worst
}
