//! The clients that act as one caller, and what they have learnt about topics.

use std::cell::{OnceCell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Instant;

use mainstem_access::Permissions;
use mainstem_client::{Cluster, ClusterOptions, SharedConnections};
use mainstem_protocol::{ErrorCode, Str};
use mainstem_schema::client::RegistryClient as Registry;
use mainstem_web::ApiEndpoint;
use tokio::sync::watch;

use crate::limits::{BATCH_BYTES_MAX, THROTTLE_WAIT_MAX, TOPIC_AGE_MAX};
use crate::records::Topic;
use crate::refusal::Refusal;
use crate::store::{Batcher, grants};

pub struct IngestOptions {
    /// The node's own login.
    pub cluster: ClusterOptions,
    pub node_id: i32,
    pub registry: Option<ApiEndpoint>,
    /// What the names of Connect's three topics start with.
    pub connect_prefix: String,
    /// Changes whenever a topic may have changed.
    pub metadata_changes: watch::Receiver<()>,
}

struct Described {
    topic: Rc<Topic>,
    at: Instant,
    changes: watch::Receiver<()>,
}

impl Described {
    fn is_fresh(&self) -> bool {
        matches!(self.changes.has_changed(), Ok(false)) && self.at.elapsed() < TOPIC_AGE_MAX
    }
}

pub(crate) struct Clients {
    pub(crate) cluster: Rc<Cluster>,
    pub(crate) batcher: Rc<Batcher>,
    options: Rc<IngestOptions>,
    rights: Permissions,
    registry: OnceCell<Result<Registry, Refusal>>,
    topics: RefCell<HashMap<Str, Described>>,
}

impl Clients {
    pub(crate) async fn connect(
        options: Rc<IngestOptions>,
        rights: &Permissions,
    ) -> Result<Rc<Self>, Refusal> {
        let login = options.cluster.working_for(rights, grants(options.node_id));
        let cluster = SharedConnections::new(login).connect().await?;
        Ok(Rc::new(Self {
            batcher: Rc::new(Batcher::new(&cluster)),
            cluster: Rc::new(cluster),
            options,
            rights: rights.clone(),
            registry: OnceCell::new(),
            topics: RefCell::default(),
        }))
    }

    pub(crate) fn registry(&self) -> Result<&Registry, Refusal> {
        let client = self.registry.get_or_init(|| {
            let api = self.options.registry.as_ref().ok_or(Refusal::NoRegistry)?;
            Ok(Registry::new(api.url_for(&self.rights).reveal())?)
        });
        client.as_ref().map_err(Refusal::clone)
    }

    /// The broker doesn't mute a connection with grants, so this is what enforces a quota.
    pub(crate) async fn obey_quota(&self) -> Result<(), Refusal> {
        let time = self.cluster.throttle_time();
        if time > THROTTLE_WAIT_MAX {
            return Err(Refusal::Throttled {
                seconds: time.as_secs() + 1,
            });
        }
        self.cluster.wait_for_quota().await;
        Ok(())
    }

    pub(crate) fn known_topic(&self, name: &Str) -> Option<Rc<Topic>> {
        let topics = self.topics.borrow();
        Some(topics.get(name).filter(|it| it.is_fresh())?.topic.clone())
    }

    /// Creates a missing topic as a producer would. `node` reads its size limit, which the caller may have no right to.
    pub(crate) async fn describe(&self, name: &Str, node: &Cluster) -> Result<Rc<Topic>, Refusal> {
        let mut changes = self.options.metadata_changes.clone();
        changes.mark_unchanged();
        let missing = || Refusal::NoTopic {
            topic: name.clone(),
        };
        let partitions = self.cluster.auto_create_topic(name).await;
        let partitions = partitions.map_err(|error| match error.code() {
            // The caller may write, so the missing right is CREATE.
            Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::TopicAuthorizationFailed) => {
                missing()
            }
            _ => error.into(),
        })?;
        let id = node.find_topic(name).await?.ok_or_else(missing)?.id;
        let config = node.topic_config(name).await?;
        let limit = config.iter().find(|(name, ..)| name == "max.message.bytes");
        let limit = limit.and_then(|(_, value, _)| value.parse().ok());
        let topic = Rc::new(Topic {
            name: name.clone(),
            id,
            partitions: partitions.max(1),
            message_bytes_max: limit.unwrap_or(BATCH_BYTES_MAX),
        });
        let mut topics = self.topics.borrow_mut();
        topics.retain(|_, it| it.is_fresh());
        topics.insert(
            name.clone(),
            Described {
                topic: topic.clone(),
                at: Instant::now(),
                changes,
            },
        );
        Ok(topic)
    }
}
