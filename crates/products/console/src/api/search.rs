//! Finds anything by a part of its name.

use mainstem_monitor::Snapshot;
use mainstem_stdx::nearest;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::console::UserConsole;
use crate::http::{ApiError, Json, Need, Query, Routes};
use crate::limits::{SEARCH_HITS_MAX, SEARCH_REGISTRY_TIMEOUT};

pub(super) fn routes(routes: Routes) -> Routes {
    routes.get(
        "/api/search",
        Need::Login,
        "Find topics, groups, jobs, connectors and subjects by name.",
        search,
    )
}

#[derive(Deserialize, JsonSchema)]
struct SearchParameters {
    /// A part of the name. Case doesn't matter.
    #[serde(default)]
    q: String,
}

#[derive(Serialize, JsonSchema)]
struct SearchResult {
    /// The best matches first. If no name contains the text, a name with a similar spelling matches.
    hits: Vec<SearchHit>,
}

#[derive(Serialize, JsonSchema)]
struct SearchHit {
    kind: SearchKind,
    name: String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum SearchKind {
    Topic,
    Job,
    Connector,
    Group,
    Subject,
}

async fn search(
    console: UserConsole,
    Query(parameters): Query<SearchParameters>,
) -> Result<Json<SearchResult>, ApiError> {
    let (snapshot, subjects) = tokio::join!(console.snapshot(), subjects(&console));
    let (snapshot, subjects) = (snapshot?, subjects.unwrap_or_default());
    let (names, text) = (names(&snapshot, &subjects), parameters.q.trim());
    let mut hits = matches(&names, text);
    if hits.is_empty() {
        let of_similar_length = names
            .iter()
            .map(|(_, name)| *name)
            .filter(|name| name.len().abs_diff(text.len()) <= 2);
        hits = nearest(text, of_similar_length)
            .map(|near| matches(&names, near))
            .unwrap_or_default();
    }
    Ok(Json(SearchResult { hits }))
}

/// `None` if the registry is off, down or slow. The other names are still worth finding.
async fn subjects(console: &UserConsole) -> Option<Vec<String>> {
    let registry = console.registry().ok()?;
    tokio::time::timeout(SEARCH_REGISTRY_TIMEOUT, registry.subjects())
        .await
        .ok()?
        .ok()
}

fn names<'a>(snapshot: &'a Snapshot, subjects: &'a [String]) -> Vec<(SearchKind, &'a str)> {
    use SearchKind::{Connector, Group, Job, Subject, Topic};
    let topics = snapshot.topics.iter().map(|it| (Topic, &*it.name));
    topics
        .chain(snapshot.jobs.iter().map(|it| (Job, &*it.name)))
        .chain(snapshot.connectors.iter().map(|it| (Connector, &*it.name)))
        .chain(snapshot.groups.iter().map(|it| (Group, &*it.name)))
        .chain(subjects.iter().map(|name| (Subject, name.as_str())))
        .collect()
}

/// Prefixes come first, then short names. Internal names, such as `_schemas`, come last.
fn matches(names: &[(SearchKind, &str)], text: &str) -> Vec<SearchHit> {
    let text = text.to_lowercase();
    let mut found: Vec<_> = names
        .iter()
        .filter_map(|&(kind, name)| {
            let position = name.to_lowercase().find(&text)?;
            Some((
                (position > 0, name.starts_with('_'), name.len()),
                kind,
                name,
            ))
        })
        .collect();
    found.sort_unstable();
    let best = found.into_iter().take(SEARCH_HITS_MAX);
    best.map(|(_, kind, name)| SearchHit {
        kind,
        name: name.to_owned(),
    })
    .collect()
}
