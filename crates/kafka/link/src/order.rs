//! The controller's decisions about links. Commands, leaders and the reconciler all send it orders.
//!
//! Invariants: an order is carried out whole or not at all. It names what its sender has seen, so a late one changes nothing.

mod draft;
mod promotion;
mod recovery;
mod topics;

use std::collections::BTreeMap;

use mainstem_metadata::MetadataImage;
use mainstem_metadata::control::{Decision, TopicDefaults};
use mainstem_metadata::mirror::MirrorPhase;
use mainstem_protocol::Uuid;
use serde::{Deserialize, Serialize};

use crate::limits::{LINKS_MAX, NAME_BYTES_MAX, REASON_CHARS_MAX, TOPICS_MAX, VALUE_BYTES_MAX};
use crate::stored::{Link, LinkEntry, LinkSettings, PartitionProgress, json};
use crate::{Fork, SourceCut};
use draft::Draft;

/// An empty list of topics stands for all that aren't promoted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LinkCommand {
    Create(Link),
    Alter(LinkSettings),
    Pause(String),
    /// Also lets stopped partitions check their source again.
    Resume,
    Delete {
        deletes_topics: bool,
    },
    /// Creates these topics, or gives them the partitions and the properties of the source with this cluster id.
    Mirror(String, Vec<SourceTopic>),
    /// Deletes topics that the source has replaced. The next copies get their properties.
    Resync(Vec<String>),
    /// Lets partitions go on from where they last matched the source.
    Truncate(Vec<Fork>),
    /// Every partition of a standby has reached this cut.
    Point(SourceCut),
    /// Fails a standby over. These partitions first go back to the recovery point that was taken at this time.
    RollBack {
        taken_ms: i64,
        partitions: Vec<(String, i32)>,
        gap: i32,
    },
    Promote {
        topics: Vec<String>,
        still_ms: i64,
    },
    Cancel(Vec<String>),
    /// The promotion of this time has drained its source, and has so many partitions.
    Seal {
        since_ms: i64,
        partitions: usize,
    },
    Failover {
        topics: Vec<String>,
        gap: i32,
    },
    Note(Vec<ProgressUpdate>),
    Remember {
        added: Vec<LinkEntry>,
        removed: Vec<LinkEntry>,
    },
}

/// A topic as the source has it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceTopic {
    pub name: String,
    pub origin: String,
    /// `None` if the source has no topic ids.
    pub lineage: Option<String>,
    pub partitions: i32,
    /// How often it has got more partitions.
    #[serde(default)]
    pub growths: u16,
    /// The properties to set.
    pub properties: BTreeMap<String, String>,
}

/// What a leader adds to the [`PartitionProgress`] of its partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgressUpdate {
    pub topic_id: String,
    pub index: i32,
    pub leader_epoch: i32,
    pub progress: PartitionProgress,
}

/// What a decision needs of its node.
pub struct CommandContext<'a> {
    pub cluster_id: &'a str,
    pub now_ms: i64,
    pub defaults: TopicDefaults,
    pub new_id: &'a mut dyn FnMut() -> Uuid,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    #[error(
        "a mirror's name has up to {NAME_BYTES_MAX} letters, digits, dots, dashes and underscores"
    )]
    Name,
    #[error("a mirror of this name exists")]
    Exists,
    #[error("there is no such mirror")]
    Unknown,
    #[error("a cluster can have {LINKS_MAX} mirrors")]
    TooManyLinks,
    #[error("a mirror can have {TOPICS_MAX} topics; create another one for the rest")]
    TooManyTopics,
    #[error("a value has more than {VALUE_BYTES_MAX} bytes; keep certificates in files")]
    TooLarge,
    #[error("the source is this cluster itself")]
    OwnCluster,
    #[error("its source is another cluster")]
    OtherSource,
    #[error("it is paused: {0}")]
    Paused(String),
    #[error("it has no topic {0}")]
    UnknownTopic(String),
    #[error("it has no topic that isn't promoted")]
    NoTopics,
    #[error("topic {0} is promoted, or about to open")]
    Promoted(String),
    #[error("topic {0} is still a mirror")]
    Unpromoted(String),
    #[error("topic {0} exists here already")]
    Taken(String),
    #[error("topic {topic}: {cause}")]
    Topic { topic: String, cause: String },
    #[error("the mirror has changed meanwhile")]
    Outdated,
    #[error("a standby's topics and jobs take over together")]
    Standby,
}

impl LinkCommand {
    pub fn to_json(&self) -> String {
        json(self)
    }

    pub fn from_json(text: &str) -> Result<Self, serde_json::Error> {
        serde_json::from_str(text)
    }
}

