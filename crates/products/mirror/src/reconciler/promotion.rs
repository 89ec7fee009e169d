//! Drains the source for a promotion, and says what it waits for.
//!
//! Invariant: topics are sealed only if the source has stood still from before the last copy of groups and schemas until after it.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_client::when::now_ms;
use mainstem_client::{OffsetSpec, TopicDetail, TransactionFilter};
use mainstem_link::status::{LinkStatus, PartitionStatus, TopicStatus};
use mainstem_link::{Drain, DrainObservation, Link, LinkCommand, MirrorPhase, PromotionBlocker};
use mainstem_protocol::Str;

use super::findings::some;
use super::{Both, Findings, Reconciler, acls, groups, limited, topics};
use crate::error::{MirrorError, Side};
use crate::source::{SourceCluster, is_same_topic};

const RUNS_JOBS: &str =
    "the source still runs its jobs; first run `mirror reverse --standby` there";

type Place = (Str, i32);
/// The topics of one promotion.
type Topics<'a> = Vec<(&'a String, &'a TopicStatus)>;

#[derive(Default)]
pub(super) struct Memory {
    /// By the time at which the promotion began.
    drains: BTreeMap<i64, Drain>,
    /// Each producer's last timestamp in a partition, and when that has changed.
    producers: BTreeMap<Place, BTreeMap<i64, (i64, i64)>>,
}

impl Reconciler {
    /// Takes one step of every promotion. `link` is `None` if none can go on.
    pub(super) async fn drain(&mut self, link: Option<&Link>) {
        self.posted.waits.clear();
        let Some(link) = link else {
            self.promotions = Memory::default();
            return;
        };
        if let Err(error) = limited(Box::pin(self.drain_all(link))).await {
            self.source = None;
            let image = self.site.host().image();
            let topics = Link::topics(&image, &self.name).into_iter();
            self.posted.waits = topics
                .map(|it| (it.0.name.to_string(), error.to_string()))
                .collect();
        }
    }

    async fn drain_all(&mut self, link: &Link) -> Result<(), MirrorError> {
        let (source, site, name) = (
            self.source(link).await?,
            self.site.clone(),
            self.name.clone(),
        );
        let both = Both {
            site: &site,
            name: &name,
            link,
            source: &source,
        };
        let (status, listed) = (both.status().await?, source.topics().await?);
        let mut promotions = BTreeMap::<i64, Topics<'_>>::new();
        for topic in status
            .topics
            .iter()
            .filter(|it| it.1.phase() == MirrorPhase::Draining)
        {
            promotions
                .entry(topic.1.stored.since_ms)
                .or_default()
                .push(topic);
        }
        self.promotions
            .drains
            .retain(|since_ms, _| promotions.contains_key(since_ms));
        for (since_ms, topics) in promotions {
            let mut blocker = self
                .promotions
                .observe(&source, since_ms, &topics, &listed)
                .await?;
            if status.is_holding
                && !source
                    .cluster
                    .recovery()
                    .await
                    .at_source()?
                    .is_some_and(|it| it.is_standby)
            {
                blocker = Some(RUNS_JOBS.to_owned());
            }
            if blocker.is_none() {
                blocker = self.follow_once_more(both, &status, &listed).await?;
            }
            if blocker.is_none() {
                blocker = self
                    .promotions
                    .observe(&source, since_ms, &topics, &source.topics().await?)
                    .await?;
            }
            let partitions = topics.iter().map(|it| it.1.partitions.len()).sum();
            match blocker {
                Some(why) => self
                    .posted
                    .waits
                    .extend(topics.iter().map(|it| (it.0.clone(), why.clone()))),
                None => {
                    let seal = LinkCommand::Seal {
                        since_ms,
                        partitions,
                    };
                    site.order(&name, seal).await?;
                }
            }
        }
        Ok(())
    }

    /// Returns the first thing that doesn't follow.
    async fn follow_once_more(
        &mut self,
        both: Both<'_>,
        status: &LinkStatus,
        listed: &[TopicDetail],
    ) -> Result<Option<String>, MirrorError> {
        let (mut found, mut of_others) = (Findings::default(), Findings::default());
        self.schemas.follow(both, &mut found).await?;
        // A topic that can't be mirrored at all isn't part of this promotion, unless jobs may need it.
        topics::follow(
            both,
            listed,
            if status.is_holding {
                &mut found
            } else {
                &mut of_others
            },
        )
        .await?;
        // An older snapshot must not replace these offsets.
        self.snapshot = None;
        let groups = groups::read_all(both, true, &mut found).await?;
        self.groups
            .follow(both, (status, listed), (groups, true), &mut found)
            .await?;
        acls::follow(both, status, &mut found).await?;
        let (problems, notes) = found.finish();
        let new = Vec::from_iter(
            notes
                .into_iter()
                .filter(|it| !self.posted.notes.contains(it)),
        );
        self.posted.notes.extend(new);
        self.site
            .board
            .post_reconciler(&self.name, Some(self.posted.clone()));
        Ok(problems.into_iter().next())
    }
}

