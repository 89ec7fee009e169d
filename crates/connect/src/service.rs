//! One worker with its REST API. It neither connects nor creates a topic before there is something to do.

use std::sync::{Arc, Mutex};

use mainstem_access::{Rights, Surface};
use mainstem_client::{Cluster, ClusterOptions, OffsetSpec};
use mainstem_jobs::TopicWatch;
use mainstem_jobs::workers::Worker as Member;
use mainstem_plugin::{Connector, Files};
use mainstem_stdx::Secret;
use mainstem_web::{Endpoint, Gate, Limits};
use tokio::net::TcpListener;
use tokio::sync::{Notify, OnceCell};

use crate::error::RequestError;
use crate::loggers::Loggers;
use crate::ownership::CHECKS_OWNERS;
use crate::plan::Environment;
use crate::plan::secrets::Variables;
use crate::redrives::Redrives;
use crate::task::lock;
use crate::topics::{Names, Topics};
use crate::worker::{TaskMetrics, Worker};

/// How a worker runs.
pub struct ConnectOptions {
    pub cluster: ClusterOptions,
    /// The topics are `PREFIX-configs`, `PREFIX-offsets` and `PREFIX-status`. Workers with the same prefix share their connectors.
    pub topic_prefix: String,
    /// Unique among the workers.
    pub id: String,
    /// True if the id survives a restart. Then the worker gets its tasks back at once.
    pub keeps_seat: bool,
    /// The `worker_id` in statuses: the address of the REST API.
    pub address: String,
    pub connectors: &'static [&'static Connector],
    pub files: Files,
    pub variables: Variables,
    pub gate: Gate,
    /// False for a worker beside the cluster. Its gate doesn't know the cluster's users, so it leaves connectors with an owner to the node.
    pub is_on_node: bool,
    /// The schema registry for converters that name none. They call it with the rights of the connector's owner.
    pub registry: Option<Endpoint>,
    /// On a node, the worker sleeps until the topic of configurations exists.
    pub topics: TopicWatch,
    /// Applies levels for the log, such as `info,mainstem_connect=debug`.
    pub set_log_filter: fn(&str),
}

/// What the REST API and the worker share.
pub(crate) struct Service {
    pub(crate) options: ConnectOptions,
    pub(crate) environment: Environment,
    pub(crate) names: Names,
    pub(crate) loggers: Mutex<Loggers>,
    pub(crate) metrics: Mutex<Vec<TaskMetrics>>,
    pub(crate) redrives: Redrives,
    /// Wakes the worker when a request has created the topics.
    pub(crate) created: Notify,
    cluster: OnceCell<Cluster>,
    topics: tokio::sync::Mutex<Option<Arc<Topics>>>,
}

/// A worker of Connect. Clones share it.
#[derive(Clone)]
pub struct Connect(Arc<Service>);

impl Connect {
    pub fn new(options: ConnectOptions) -> Self {
        Self(Arc::new(Service {
            environment: Environment {
                connectors: options.connectors,
                files: options.files.clone(),
                variables: options.variables.clone(),
                registry_url: options
                    .registry
                    .as_ref()
                    .map(|registry| Secret::new(registry.url())),
            },
            names: Names::new(&options.topic_prefix),
            loggers: Mutex::new(Loggers::new(options.set_log_filter)),
            metrics: Mutex::default(),
            redrives: Redrives::default(),
            created: Notify::new(),
            cluster: OnceCell::new(),
            topics: tokio::sync::Mutex::default(),
            options,
        }))
    }

    /// Serves the REST API and runs tasks until `stop` completes. Then it ends the tasks, so that other workers take over at once.
    pub async fn serve(
        &self,
        listener: TcpListener,
        stop: impl Future<Output = ()>,
    ) -> std::io::Result<()> {
        let mut worker = Worker::new(self.0.clone());
        let router = crate::rest::router(self.0.clone());
        let gate = self.0.options.gate.clone();
        let served = tokio::select! {
            served = mainstem_web::serve(listener, router, Limits::default(), gate, Surface::Connect) => served,
            never = worker.run() => match never {},
            () = stop => Ok(()),
        };
        worker.leave().await;
        served
    }

    /// The figures of this worker's tasks, for the connectors that a caller may see.
    pub fn metrics(&self, rights: &Rights) -> Vec<TaskMetrics> {
        let mut tasks = lock(&self.0.metrics).clone();
        tasks.retain(|task| task.is_visible(rights));
        tasks
    }
}

impl Service {
    pub(crate) fn member(&self) -> Member {
        Member {
            id: self.options.id.clone(),
            name: self.options.address.clone(),
            abilities: if self.options.is_on_node {
                CHECKS_OWNERS
            } else {
                ""
            }
            .to_owned(),
        }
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
        self.topics()
            .await?
            .ok_or_else(|| RequestError::Interrupted(self.names.configs.to_string()))
    }
}
