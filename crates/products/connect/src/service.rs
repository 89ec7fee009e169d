//! What the REST API and the worker share. It neither connects nor creates a topic before there is something to do.

use std::sync::{Arc, Mutex, OnceLock};
use std::time::Instant;

use mainstem_access::Permissions;
use mainstem_client::{Cluster, OffsetSpec};
use mainstem_jobs::JobHost;
use mainstem_jobs::team::TeamMember;
use mainstem_security::{Home, Site};
use mainstem_stdx::Secret;
use tokio::sync::{Notify, OnceCell};

use crate::abilities::Abilities;
use crate::error::RequestError;
use crate::limits::{CREATION_TIME, RETRY_FIRST};
use crate::loggers::Loggers;
use crate::metrics::TaskMetrics;
use crate::options::ConnectOptions;
use crate::plan::{Environment, check};
use crate::reconciles::Runs;
use crate::redrives::Redrives;
use crate::topics::configs::Definition;
use crate::topics::{Names, Topics};

pub(crate) struct Service {
    pub(crate) options: ConnectOptions,
    pub(crate) environment: Environment,
    pub(crate) site: Site,
    pub(crate) names: Names,
    pub(crate) host: JobHost,
    pub(crate) loggers: Mutex<Loggers>,
    pub(crate) metrics: Mutex<Vec<TaskMetrics>>,
    pub(crate) redrives: Redrives,
    pub(crate) reconciles: Runs,
    /// Wakes the worker when a request has created the topics.
    pub(crate) created: Notify,
    /// Set once the worker runs.
    pub(crate) runtime: OnceLock<tokio::runtime::Handle>,
    cluster: OnceCell<Cluster>,
    topics: tokio::sync::Mutex<Option<Arc<Topics>>>,
}

impl Service {
    /// A connector's stored home. One that a standalone node has left to its cluster has that node's, unless it certainly needs no file.
    pub(crate) fn home_of(&self, definition: &Definition) -> Option<Home> {
        let may_need_files = |_: &Home| {
            let plan = check(&self.environment, &definition.properties).plan;
            plan.ok().is_none_or(|plan| plan.local_path().is_some())
        };
        let stored = definition.local.as_ref().map(|local| local.home.clone());
        stored.or_else(|| self.site.inherited_home().filter(may_need_files))
    }

    /// A connector's home, if this worker doesn't have it.
    pub(crate) fn away(&self, definition: &Definition) -> Option<Home> {
        self.home_of(definition).filter(|home| !self.site.has(home))
    }

    pub(crate) fn new(options: ConnectOptions, site: Site) -> Self {
        Self {
            environment: Environment {
                connectors: options.connectors,
                files: options.files.clone(),
                variables: options.variables.clone(),
                registry_url: options
                    .registry
                    .as_ref()
                    .map(|registry| Secret::new(registry.url())),
            },
            site,
            names: Names::new(&options.topic_prefix),
            host: JobHost::new(options.cluster.clone(), options.topics.clone()),
            loggers: Mutex::new(Loggers::new(options.set_log_filter)),
            metrics: Mutex::default(),
            redrives: Redrives::default(),
            reconciles: Runs::default(),
            created: Notify::new(),
            runtime: OnceLock::new(),
            cluster: OnceCell::new(),
            topics: tokio::sync::Mutex::default(),
            options,
        }
    }

    /// Its converters reach the registry with these rights.
    pub(crate) fn environment_for(&self, rights: &Permissions) -> Environment {
        let registry = self.options.registry.as_ref();
        Environment {
            registry_url: registry.map(|registry| registry.url_for(rights)),
            ..self.environment.clone()
        }
    }

    pub(crate) fn member(&self) -> TeamMember {
        let abilities = Abilities {
            checks_owners: self.options.is_on_node,
            site: self.site.clone(),
        };
        TeamMember::new(
            self.options.id.clone(),
            self.options.address.clone(),
            abilities.encode(),
        )
    }

    pub(crate) async fn cluster(&self) -> Result<&Cluster, RequestError> {
        Ok(self
            .cluster
            .get_or_try_init(|| Cluster::connect(self.options.cluster.clone()))
            .await?)
    }

    /// `None` before the first connector.
    pub(crate) async fn topics(&self) -> Result<Option<Arc<Topics>>, RequestError> {
        if !self.options.topics.may_exist(&self.names.configs) {
            *self.topics.lock().await = None;
            return Ok(None);
        }
        // Not under the lock: during an outage, requests would time out one after the other.
        let known = self.topics.lock().await.clone();
        if let Some(topics) = &known
            && topics.is_following().await?
        {
            return Ok(known);
        }
        let mut topics = self.topics.lock().await;
        // Unless another request was faster.
        if topics.as_ref().map(Arc::as_ptr) == known.as_ref().map(Arc::as_ptr) {
            *topics = Topics::open(self.cluster().await?, &self.names)
                .await?
                .map(Arc::new);
        }
        Ok(topics.clone())
    }

    /// The topics, with every change that any worker has confirmed.
    pub(crate) async fn current_topics(&self) -> Result<Option<Arc<Topics>>, RequestError> {
        let topics = self.topics().await?;
        if let Some(topics) = &topics {
            topics.configs.reach(OffsetSpec::LastStable).await?;
        }
        Ok(topics)
    }

    pub(crate) async fn create_topics(&self) -> Result<Arc<Topics>, RequestError> {
        if let Some(topics) = self.topics().await? {
            return Ok(topics);
        }
        Topics::create(self.cluster().await?, &self.names).await?;
        self.created.notify_one();
        // The nodes of a cluster learn of a new topic one after the other.
        let began = Instant::now();
        loop {
            if let Some(topics) = self.topics().await? {
                return Ok(topics);
            }
            if began.elapsed() > CREATION_TIME {
                return Err(RequestError::Interrupted(self.names.configs.to_string()));
            }
            tokio::time::sleep(RETRY_FIRST).await;
        }
    }
}