impl Memory {
    /// Returns why the promotion must wait.
    async fn observe(
        &mut self,
        source: &SourceCluster,
        since_ms: i64,
        topics: &Topics<'_>,
        listed: &[TopicDetail],
    ) -> Result<Option<String>, MirrorError> {
        let listed = listed
            .iter()
            .map(|it| (&it.name, it))
            .collect::<BTreeMap<_, _>>();
        let (mut places, mut copied) = (Vec::new(), Vec::new());
        for (name, topic) in topics {
            let there = listed
                .get(name)
                .filter(|it| is_same_topic(&topic.stored.origin, &it.id));
            let shared = there.map(|it| it.partitions.len());
            if let Some(blocker) = other_partitions(name, topic, shared) {
                return Ok(Some(blocker));
            }
            for (index, partition) in (0..).zip(&topic.partitions[..shared.unwrap_or(0)]) {
                let live = partition
                    .live
                    .as_ref()
                    .filter(|it| it.source_end.is_some() && partition.lag_ms == 0);
                places.push((Str::from(*name), index));
                copied.push(live.map(|it| it.high_watermark));
            }
        }
        let (asked_ms, still_ms) = (now_ms(), topics[0].1.stored.still_ms);
        let stable = source
            .cluster
            .offsets(&places, OffsetSpec::LastStable)
            .await
            .at_source()?;
        let ends = source
            .cluster
            .offsets(&places, OffsetSpec::Latest)
            .await
            .at_source()?;
        let sightings = Vec::from_iter(places.into_iter().zip(copied).map(|(place, copied_to)| {
            DrainObservation {
                source_end: ends.get(&place).copied().unwrap_or(-1),
                last_stable: stable.get(&place).copied().unwrap_or(-1),
                place,
                copied_to,
            }
        }));
        let blocker = self.drains.entry(since_ms).or_default().observe(
            &sightings,
            (asked_ms, now_ms()),
            still_ms,
        );
        Ok(match blocker {
            Some(blocker) => Some(self.explain(source, blocker, still_ms).await),
            None => None,
        })
    }

    async fn explain(
        &mut self,
        source: &SourceCluster,
        blocker: PromotionBlocker,
        still_ms: i64,
    ) -> String {
        let names = |all: &[Place]| some(all.iter().map(|it| format!("{}-{}", it.0, it.1)));
        match blocker {
            PromotionBlocker::Young => "the source must stand still for a moment".to_owned(),
            PromotionBlocker::Behind(places) => {
                format!("the copy of {} hasn't caught up yet", names(&places))
            }
            PromotionBlocker::Writes(places) => {
                let who = self.producers(source, &places, Some(still_ms)).await;
                format!("the source still gets records in {}{who}", names(&places))
            }
            PromotionBlocker::Transactions(places) => {
                let who = self.producers(source, &places, None).await;
                format!(
                    "the source has an open transaction in {}{who}",
                    names(&places)
                )
            }
        }
    }

    /// Names those that have written within `still_ms`. Without it, those with an open transaction. The source may tell neither.
    async fn producers(
        &mut self,
        source: &SourceCluster,
        places: &[Place],
        still_ms: Option<i64>,
    ) -> String {
        let (mut ids, now_ms) = (BTreeSet::new(), now_ms());
        for (place, producers) in source.cluster.producers(places).await.unwrap_or_default() {
            let first_ms = if self.producers.contains_key(&place) {
                now_ms
            } else {
                0
            };
            let seen = self.producers.entry(place).or_default();
            for it in producers {
                let last = seen.entry(it.id).or_insert((it.last_timestamp, first_ms));
                if last.0 != it.last_timestamp {
                    *last = (it.last_timestamp, now_ms);
                }
                ids.extend(
                    still_ms
                        .map_or(it.open_since.is_some(), |ms| now_ms - last.1 <= ms)
                        .then_some(it.id),
                );
            }
        }
        if ids.is_empty() {
            return String::new();
        }
        let filter = TransactionFilter {
            producer_ids: ids.iter().copied().collect(),
            ..TransactionFilter::default()
        };
        let known = source
            .cluster
            .transactions(&filter)
            .await
            .unwrap_or_default();
        let name = |id: &i64| match known.iter().find(|it| it.producer_id == *id) {
            Some(transaction) => format!("transactional id {}", transaction.id),
            None => format!("producer id {id}"),
        };
        format!(", from {}", some(ids.iter().map(name)))
    }
}

/// Why a topic can't be promoted, if the source has this number of its partitions.
fn other_partitions(name: &str, topic: &TopicStatus, there: Option<usize>) -> Option<String> {
    // After a restore, the source may have fewer. That is harmless if the others are empty here.
    let is_empty =
        |it: &PartitionStatus| it.live.as_ref().is_some_and(|it| it.source_end == Some(0));
    match there.map(|count| topic.partitions.get(count..)) {
        None => Some(format!(
            "the source no longer has topic {name}; fail it over instead"
        )),
        Some(None) => Some(format!(
            "topic {name} doesn't have the partitions of the source yet"
        )),
        Some(Some(others)) if others.iter().all(is_empty) => None,
        Some(Some(_)) => Some(format!("the source lacks a partition of topic {name}")),
    }
}
