//! Tells the search for a query's snapshot which topics belong together.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_client::when;
use mainstem_exec::snapshot::{Role, Snapshot};
use mainstem_protocol::Str;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Kind;

use super::Session;
use crate::catalog::definitions::{Catalog, Definition};
use crate::jobs::report::Report;
use crate::limits::QUIET_SWITCH;

impl Session {
    /// The ends of the topics of these names. `None` if a replacement holds one of their views for a moment.
    pub(super) async fn snapshot(
        &mut self,
        catalog: &Catalog,
        names: &[&str],
    ) -> Result<Option<Snapshot>, SqlError> {
        let topics = BTreeSet::from_iter(names.iter().filter_map(|it| catalog.topic_of(it)));
        let roles = match topics.len() {
            0 => return Ok(Some(Snapshot::default())),
            1 => roles(catalog, &topics, &BTreeMap::new()),
            _ => {
                // The user's catalog may show a view as a table.
                let all = self.connected().await?.definitions.catalog().await?;
                match topics.iter().any(|it| view_of(&all, it).is_some()) {
                    true => roles(&all, &topics, &self.reports().await?),
                    false => roles(&all, &topics, &BTreeMap::new()),
                }
            }
        };
        let cluster = self.connected().await?.cluster.clone();
        let snapshot = Box::pin(Snapshot::take((&cluster, &self.options), &roles)).await?;
        if snapshot.warning.is_none() {
            return Ok(Some(snapshot));
        }
        let now = self.connected().await?.definitions.catalog().await?;
        let views = topics.iter().filter_map(|it| view_of(&now, it));
        let origins = now.origins(views.map(|(name, _)| name.to_owned()));
        let held = origins.iter().filter_map(|it| now.get(it));
        let mut nexts = held.filter_map(|it| it.hold().and(it.next.as_ref()));
        let is_brief = nexts
            .any(|it| u128::from(when::now_ms().abs_diff(it.since_ms)) <= QUIET_SWITCH.as_millis());
        Ok((!is_brief).then_some(snapshot))
    }
}

fn view_of<'a>(catalog: &'a Catalog, topic: &str) -> Option<(&'a str, &'a Definition)> {
    catalog.over(topic).find(|(_, it)| it.kind == Kind::View)
}

/// Views that differ in their owner or `commit.group` choose their cuts independently, so a query doesn't wait until those agree.
fn roles(
    catalog: &Catalog,
    topics: &BTreeSet<&str>,
    reports: &BTreeMap<String, Report>,
) -> BTreeMap<Str, Role> {
    let views = topics.iter().filter_map(|it| view_of(catalog, it));
    let grouped = views.filter(|(_, it)| it.is_grouped());
    let scopes = BTreeSet::from_iter(grouped.map(|(_, it)| it.scope()));
    let is_stalled = |name: &String| {
        catalog.get(name).is_some_and(|job| {
            let report = reports.get(name).filter(|it| it.run == job.run());
            let has_failed = report.is_some_and(|it| it.failure().is_some());
            job.kind == Kind::View && (job.is_paused || job.hold().is_some() || has_failed)
        })
    };
    let role = |topic: &str| match view_of(catalog, topic) {
        None => Role::Input,
        Some((_, view)) if view.is_on_flink => Role::Flink,
        Some((name, view)) => Role::View {
            origins: match topics.len() > 1 && scopes.len() == 1 {
                true => origins(catalog, view),
                false => BTreeSet::new(),
            },
            is_stalled: catalog.origins([name.to_owned()]).iter().any(is_stalled),
        },
    };
    (topics.iter().map(|it| (Str::from(*it), role(it)))).collect()
}

/// The topics that a view's group reads for it, but doesn't write.
fn origins(catalog: &Catalog, view: &Definition) -> BTreeSet<Str> {
    let (mut origins, mut seen) = (BTreeSet::new(), BTreeSet::new());
    let mut left = Vec::from_iter(&view.reads);
    while let Some(name) = left.pop() {
        let Some(topic) = catalog.topic_of(name).filter(|it| seen.insert(*it)) else {
            continue;
        };
        match view_of(catalog, topic) {
            Some((_, it)) if it.scope() == view.scope() && it.is_grouped() => {
                left.extend(&it.reads)
            }
            _ => drop(origins.insert(Str::from(topic))),
        }
    }
    origins
}
