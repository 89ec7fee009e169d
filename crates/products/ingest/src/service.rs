//! Takes a call from its body to its response. It runs on one thread, and connects to nothing before the first call.
//!
//! Invariant: a call completes even if its client disconnects.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use axum::response::Response;
use futures::future::LocalBoxFuture;
use mainstem_access::{Caller, Operation, Permissions, Resource};
use mainstem_client::when::now_ms;
use mainstem_client::{Cluster, TopicDetail};
use mainstem_metadata::control::check_topic_name;
use tokio::sync::{OnceCell, Semaphore, SemaphorePermit};
use tokio::task::{LocalSet, spawn_local};

use crate::IngestRequests;
use crate::call::{Call, unpack};
use crate::clients::{Clients, IngestOptions};
use crate::limits::{CALLERS_MAX, MAX_WAIT, MEMORY_BYTES, REQUEST_BYTES_MIN};
use crate::refusal::Refusal;
use crate::store::{IdempotentWriter, Load, Receipt, Report};

/// Quotas can name it.
const CLIENT_ID: &str = "mainstem-http";

type LazyClients = Rc<OnceCell<Rc<Clients>>>;

struct Service {
    options: Rc<IngestOptions>,
    node: OnceCell<Cluster>,
    /// The caller who was active last is at the back. Without logins, the only one is `None`.
    callers: RefCell<VecDeque<(Option<Caller>, LazyClients)>>,
    memory: Semaphore,
    idempotent_writer: IdempotentWriter,
}

impl IngestRequests {
    /// Responds on this thread, until the HTTP server ends.
    pub fn serve(mut self, mut options: IngestOptions) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            options.cluster.client_id = CLIENT_ID.to_owned();
            options.cluster.timeout = MAX_WAIT;
            let service = Rc::new(Service {
                idempotent_writer: IdempotentWriter::new(options.node_id),
                options: Rc::new(options),
                node: OnceCell::new(),
                callers: RefCell::default(),
                memory: Semaphore::new(MEMORY_BYTES),
            });
            let accept = async {
                while let Some((call, reply)) = self.0.recv().await {
                    let service = service.clone();
                    spawn_local(async move { drop(reply.send(service.respond(call).await)) });
                }
            };
            LocalSet::new().run_until(accept).await;
        })
    }
}

impl Service {
    /// Rare steps are boxed, because every call pays for the size of this future.
    async fn respond(&self, mut call: Call) -> Result<Response, Refusal> {
        self.check_topic(&call)?;
        let body = unpack(std::mem::take(&mut call.body))?;
        let room = self.reserve(body.len())?;
        let clients = self.clients(&call.rights).await?;
        clients.obey_quota().await?;
        let name = &call.route.topic;
        let (mut records, schemas) = call.format.read(body, &call.keys, name, &clients).await?;
        drop(room);
        let _room = self.reserve(records.memory())?;
        if let Some(partition) = call.route.partition {
            records.default_to(partition);
        }
        // A request without a sound record creates no topic.
        if let Some(refusal) = records.rejections.first()
            && records.rejections.count == records.count()
        {
            return Err(refusal.clone());
        }
        let topic = match clients.known_topic(name) {
            Some(topic) => topic,
            None => Box::pin(clients.describe(name, self.node().await?)).await?,
        };
        let runs = records.cut(&topic, now_ms());
        let rejections = std::mem::take(&mut records.rejections);
        // A receipt stands for the whole request, so that a corrected one can use the same key.
        if let Some(refusal) = rejections.first()
            && (runs.is_empty() || call.idempotency_key.is_some())
        {
            return Err(refusal.clone());
        }
        let load = Rc::new(Load { topic, records });
        let report = match &call.idempotency_key {
            None => clients.batcher.store(&load, runs, rejections).await,
            Some(key) => {
                let receipt = Receipt::new(&call.rights, key, &load);
                let node = self.node().await?;
                let stored =
                    self.idempotent_writer
                        .store(node, &clients.cluster, receipt, &load, runs);
                Report {
                    rejections,
                    ..Box::pin(stored).await?
                }
            }
        };
        Ok(call.format.respond(name, &report, schemas))
    }

    /// The node acts on the records of internal topics, and every caller has a grant for the receipts.
    fn check_topic(&self, call: &Call) -> Result<(), Refusal> {
        let topic = &call.route.topic;
        check_topic_name(topic)?;
        let suffix = topic.strip_prefix(self.options.connect_prefix.as_str());
        if TopicDetail::is_internal_name(topic)
            || matches!(suffix, Some("-configs" | "-offsets" | "-status"))
        {
            return Err(Refusal::Internal {
                topic: topic.clone(),
            });
        }
        Ok(call
            .rights
            .require(Operation::Write, Resource::topic(topic))?)
    }

    fn reserve(&self, bytes: usize) -> Result<SemaphorePermit<'_>, Refusal> {
        let bytes = u32::try_from(bytes.max(REQUEST_BYTES_MIN)).unwrap_or(u32::MAX);
        self.memory
            .try_acquire_many(bytes)
            .map_err(|_| Refusal::Busy)
    }

    async fn node(&self) -> Result<&Cluster, Refusal> {
        let connect = || Box::pin(Cluster::connect(self.options.cluster.clone()));
        Ok(self.node.get_or_try_init(connect).await?)
    }

    async fn clients(&self, rights: &Permissions) -> Result<Rc<Clients>, Refusal> {
        let connect = || Box::pin(Clients::connect(self.options.clone(), rights));
        self.body_permit(rights.caller())
            .get_or_try_init(connect)
            .await
            .cloned()
    }

    fn body_permit(&self, caller: Option<&Caller>) -> LazyClients {
        let mut all = self.callers.borrow_mut();
        let at = all.iter().rposition(|(known, _)| known.as_ref() == caller);
        let entry = at.and_then(|at| all.remove(at));
        let (caller, clients) = entry.unwrap_or_else(|| (caller.cloned(), Rc::default()));
        if all.len() == CALLERS_MAX {
            all.pop_front();
        }
        all.push_back((caller, clients.clone()));
        clients
    }
}
