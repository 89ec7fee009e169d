//! Prepares the sinks whose input gets a new topic. See [`EarlierRows`].

use std::collections::BTreeMap;

use mainstem_client::load::trash::{self, SavedCopy};
use mainstem_client::{Cluster, OffsetSpec};
use mainstem_exec::sink::EarlierRows;
use mainstem_exec::topics;
use mainstem_jobs::Job;
use mainstem_syntax::error::SqlError;

use super::Step;
use crate::catalog::definitions::{Catalog, SinkDetails};
use crate::jobs::traces;

/// Copies the old inputs to the trash. Returns what each sink may have written. All old jobs must have stopped.
pub(super) async fn save_inputs(
    cluster: &Cluster,
    steps: &[Step<'_>],
    before: &Catalog,
) -> Result<BTreeMap<String, EarlierRows>, SqlError> {
    let (mut copies, mut all) = (BTreeMap::<&str, Option<SavedCopy>>::new(), BTreeMap::new());
    for &(name, old, _) in steps.iter().filter(|it| it.2.refills) {
        let input = old
            .reads
            .first()
            .and_then(|it| before.get(it)?.schema.as_ref());
        let rows = input.ok_or_else(|| SqlError::new(format!("the input of {name} is gone")))?;
        if !copies.contains_key(&*rows.topic) {
            copies.insert(
                &rows.topic,
                Box::pin(trash::save(cluster, &rows.topic)).await?,
            );
        }
        let stored = cluster.committed(&Job::new(name, &[]).id()).await?;
        let ends = traces::ends(cluster, &[&rows.topic]).await?;
        let unread = ends
            .iter()
            .map(|(place, end)| end - stored.get(place).unwrap_or(&0));
        let has_letters = traces::waiting_letters(cluster, name, &old.dead_letters).await? > 0;
        let earlier = EarlierRows {
            rows: rows.clone(),
            copy: copies[&*rows.topic].clone(),
            // Without an entry, no record of a partition counts as written.
            unsure: unread
                .filter(|_| !has_letters)
                .map(|it| it.max(0).unsigned_abs())
                .collect(),
        };
        all.insert(name.to_owned(), earlier);
    }
    Ok(all)
}

/// The new topic of a sink, after the switch has filled it.
pub(super) struct NewInput {
    id: String,
    ends: Vec<i64>,
}

impl NewInput {
    /// Also deletes the state of the sink.
    pub(super) async fn of(cluster: &Cluster, sink: &str, topic: &str) -> Result<Self, SqlError> {
        traces::delete_state(cluster, sink).await?;
        let places = topics::places(cluster, topic).await?;
        let ends = cluster.offsets(&places, OffsetSpec::Latest).await?;
        Ok(Self {
            id: topics::find(cluster, topic).await?.id,
            ends: ends.into_values().collect(),
        })
    }

    pub(super) fn give_to(&self, sink: &mut SinkDetails) {
        (sink.refills_from, sink.is_rebuilt) = (Some(self.id.clone()), true);
        *sink.replacements.get_or_insert(0) += 1;
        sink.switched_at.clone_from(&self.ends);
    }
}
