//! The checks before the point of no return. If one fails, the old versions run on.

use std::collections::{BTreeMap, HashSet};
use std::hash::{BuildHasher, RandomState};

use mainstem_access::{Operation, Permissions};
use mainstem_client::{Cluster, OffsetSpec, Record, Renewal, when};
use mainstem_exec::reader::TopicReader;
use mainstem_exec::topics;
use mainstem_jobs::Job;
use mainstem_jobs::redrive::Envelope;
use mainstem_protocol::Str;
use mainstem_syntax::error::SqlError;

use super::{Step, Switch, inputs};
use crate::catalog::definitions::Catalog;
use crate::catalog::definitions::next::{Built, Next, Phase, Shortfall};
use crate::catalog::permission::{allows_topic, check_job, require_topic};
use crate::limits::COMPARED_LETTERS_MAX;

impl Switch {
    /// Returns false if a view would lose rows without consent, and stores why.
    pub(super) async fn check_rows(
        &mut self,
        steps: &[Step<'_>],
        after: &Catalog,
    ) -> Result<bool, SqlError> {
        for &step @ (name, _, next) in steps.iter().filter(|it| it.1.is_job()) {
            let found = match self.expired(next, steps, after).await? {
                None => self.rejected(step).await?,
                expired => expired,
            };
            if let Some(found) = found {
                self.give_up((name, next.phase), found).await?;
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Stores why the replacement goes no further. It may be long until somebody cancels it, so no old job stays held.
    pub(super) async fn give_up(
        &mut self,
        (name, phase): (&str, Phase),
        shortfall: Shortfall,
    ) -> Result<(), SqlError> {
        self.change(phase, |other, old| {
            let next = old
                .in_phase(Some(phase), when::now_ms())
                .next
                .map(|next| Next {
                    shortfall: (other == name).then(|| shortfall.clone()),
                    keeps_state: false,
                    ..*next
                });
            old.with_next(next)
        })
        .await
    }

    /// For an old state that can't be read. If it only saves work, the preparation starts again without it.
    pub(super) async fn give_up_state(
        &mut self,
        (name, _, next): Step<'_>,
        cause: String,
    ) -> Result<(), SqlError> {
        if !next.may_recompute {
            let shortfall = Shortfall::State { cause };
            return self.give_up((name, next.phase), shortfall).await;
        }
        self.change(next.phase, |_, old| {
            let next = old.next.clone().map(|next| Next {
                keeps_state: next.keeps_state && !next.may_recompute,
                ..*next
            });
            old.with_next(next)
        })
        .await
    }

    /// Nothing shows whether the next version had read the records before they expired.
    async fn expired(
        &self,
        next: &Next,
        steps: &[Step<'_>],
        after: &Catalog,
    ) -> Result<Option<Shortfall>, SqlError> {
        if !next.must_read_all || next.keeps_state {
            return Ok(None);
        }
        for topic in inputs(next, steps, after) {
            if self.sum(topic, OffsetSpec::Earliest).await? > 0 {
                let topic = topic.to_owned();
                return Ok(Some(Shortfall::Expired { topic }));
            }
        }
        Ok(None)
    }

    /// Compares the dead letters of both versions by their content, because a next version may read other topics.
    async fn rejected(&self, (name, old, next): Step<'_>) -> Result<Option<Shortfall>, SqlError> {
        let (Some(new), old) = (&next.built, Built::of(name, old)) else {
            return Ok(None);
        };
        let is_emptied = self.sum(&new.rows, OffsetSpec::Latest).await? == 0
            && self.sum(&old.rows, OffsetSpec::Latest).await? > 0;
        if !is_emptied && !next.must_process_all {
            return Ok(None);
        }
        // The letters of the old job are complete up to these offsets.
        let positions = self.cluster.committed(&Job::new(name, &[]).id()).await?;
        let (hasher, mut known) = (RandomState::new(), HashSet::new());
        let content = |letter: &Record| hasher.hash_one((&letter.key, &letter.value));
        self.each_letter(&old.dead_letters, |letter| {
            if known.len() < COMPARED_LETTERS_MAX {
                known.insert(content(letter));
            }
        })
        .await?;
        let (mut records, mut cause) = (0, None);
        self.each_letter(&new.dead_letters, |letter| {
            let envelope = Envelope::of(letter);
            let place = envelope.topic.map(Str::from).zip(envelope.partition);
            let position = place.and_then(|it| positions.get(&it).copied());
            let is_ahead = (envelope.offset.zip(position)).is_some_and(|(at, next)| at >= next);
            if !is_ahead && !known.contains(&content(letter)) {
                records += 1;
                cause.get_or_insert_with(|| envelope.cause.unwrap_or("no cause").to_owned());
            }
        })
        .await?;
        Ok(cause.map(|cause| match is_emptied {
            true => Shortfall::Empty,
            false => Shortfall::Rejected { records, cause },
        }))
    }

    async fn each_letter(
        &self,
        topic: &str,
        mut visit: impl FnMut(&Record),
    ) -> Result<(), SqlError> {
        if self.cluster.find_topic(topic).await?.is_some() {
            topics::wait_until_visible(&self.cluster, topic).await?;
            let mut reader = TopicReader::begin(self.cluster.clone(), &[topic]).await?;
            while !reader.has_caught_up() {
                reader.poll().await?.iter().for_each(&mut visit);
            }
        }
        Ok(())
    }

    /// The sum of these offsets over the partitions of a topic.
    async fn sum(&self, topic: &str, which: OffsetSpec) -> Result<i64, SqlError> {
        let places = topics::places(&self.cluster, topic).await?;
        Ok(self.cluster.offsets(&places, which).await?.values().sum())
    }

    pub(super) fn rights(&self, next: &Next) -> Result<Permissions, SqlError> {
        let rights = self.owners.rights(next.author.as_deref());
        rights.map_err(SqlError::new)
    }

    /// The topics that the switch empties for each view. Fails unless the author still has the rights to finish the switch.
    pub(super) async fn renewals(
        &self,
        steps: &[Step<'_>],
        after: &Catalog,
    ) -> Result<BTreeMap<String, Vec<Renewal>>, SqlError> {
        let mut renewals = BTreeMap::<_, Vec<_>>::new();
        for &(name, old, next) in steps.iter().filter(|it| it.2.built.is_some()) {
            let (rights, own) = (
                self.rights(next)?,
                renewals.entry(name.to_owned()).or_default(),
            );
            // One engine can't read the other's state, not even its tombstones.
            if old.is_on_flink() != next.definition.is_on_flink() {
                let state = Job::new(name, &[]).state_topic();
                own.extend(Renewal::plan(&self.cluster, &state, &[]).await?);
            }
            check_job(&rights, (name, &next.definition), after)?;
            let user = Cluster::connect(self.options.with_rights(&rights)).await?;
            for (topic, changed) in &next.emptied {
                let has_rows = after.topic_of(name) == Some(topic);
                if has_rows {
                    require_topic(&rights, Operation::Delete, topic)?;
                }
                // Old dead letters and late records stay if the author may not delete them, or create their topic again.
                if allows_topic(&rights, Operation::Delete, topic)
                    && let Some(renewal) = Renewal::plan(&self.cluster, topic, changed).await?
                {
                    match renewal.check(&user).await {
                        Err(error) if error.is_denied() && !has_rows => {}
                        checked => own.push(checked.map(|()| renewal)?),
                    }
                }
            }
        }
        Ok(renewals)
    }
}
