//! The orders that store a standby's recovery point, and those that drop records: a rollback, and a resync.

use mainstem_metadata::mirror::{MirrorPhase, is_followed};
use mainstem_metadata::own_names::is_pipeline_topic;
use mainstem_metadata::{ConfigResource, TopicImage};
use mainstem_protocol::Uuid;
use mainstem_protocol::messages::PartitionChangeRecord;

use super::{CommandError, Draft};
use crate::standby::{HOLD, POINT, held_since};
use crate::stored::{LinkEntry, Mirrored, json, link_resource};
use crate::{Fork, RecoveryPoint, SourceCut, Truncation};

impl Draft<'_> {
    /// True for a standby that hasn't taken over.
    pub(super) fn is_holding(&self) -> bool {
        held_since(&self.image, self.link).is_some()
    }

    /// Also drops the recovery point.
    pub(super) fn set_hold(&mut self, since_ms: Option<i64>) {
        let value = since_ms.map(|it| it.to_string());
        self.set(link_resource(self.link), HOLD, value.as_deref());
        self.set(link_resource(self.link), POINT, None);
    }

    /// The recovery point needs records that are about to go.
    pub(super) fn drop_point(&mut self) {
        if self.is_holding() {
            self.set_hold(Some(self.cx.now_ms));
        }
    }

    pub(super) fn set_point_ends(&mut self, topic: Uuid, ends: &[i64]) {
        let value = (!ends.is_empty()).then(|| json(&ends));
        self.set(ConfigResource::mirrored(topic), POINT, value.as_deref());
    }

    /// The state of a dropped job goes only now, because the previous point needed it.
    pub(super) fn store_point(&mut self, cut: &SourceCut) -> Result<(), CommandError> {
        if held_since(&self.image, self.link).is_none_or(|it| it >= cut.point.taken_ms) {
            return Err(CommandError::Outdated);
        }
        for it in &cut.topics {
            let (id, state) = self.following(&it.name)?;
            match it.ends.is_empty() && is_pipeline_topic(&it.name) {
                _ if state.origin != it.id => return Err(CommandError::Outdated),
                true => {
                    self.remove_topic(id);
                    self.remember(&LinkEntry::Copied(it.name.clone()), false);
                }
                false => self.set_point_ends(id, &it.ends),
            }
        }
        self.set(link_resource(self.link), POINT, Some(&json(&cut.point)));
        Ok(())
    }

    pub(super) fn roll_back(
        &mut self,
        taken_ms: i64,
        partitions: &[(String, i32)],
        gap: i32,
    ) -> Result<(), CommandError> {
        let point = RecoveryPoint::of(&self.image, self.link).filter(|it| it.taken_ms == taken_ms);
        let point = point.ok_or(CommandError::Outdated)?;
        for (name, index) in partitions {
            let (id, _) = self.following(name)?;
            let truncation = Truncation {
                offset: RecoveryPoint::end_of(&RecoveryPoint::ends(&self.image, id), *index),
                ..Truncation::default()
            };
            self.truncate(id, *index, truncation)?;
        }
        self.fail_over(&[], gap, Some(&point))
    }

    pub(super) fn resync(&mut self, forks: &[Fork]) -> Result<(), CommandError> {
        self.drop_point();
        for fork in forks {
            let ((id, state), mut truncation) = (self.following(&fork.topic)?, fork.truncation);
            // A standby's jobs get their positions from the source, so none of them has read the lost records.
            if self.is_holding() {
                truncation.lost_to = truncation.lost_from;
                self.set_point_ends(id, &[0]);
            }
            self.truncate(id, fork.index, truncation)?;
            self.set_progress(id, fork.index, None);
            if MirrorPhase::of(&self.image, id) == MirrorPhase::Copying {
                let since_ms = self.cx.now_ms;
                self.set_state(id, &Mirrored { since_ms, ..state });
            }
        }
        Ok(())
    }

    pub(super) fn replace(&mut self, topics: &[String]) -> Result<(), CommandError> {
        self.drop_point();
        for (topic, _) in self.chosen(topics)? {
            let all = self.image.config(&ConfigResource::topic(&topic.name));
            let all = all.into_iter().flat_map(|it| it.iter());
            let own = all.filter(|(name, _)| !is_followed(name));
            let own = own.map(|(name, value)| (name.to_string(), value.to_string()));
            self.remember(
                &LinkEntry::Replaced(topic.name.to_string(), own.collect()),
                true,
            );
            self.remove_topic(topic.id);
        }
        Ok(())
    }

    fn truncate(
        &mut self,
        id: Uuid,
        index: i32,
        truncation: Truncation,
    ) -> Result<(), CommandError> {
        let topic: Option<&TopicImage> = self.image.topic_by_id(id).map(|it| &**it);
        let state = topic.and_then(|it| it.partition(index));
        let state = state.ok_or(CommandError::Outdated)?;
        let epoch = state.leader_epoch + 1;
        // Naming the leader again starts the next epoch.
        let change = PartitionChangeRecord {
            topic_id: id,
            partition_id: index,
            leader: state.leader,
            ..PartitionChangeRecord::default()
        };
        let value = json(&Truncation {
            epoch,
            ..truncation
        });
        let key = Truncation::key(index);
        self.set(ConfigResource::mirrored(id), &key, Some(&value));
        self.push(change.into());
        Ok(())
    }

    /// A topic of this link that isn't promoted.
    fn following(&self, name: &str) -> Result<(Uuid, Mirrored), CommandError> {
        let id = self.image.topic(name).map(|it| it.id);
        let found = id.and_then(|id| Some((id, Mirrored::of(&self.image, id)?)));
        match found.filter(|it| it.1.link == self.link) {
            Some(found) if MirrorPhase::of(&self.image, found.0).follows() => Ok(found),
            Some(_) => Err(CommandError::Promoted(name.to_owned())),
            None => Err(CommandError::UnknownTopic(name.to_owned())),
        }
    }
}
