//! Tells the search for a query's snapshot which topics belong together.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_access::Operation;
use mainstem_client::when;
use mainstem_exec::snapshot::{QuerySnapshot, TopicEnd, WriterRole};
use mainstem_protocol::Str;
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::ObjectKind;

use super::Session;
use crate::catalog::definitions::{Catalog, Definition};
use crate::catalog::permission::allows_topic;
use crate::jobs::report::JobState;
use crate::limits::QUIET_SWITCH;

impl Session {
    /// The ends of the topics of these names. `None` if a replacement holds one of their views for a moment.
    pub(super) async fn snapshot(
        &mut self,
        catalog: &Catalog,
        names: &[&str],
    ) -> Result<Option<QuerySnapshot>, SqlError> {
        let topics = names
            .iter()
            .filter_map(|it| catalog.topic_of(it))
            .collect::<BTreeSet<_>>();
        let roles = match topics.len() {
            0 => return Ok(Some(QuerySnapshot::default())),
            1 => roles(catalog, &topics, &BTreeSet::new()),
            _ => {
                // The user's catalog may show a view as a table.
                let all = self.connected().await?.definitions.catalog().await?;
                roles(&all, &topics, &self.stalled(&all, &topics).await?)
            }
        };
        let cluster = self.connected().await?.cluster.clone();
        let mut snapshot = Box::pin(QuerySnapshot::take((&cluster, &self.options), &roles)).await?;
        let is_inexact = |it: &&&str| snapshot.cut(it).is_some_and(TopicEnd::is_inexact);
        if let (None, Some(topic)) = (&snapshot.warning, topics.iter().find(is_inexact))
            && is_mixed(&self.connected().await?.definitions.catalog().await?, topic)
        {
            snapshot.warning = Some(format!(
                "the rows may be from different moments, because topic {topic} has combined rows of a view that lacks an input"
            ));
        }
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
        if let Some(cause) = snapshot.apart_because.as_ref().filter(|_| !is_brief) {
            let stalled = self.stalled(&now, &topics).await?;
            if stalled.is_empty() {
                let cause = format!("these topics have no moment in common, because {cause}");
                return Err(
                    SqlError::new(cause).hint("try again later, or query each of them alone")
                );
            }
            for name in stalled {
                // A view that lacks an input has no rows that could be old.
                if self.missing_input(&name).await?.is_none() {
                    let cause = "these topics have no moment in common, because a view that computes one of them stands still";
                    return Err(SqlError::new(cause)
                        .hint("SHOW JOBS names it; resume or repair it, or query it alone"));
                }
            }
        }
        Ok((!is_brief).then_some(snapshot))
    }

    /// What capture sources say about the topics from which these names are computed.
    pub(super) async fn source_warnings(
        &mut self,
        (catalog, names): (&Catalog, &[&str]),
        snapshot: &QuerySnapshot,
    ) -> Result<Vec<String>, SqlError> {
        let Some(points) = snapshot
            .points
            .as_ref()
            .filter(|it| it.borrow().has_notes())
        else {
            return Ok(Vec::new());
        };
        // The user's catalog may show a view as a table.
        let all = self.connected().await?.definitions.catalog().await?;
        let mut origins = Vec::new();
        for rows in names
            .iter()
            .filter_map(|it| catalog.get(it)?.schema.as_ref())
        {
            origins.push(rows);
            origins.extend(
                all.over(&rows.topic)
                    .flat_map(|(name, _)| all.origin_rows(name)),
            );
        }
        let (points, mut warnings) = (points.borrow(), Vec::new());
        for rows @ TopicSchema { topic, .. } in origins {
            // A stream of events may have the connector's prefix by chance.
            let loading = points.first_snapshot(topic).filter(|_| rows.is_table()).map(|connector| {
                format!("topic {topic} may lack rows, because connector {connector} hasn't completed its first snapshot")
            });
            let warning = loading.or_else(|| Some(points.drift(topic)?.cause)).map(|it| {
                match allows_topic(&self.rights, Operation::Read, topic) {
                    true => it,
                    false => "the rows may be wrong, because a captured table that they come from may differ from its database".to_owned(),
                }
            });
            warnings.extend(warning.filter(|it| !warnings.contains(it)));
        }
        Ok(warnings)
    }

    /// The views before these topics that a query shouldn't wait for.
    async fn stalled(
        &mut self,
        catalog: &Catalog,
        topics: &BTreeSet<&str>,
    ) -> Result<BTreeSet<String>, SqlError> {
        let views = topics.iter().filter_map(|it| view_of(catalog, it));
        let names = catalog.origins(views.map(|(name, _)| name.to_owned()));
        if names.is_empty() {
            return Ok(names);
        }
        let (reports, mut stalled) = (self.reports_of(&names).await?, BTreeSet::new());
        for name in names {
            let Some(view) = catalog
                .get(&name)
                .filter(|it| it.kind() == ObjectKind::View)
            else {
                continue;
            };
            let report = reports.get(&name).filter(|it| it.run == view.run());
            let stands_still = match report.map(|it| it.state) {
                Some(JobState::Failed) => true,
                Some(JobState::Retrying) => self.missing_input(&name).await?.is_some(),
                _ => false,
            };
            if stands_still || view.is_paused || view.hold().is_some() {
                stalled.insert(name);
            }
        }
        Ok(stalled)
    }
}

fn view_of<'a>(catalog: &'a Catalog, topic: &str) -> Option<(&'a str, &'a Definition)> {
    catalog
        .over(topic)
        .find(|(_, it)| it.kind() == ObjectKind::View)
}

/// True if inexact rows of this topic may never have been right, and no other warning says so. A watermark holds rows back as documented.
fn is_mixed(catalog: &Catalog, topic: &str) -> bool {
    let names = catalog.origins(view_of(catalog, topic).map(|(name, _)| name.to_owned()));
    let mut origins = names.iter().filter_map(|it| catalog.get(it));
    let is_timed = |it: &Definition| it.schema.as_ref().is_some_and(|it| it.watermark.is_some());
    origins.clone().any(|it| it.reads.len() > 1) && !origins.any(is_timed)
}

/// Views that differ in their owner or `commit.group` choose their cuts independently, so a query doesn't wait until those agree.
fn roles(
    catalog: &Catalog,
    topics: &BTreeSet<&str>,
    stalled: &BTreeSet<String>,
) -> BTreeMap<Str, WriterRole> {
    let views = topics.iter().filter_map(|it| view_of(catalog, it));
    let grouped = views.filter(|(_, it)| it.is_grouped());
    let scopes = grouped.map(|(_, it)| it.scope()).collect::<BTreeSet<_>>();
    let role = |topic: &str| match view_of(catalog, topic) {
        None => WriterRole::Input,
        Some((_, view)) if view.is_on_flink() => WriterRole::Flink,
        Some((name, view)) => WriterRole::View {
            origins: match topics.len() > 1 && scopes.len() == 1 {
                true => origins(catalog, view),
                false => BTreeSet::new(),
            },
            is_stalled: !catalog.origins([name.to_owned()]).is_disjoint(stalled),
            needs_point: view.view().is_some_and(|it| it.is_switched)
                && topics.len() > 1
                && scopes.len() == 1,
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
                left.extend(&it.reads);
            }
            _ => drop(origins.insert(Str::from(topic))),
        }
    }
    origins
}
