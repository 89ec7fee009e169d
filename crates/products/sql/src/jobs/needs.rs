//! The records that definitions still need, so that the default retention keeps them. See `docs/adr/0081-retention-holds.md`.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use mainstem_client::Cluster;
use mainstem_jobs::{Job, NeededTopics};
use mainstem_syntax::error::SqlError;

use crate::catalog::definitions::{Catalog, Definition, Definitions};

/// Follows the definitions of a cluster. It needs no worker.
#[derive(Debug)]
pub struct SqlNeeds {
    cluster: Cluster,
    definitions: Definitions,
}

impl SqlNeeds {
    pub fn new(cluster: &Cluster) -> Self {
        Self {
            cluster: cluster.clone(),
            definitions: Definitions::new(cluster.clone()),
        }
    }

    /// The rows that must always stay, and the input of each job.
    pub fn read(&mut self) -> BoxFuture<'_, Result<Vec<NeededTopics>, SqlError>> {
        Box::pin(async move {
            let catalog = self.definitions.catalog().await?;
            let topics = Vec::from_iter(lasting_topics(&self.cluster, &catalog).await?);
            let mut needs = vec![NeededTopics {
                job: None,
                group: None,
                topics,
            }];
            for (name, job) in catalog.jobs() {
                needs.extend(versions(name, job).map(|(name, job)| NeededTopics {
                    job: Some(name.to_owned()),
                    group: Some(Job::new(name, &[]).id()),
                    topics: input_topics(job, &catalog).map(str::to_owned).collect(),
                }));
            }
            Ok(needs)
        })
    }
}

/// A job, and the one that builds its next version.
pub(crate) fn versions<'a>(
    name: &'a str,
    job: &'a Definition,
) -> impl Iterator<Item = (&'a str, &'a Definition)> {
    let next = job
        .next
        .as_ref()
        .and_then(|it| Some((&*it.built.as_ref()?.job, &it.definition)));
    [(name, job)].into_iter().chain(next)
}

pub(crate) fn input_topics<'a>(
    job: &'a Definition,
    catalog: &'a Catalog,
) -> impl Iterator<Item = &'a str> {
    job.reads.iter().filter_map(|it| catalog.topic_of(it))
}

/// The topics of tables and of windows, and those of views whose streams are kept forever.
pub(crate) async fn lasting_topics(
    cluster: &Cluster,
    catalog: &Catalog,
) -> Result<BTreeSet<String>, SqlError> {
    let inputs = catalog
        .jobs()
        .into_iter()
        .flat_map(|(_, job)| input_topics(job, catalog));
    let inputs = Vec::from_iter(BTreeSet::from_iter(inputs));
    let mut unlimited = BTreeSet::new();
    if !inputs.is_empty() {
        let configs = cluster
            .topic_properties(&inputs, &["retention.ms"])
            .await?
            .into_iter();
        let forever = configs.filter(|(_, all)| {
            all.iter()
                .any(|it| it.name == "retention.ms" && it.value.as_deref() == Some("-1"))
        });
        unlimited.extend(forever.map(|(topic, _)| topic));
    }
    let mut lasting = BTreeSet::new();
    // A definition uses only earlier ones, so one pass finds the views of views.
    for (name, it) in catalog.in_order() {
        let streams = it
            .reads
            .iter()
            .filter_map(|it| catalog.get(it)?.schema.as_ref());
        let has_lasting_input = (streams.filter(|it| !it.is_table()))
            .any(|it| unlimited.contains(&it.topic) || lasting.contains(&it.topic));
        let has_rows = it
            .schema
            .as_ref()
            .is_some_and(|it| it.is_table() || it.closed.is_some());
        let inserts_windows = it.writes().is_some() && it.query().is_some_and(|it| it.is_sorted);
        if has_rows
            || inserts_windows
            || it.own_topic().is_some()
            || (it.view().is_some() && has_lasting_input)
        {
            lasting.extend(
                catalog
                    .topic_of(it.writes().unwrap_or(name))
                    .map(str::to_owned),
            );
        }
        lasting.extend(
            it.next
                .iter()
                .filter_map(|it| Some(it.built.as_ref()?.rows.clone())),
        );
    }
    Ok(lasting)
}