pub fn decide(
    image: &MetadataImage,
    name: &str,
    order: LinkCommand,
    cx: CommandContext<'_>,
) -> Decision<Result<(), CommandError>> {
    let mut draft = Draft::new(image, name, cx);
    let response = draft.carry_out(order).and_then(|()| draft.check_sizes());
    let records = response
        .as_ref()
        .map(|()| draft.records)
        .unwrap_or_default();
    Decision { records, response }
}

impl Draft<'_> {
    fn carry_out(&mut self, order: LinkCommand) -> Result<(), CommandError> {
        if let LinkCommand::Create(link) = &order {
            return self.create(link);
        }
        let link = Link::of(&self.image, self.link).filter(|_| is_name(self.link));
        let mut link = link.ok_or(CommandError::Unknown)?;
        match order {
            LinkCommand::Create(_) => unreachable!("it needs no link"),
            LinkCommand::Alter(settings) => {
                link.settings = LinkSettings {
                    is_standby: link.settings.is_standby,
                    ..settings
                };
            }
            LinkCommand::Pause(why) => link.paused = Some(format!("{why:.REASON_CHARS_MAX$}")),
            LinkCommand::Resume => {
                link.paused = None;
                self.forget_stops();
            }
            LinkCommand::Delete { deletes_topics } => return self.delete(deletes_topics),
            LinkCommand::Mirror(id, _) if id != link.source_id => {
                return Err(CommandError::OtherSource);
            }
            LinkCommand::Mirror(_, topics) => self.mirror(&link, topics)?,
            LinkCommand::Resync(topics) => self.replace(&topics)?,
            LinkCommand::Truncate(forks) => self.resync(&forks)?,
            LinkCommand::Point(cut) => self.store_point(&cut)?,
            LinkCommand::RollBack {
                taken_ms,
                partitions,
                gap,
            } => self.roll_back(taken_ms, &partitions, gap)?,
            LinkCommand::Promote { topics, still_ms } => self.promote(&link, &topics, still_ms)?,
            LinkCommand::Cancel(topics) => {
                for (topic, _) in self.chosen(&topics)? {
                    self.set_phase(topic.id, MirrorPhase::Copying);
                }
            }
            LinkCommand::Seal {
                since_ms,
                partitions,
            } => self.seal(since_ms, partitions)?,
            LinkCommand::Failover { topics, gap } => self.fail_over(&topics, gap, None)?,
            LinkCommand::Note(notes) => self.note(notes),
            LinkCommand::Remember { added, removed } => {
                added.iter().for_each(|it| self.remember(it, true));
                removed.iter().for_each(|it| self.remember(it, false));
            }
        }
        self.set_link(Some(&link));
        Ok(())
    }

    fn create(&mut self, link: &Link) -> Result<(), CommandError> {
        match Link::of(&self.image, self.link) {
            _ if !is_name(self.link) => return Err(CommandError::Name),
            _ if link.source_id == self.cx.cluster_id => return Err(CommandError::OwnCluster),
            Some(_) => return Err(CommandError::Exists),
            None if Link::names(&self.image).count() >= LINKS_MAX => {
                return Err(CommandError::TooManyLinks);
            }
            None => {}
        }
        self.set_link(Some(link));
        if link.settings.is_standby {
            self.set_hold(Some(0));
        }
        self.set_feature();
        Ok(())
    }

    fn delete(&mut self, deletes_topics: bool) -> Result<(), CommandError> {
        for (topic, mut state) in self.topics() {
            match MirrorPhase::of(&self.image, topic.id) {
                MirrorPhase::Open => {
                    state.link.clear();
                    self.set_state(topic.id, &state);
                }
                _ if deletes_topics => self.remove_topic(topic.id),
                _ => return Err(CommandError::Unpromoted(topic.name.to_string())),
            }
        }
        for memo in LinkEntry::all(&self.image, self.link) {
            self.remember(&memo, false);
        }
        self.set_hold(None);
        self.set_link(None);
        self.set_feature();
        Ok(())
    }

    fn forget_stops(&mut self) {
        for (topic, _) in self.topics() {
            for index in (0..).take(topic.partitions.len()) {
                let mut progress = PartitionProgress::of(&self.image, topic.id, index);
                if progress.stopped.take().is_some() {
                    self.set_progress(topic.id, index, Some(&progress));
                }
            }
        }
    }
}

fn is_name(name: &str) -> bool {
    let is_legal = |it: char| it.is_ascii_alphanumeric() || "._-".contains(it);
    (1..=NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_legal)
}
