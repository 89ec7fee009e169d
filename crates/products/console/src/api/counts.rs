//! The numbers beside the entries of the navigation.

use mainstem_monitor::model::Part;
use schemars::JsonSchema;
use serde::Serialize;

use crate::console::UserConsole;
use crate::http::{ApiError, Json, Need, Routes};

pub(super) fn routes(routes: Routes) -> Routes {
    routes.get(
        "/api/counts",
        Need::Login,
        "Count what the cluster has.",
        counts,
    )
}

/// A count is null if its part of the cluster can't be read.
#[derive(Serialize, JsonSchema)]
struct Counts {
    /// Without the internal topics.
    topics: usize,
    groups: Option<usize>,
    /// Without Mainstem's own.
    user_groups: Option<usize>,
    jobs: Option<usize>,
    connectors: Option<usize>,
    nodes: usize,
}

async fn counts(console: UserConsole) -> Result<Json<Counts>, ApiError> {
    let snapshot = console.snapshot().await?;
    let known = |part, count| snapshot.failure(part).is_none().then_some(count);
    let has_connect = console.connect_url().is_some();
    Ok(Json(Counts {
        topics: snapshot.topics.iter().filter(|it| !it.is_internal).count(),
        groups: known(Part::Groups, snapshot.groups.len()),
        user_groups: known(
            Part::Groups,
            snapshot
                .groups
                .iter()
                .filter(|it| !it.is_internal())
                .count(),
        ),
        jobs: known(Part::Jobs, snapshot.jobs.len()),
        connectors: known(Part::Connectors, snapshot.connectors.len()).filter(|_| has_connect),
        nodes: snapshot.nodes.len(),
    }))
}
