//! Finds the reasons why the far end may rightly have rows that the topics don't explain.
//!
//! Invariant: a row without a record counts as wrong only if the topics have all their records, and nothing else is known to have filled its table.

use std::collections::BTreeSet;

use mainstem_plugin::{Error, TargetWriter};

use super::{Flow, Run, cleanup_policy, shortened};

#[derive(Default)]
pub(super) struct ReconcileWarnings {
    /// Why a row without any record may be right.
    pub(super) strangers: Option<String>,
    /// A sink that copies other topics to the same table, or a source that writes the same topic. Any row of the copy may be its own.
    pub(super) rival: Option<String>,
    /// True for a sink's target that doesn't record who has written to it.
    pub(super) hides_writers: bool,
}

impl Run<'_> {
    pub(super) async fn doubts(&mut self) -> Result<ReconcileWarnings, Error> {
        let shortened = shortened(self.cluster, &self.topics).await?;
        if matches!(self.ends.flow(), Flow::In) {
            // A compacted topic is meant to have every row, so a repair may add those that it has lost.
            let mut is_partial = self.ends.starts_late();
            for topic in &shortened {
                is_partial |=
                    cleanup_policy(self.cluster, topic).await.as_deref() != Some("compact");
            }
            let why = "they may be older than its first record; a compacted topic keeps every row";
            return Ok(ReconcileWarnings {
                strangers: is_partial.then(|| why.to_owned()),
                rival: self.context.sharer.clone(),
                hides_writers: false,
            });
        }
        let mut ids = BTreeSet::new();
        for topic in &self.topics {
            let found = self.cluster.find_lineage(topic).await;
            ids.extend(found.map_err(Error::retry)?.map(|it| it.id));
        }
        let other_topic = |writer: &TargetWriter| {
            let mut topics = writer.topics.iter();
            topics
                .find(|(_, id)| !ids.contains(id))
                .map(|it| it.0.clone())
        };
        let writers = self.ends.writers().await?;
        let (own, others): (Vec<_>, Vec<_>) = writers
            .iter()
            .flatten()
            .partition(|it| it.name == self.context.name);
        let rival = others
            .iter()
            .find(|it| it.is_certain && other_topic(it).is_some());
        let sharer = rival.or(others.first()).map(|it| &it.name);
        let reasons = [
            (sharer.or(self.context.sharer.as_ref())).map(|name| format!("{name} may have written them")),
            (writers.is_some() && own.is_empty()).then(|| "the sink hasn't written to the table yet".to_owned()),
            own.iter().any(|it| it.has_earlier_rows).then(|| "the table had rows before the sink started, or release 0.4 hasn't recorded that it was empty".to_owned()),
            own.into_iter().find_map(other_topic).map(|topic| {
                format!("they may be from an earlier topic {topic}, which was deleted or is no longer read")
            }),
            (shortened.first()).map(|topic| format!("they may be older than the first record that {topic} still has")),
            (self.request.keeps_unrecorded).then(|| "nothing proves that the sink wrote them, so they stay".to_owned()),
        ];
        Ok(ReconcileWarnings {
            strangers: reasons.into_iter().flatten().next(),
            rival: rival.map(|it| it.name.clone()),
            hides_writers: writers.is_none(),
        })
    }
}
