//! Creates the topics of a link, and keeps their partitions and properties like those of the source.

use mainstem_metadata::config::check_topic_value;
use mainstem_metadata::control::{create_topics, grow_mirror};
use mainstem_metadata::mirror::MirrorPhase;
use mainstem_metadata::own_names::{is_pipeline_topic, purpose};
use mainstem_metadata::{ConfigResource, TopicImage};
use mainstem_protocol::messages::CreateTopicsRequest;
use mainstem_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use mainstem_protocol::{Str, Uuid};

use super::{CommandError, Draft, SourceTopic};
use crate::limits::TOPICS_MAX;
use crate::stored::{Link, LinkEntry, Mirrored};

impl Draft<'_> {
    pub(super) fn mirror(
        &mut self,
        link: &Link,
        topics: Vec<SourceTopic>,
    ) -> Result<(), CommandError> {
        let mut count = self.topics().len();
        let (is_standby, promotion) = (link.settings.is_standby, self.running_promotion());
        let is_sealing = promotion.as_ref().is_some_and(|it| !it.0.follows());
        if is_standby && (is_sealing || !self.is_holding()) {
            return Err(CommandError::Outdated);
        }
        for source in topics {
            if purpose(&source.name).is_some() && !(is_standby && is_pipeline_topic(&source.name)) {
                return Err(CommandError::Taken(source.name));
            }
            if LinkEntry::Promoted(source.name.clone()).is_kept(&self.image, self.link) {
                return Err(CommandError::Promoted(source.name));
            }
            let here = self.image.topic(&source.name).cloned();
            let state = here
                .as_ref()
                .and_then(|it| Mirrored::of(&self.image, it.id));
            let own = state.filter(|it| it.link == self.link);
            count += usize::from(own.is_none());
            match (here, own) {
                _ if count > TOPICS_MAX => return Err(CommandError::TooManyTopics),
                (None, _) => self.create_topic(link, &source)?,
                (Some(topic), None) => self.adopt(link, &topic, &source)?,
                (Some(topic), Some(state)) => {
                    if state.origin == source.origin
                        && MirrorPhase::of(&self.image, topic.id).follows()
                    {
                        self.update(&topic, &source)?;
                    }
                }
            }
        }
        // A standby takes over as a whole, so its new topics join the promotion.
        if let Some((
            phase,
            Mirrored {
                since_ms, still_ms, ..
            },
        )) = promotion.filter(|_| is_standby)
        {
            for (topic, state) in self.chosen(&[])? {
                self.set_state(
                    topic.id,
                    &Mirrored {
                        since_ms,
                        still_ms,
                        ..state
                    },
                );
                self.set_phase(topic.id, phase);
            }
        }
        Ok(())
    }

    /// The phase and the state of a topic that is about to open.
    fn running_promotion(&self) -> Option<(MirrorPhase, Mirrored)> {
        let all = self.topics().into_iter();
        all.map(|(topic, state)| (MirrorPhase::of(&self.image, topic.id), state))
            .find(|it| matches!(it.0, MirrorPhase::Draining | MirrorPhase::Sealing))
    }

    /// The properties of the copy that a resync has deleted, if it has.
    fn take_replaced(&mut self, topic: &str) -> Option<Vec<(String, String)>> {
        let mut all = LinkEntry::all(&self.image, self.link).into_iter();
        let memo = all.find(|it| matches!(it, LinkEntry::Replaced(name, _) if name == topic))?;
        self.remember(&memo, false);
        match memo {
            LinkEntry::Replaced(_, own) => Some(own),
            _ => None,
        }
    }

    fn create_topic(&mut self, link: &Link, source: &SourceTopic) -> Result<(), CommandError> {
        let (id, mut properties) = ((self.cx.new_id)(), source.properties.clone());
        let is_second = LinkEntry::Copied(source.name.clone()).is_kept(&self.image, self.link);
        let replaced = is_second
            .then(|| self.take_replaced(&source.name))
            .flatten();
        for (name, value) in replaced.iter().flatten() {
            properties.entry(name.clone()).or_insert(value.clone());
        }
        let configs = properties.iter().map(|(name, value)| CreatableTopicConfig {
            name: Str::from(name),
            value: Some(Str::from(value)),
        });
        let request = CreateTopicsRequest {
            topics: vec![CreatableTopic {
                name: Str::from(&source.name),
                num_partitions: source.partitions,
                replication_factor: -1,
                configs: configs.collect(),
                ..CreatableTopic::default()
            }],
            ..CreateTopicsRequest::default()
        };
        let created = create_topics(&self.image, &request, self.cx.defaults, &mut || id, &|_| {
            true
        });
        if let Some(result) = created.response.topics.iter().find(|it| it.error_code != 0) {
            let cause = result.error_message.as_deref().unwrap_or_default();
            return Err(refusal(source, cause.to_owned()));
        }
        // A copy that a user has deleted may have had other records, so this cluster's jobs must take the next one for another topic.
        let was_deleted = is_second && replaced.is_none();
        let is_other = was_deleted && !link.adopts && !link.settings.is_standby;
        let lineage = source.lineage.clone().filter(|_| !is_other);
        if was_deleted {
            self.drop_point();
        }
        // This comes first, so that no image has the topic without its phase.
        self.begin(id, source, lineage.unwrap_or_else(|| id.to_string()));
        created.records.into_iter().for_each(|it| self.push(it));
        self.grow(source)
    }

    /// Its leaders then compare their last batches with the source, as after every start.
    fn adopt(
        &mut self,
        link: &Link,
        topic: &TopicImage,
        source: &SourceTopic,
    ) -> Result<(), CommandError> {
        let lineage = Mirrored::lineage(&self.image, topic.id);
        let is_open = MirrorPhase::of(&self.image, topic.id) == MirrorPhase::Open;
        if !(link.adopts && is_open && source.lineage.as_ref() == Some(&lineage)) {
            return Err(CommandError::Taken(source.name.clone()));
        }
        for index in (0..).take(topic.partitions.len()) {
            self.set_progress(topic.id, index, None);
        }
        self.begin(topic.id, source, lineage);
        self.remember(&LinkEntry::Adopted(source.name.clone()), true);
        self.update(topic, source)
    }

    fn begin(&mut self, topic: Uuid, source: &SourceTopic, lineage: String) {
        let state = Mirrored {
            link: self.link.to_owned(),
            origin: source.origin.clone(),
            lineage,
            since_ms: self.cx.now_ms,
            ..Mirrored::default()
        };
        self.set_phase(topic, MirrorPhase::Copying);
        self.set_state(topic, &state);
        if self.is_holding() {
            self.set_point_ends(topic, &[0]);
        }
        self.remember(&LinkEntry::Copied(source.name.clone()), true);
    }

    fn update(&mut self, topic: &TopicImage, source: &SourceTopic) -> Result<(), CommandError> {
        for (name, value) in &source.properties {
            check_topic_value(name, value).map_err(|it| refusal(source, it.to_string()))?;
            self.set(ConfigResource::topic(&topic.name), name, Some(value));
        }
        self.grow(source)
    }

    fn grow(&mut self, source: &SourceTopic) -> Result<(), CommandError> {
        let Some(topic) = self.image.topic(&source.name) else {
            return Ok(());
        };
        let added = grow_mirror(&self.image, topic, (source.partitions, source.growths));
        let added = added.map_err(|cause| refusal(source, cause))?;
        added.into_iter().for_each(|it| self.push(it));
        Ok(())
    }
}

fn refusal(source: &SourceTopic, cause: String) -> CommandError {
    let topic = source.name.clone();
    CommandError::Topic { topic, cause }
}
