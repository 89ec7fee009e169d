//! The list of topics.

mod create;
mod facets;
mod row;
#[cfg(test)]
mod tests;

use mainstem_monitor::model::Part;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::list::{cut, select};
use crate::console::UserConsole;
use crate::http::{ApiError, Json, Need, Query, Routes};
use facets::{TopicFacet, facets};
use row::TopicRow;

pub(super) fn routes(routes: Routes) -> Routes {
    routes
        .get(
            "/api/topics",
            Need::Login,
            "Lists topics with their sizes, rates and readers.",
            list,
        )
        .post(
            "/api/topics",
            Need::Delegated,
            "Creates a topic.",
            create::create,
        )
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct TopicListQuery {
    /// Parts of names and comparisons, such as `orders behind>1m`.
    q: String,
    prefix: String,
    /// Includes internal topics.
    internal: bool,
    /// `name` or a field of the filter, with `-` for descending order. By default, problems come first, then busy topics.
    sort: Option<String>,
    /// The rows to leave out at the start.
    skip: usize,
    /// At most 1,000.
    limit: Option<usize>,
}

#[derive(Serialize, JsonSchema)]
struct TopicList {
    /// Counts internal topics only if the query includes them.
    total: usize,
    matching: usize,
    /// The matching topics with a problem.
    problems: usize,
    /// The matching topic that receives the most records. Null if all are idle.
    busiest: Option<TopicRow>,
    facets: Vec<TopicFacet>,
    /// The position of the first row among the matching topics.
    skip: usize,
    rows: Vec<TopicRow>,
    /// Why figures are missing.
    failure: Option<String>,
}

async fn list(
    console: UserConsole,
    Query(query): Query<TopicListQuery>,
) -> Result<Json<TopicList>, ApiError> {
    let snapshot = console.snapshot().await?;
    let rows = row::rows(&snapshot, &console.active_alerts());
    let parts = [Part::Offsets, Part::Disks, Part::Configs, Part::Groups];
    Ok(Json(TopicList {
        failure: parts
            .into_iter()
            .find_map(|part| snapshot.failure(part))
            .map(str::to_owned),
        ..window(rows, &query)?
    }))
}

fn window(mut rows: Vec<TopicRow>, query: &TopicListQuery) -> Result<TopicList, ApiError> {
    rows.retain(|row| query.internal || !row.is_internal);
    let total = rows.len();
    rows.retain(|row| row.name.starts_with(&query.prefix));
    let rows = select(rows, &query.q, query.sort.as_deref())?;
    let rate = |row: &TopicRow| row.in_rate.unwrap_or(0.0);
    let busy = rows.iter().filter(|row| rate(row) > 0.0);
    Ok(TopicList {
        total,
        matching: rows.len(),
        problems: rows.iter().filter(|row| row.problem.is_some()).count(),
        busiest: busy
            .max_by(|left, right| rate(left).total_cmp(&rate(right)))
            .cloned(),
        facets: facets(rows.iter().map(|row| row.name.as_str()), &query.prefix),
        skip: query.skip.min(rows.len()),
        rows: cut(rows, query.skip, query.limit),
        failure: None,
    })
}
