//! The context of a request, and the two stages of its response.

use std::future::Future;
use std::panic::resume_unwind;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;

use mainstem_access::Caller;
use mainstem_metadata::control::Decision;
use mainstem_metadata::{Broker, MetadataImage};
use mainstem_protocol::{ErrorCode, Request, Str};
use tokio::task::JoinSet;

use crate::deployment::Sender;
use crate::groups::queues::ConnectionId;
use crate::guard::audit::Auditor;
use crate::guard::authorization::Access;
use crate::guard::contract::author::record_author;
use crate::guard::listeners::OpenListener;
use crate::guard::logins::UsedCredential;
use crate::guard::quota::Usage;
use crate::guard::response_budget::ResponseBudget;
use crate::node::Node;
use crate::observe::metrics::{Account, CoreCounters};
use crate::observe::telemetry::Origin;

#[derive(Clone, Debug)]
pub(crate) struct RequestContext {
    pub(crate) node: Arc<Node>,
    /// The core that serves the connection.
    pub(crate) core: usize,
    pub(crate) connection: ConnectionId,
    pub(crate) version: i16,
    pub(crate) caller: Caller,
    /// The SCRAM credential that the caller logged in with.
    pub(crate) credential: Option<Arc<UsedCredential>>,
    pub(crate) access: Access,
    pub(crate) client_id: Option<Str>,
    /// The client's address in Kafka's form, such as `/127.0.0.1`.
    pub(crate) client_host: Str,
    pub(crate) origin: Arc<Origin>,
    pub(crate) tails: Arc<Tails>,
    /// The listener that the client connected to.
    pub(crate) listener: Arc<OpenListener>,
    /// The host that the client is told for this node.
    pub(crate) told_host: Str,
    /// Limits the memory and time for building the response.
    pub(crate) budget: Arc<ResponseBudget>,
    /// `None` if no quota applies to the client.
    pub(crate) usage: Option<Arc<Usage>>,
}

impl RequestContext {
    /// The host and port that the client is told for a broker. `None` if the broker lacks the client's listener.
    pub(crate) fn address_of(&self, broker: &Broker) -> Option<(Str, i32)> {
        let own = &self.listener.endpoint;
        if broker.id == self.node.node_id {
            return Some((self.told_host.clone(), own.port.into()));
        }
        let endpoint = broker
            .endpoints
            .iter()
            .find(|endpoint| endpoint.name == own.name)?;
        Some((endpoint.host.clone(), endpoint.port.into()))
    }

    /// The client id. Empty if the client sent none.
    pub(crate) fn client_id(&self) -> &str {
        self.client_id.as_deref().unwrap_or_default()
    }

    pub(crate) fn account(&self) -> Account {
        match self.listener.is_cluster() {
            true => Account::Nodes,
            false => Account::new(self.core, self.client_id()),
        }
    }

    /// `None` if there is no audit log.
    pub(crate) fn auditor(&self) -> Option<Auditor> {
        self.node.audit.of(&self.caller)
    }

    /// True if changes of the metadata must go to the active controller: this node is a member, and no node has forwarded the request.
    pub(crate) fn must_forward(&self) -> bool {
        self.node.deployment.is_member() && !self.listener.is_cluster()
    }

    /// Sends a request to the active controller in the caller's name.
    pub(crate) async fn forward<Q: Request>(
        &self,
        request: &Q,
        version: i16,
    ) -> Result<Q::Response, ErrorCode> {
        let sender = Sender {
            caller: &self.caller,
            grants: self.access.hand_over(),
            client_id: self.client_id.clone(),
            version,
        };
        self.node.deployment.forward(sender, request).await
    }

    /// Changes the metadata for the caller, and records that in the audit log.
    pub(crate) async fn change<R: Send + 'static>(
        &self,
        decide: impl FnOnce(&MetadataImage) -> Decision<R> + Send + 'static,
    ) -> Result<R, ErrorCode> {
        if self.must_forward() {
            // The request was forwarded in vain. It may have been carried out, so it isn't tried here again.
            return Err(ErrorCode::RequestTimedOut);
        }
        let author = self.node.authorizer.as_ref().map(|_| self.caller.clone());
        let decide = move |image: &MetadataImage| {
            let mut decision = decide(image);
            if let Some(author) = &author {
                record_author(&mut decision.records, author);
            }
            decision
        };
        let witness = self.auditor().map(Auditor::witness);
        self.node.deployment.change(witness, decide).await
    }

    /// The client's quota for creating and deleting partitions. Clients that know the error for an excess set `may_reject`.
    pub(crate) fn mutation_quota(&self, may_reject: bool) -> impl Fn(usize) -> bool + Send + use<> {
        let usage = self.usage.clone();
        move |partitions| {
            usage
                .as_ref()
                .is_none_or(|usage| usage.admit_mutation(partitions, may_reject))
        }
    }

    /// The counters for this request.
    pub(crate) fn counters(&self) -> &CoreCounters {
        self.node.metrics.counters(self.account())
    }
}

/// A future that owns what it needs.
pub(crate) type Boxed<R> = Pin<Box<dyn Future<Output = R> + Send>>;

/// A response in two stages. The work that must happen in request order is done, and only waiting is left.
pub(crate) enum Staged<R> {
    Ready(R),
    /// The response comes later. Meanwhile the connection's next request is handled.
    Pending(Boxed<R>),
    /// The client wants no response (acks = 0).
    Silent,
    /// Something went wrong with acks = 0. The connection must be closed, as in Apache Kafka.
    Close,
}

impl<R: 'static> Staged<R> {
    /// The response comes from a future.
    pub(crate) fn pending(future: impl Future<Output = R> + Send + 'static) -> Self {
        Self::Pending(Box::pin(future))
    }

    /// Like [`Self::pending`], but runs the future up to its first wait before the connection's next request is handled. So the requests of a client
    /// reach a coordinator in the order in which they were sent.
    ///
    /// After that, the future runs in a task of its own. A connection polls only its first response, so the future could otherwise stop for minutes
    /// while it holds what other clients need, such as the lock for new producer ids.
    pub(crate) async fn started(future: impl Future<Output = R> + Send + 'static) -> Self
    where
        R: Send,
    {
        let mut future: Boxed<R> = Box::pin(future);
        match std::future::poll_fn(|cx| Poll::Ready(future.as_mut().poll(cx))).await {
            Poll::Ready(response) => Self::Ready(response),
            Poll::Pending => {
                let mut task = JoinSet::new(); // aborts the task if the client disconnects
                task.spawn(future);
                Self::pending(async move {
                    match task.join_next().await {
                        Some(Ok(response)) => response,
                        Some(Err(error)) if error.is_panic() => resume_unwind(error.into_panic()),
                        // The node stops.
                        Some(Err(_)) | None => std::future::pending().await,
                    }
                })
            }
        }
    }
}

/// The partitions that a connection has read to their end, by topic id and index, each with the offset that was next.
pub(crate) type Tails =
    std::sync::Mutex<std::collections::HashMap<(mainstem_protocol::Uuid, i32), i64>>;

#[cfg(test)]
mod tests {
    //! The order and the progress of responses.

    use std::sync::atomic::{AtomicBool, Ordering};
    use std::time::Duration;

    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_started_response_begins_at_once_and_goes_on_although_nobody_polls_it() {
        let has_begun = Arc::new(AtomicBool::new(false));
        let (sender, goes_on) = oneshot::channel();
        let begins = has_begun.clone();
        let response = Staged::started(async move {
            begins.store(true, Ordering::Relaxed);
            tokio::task::yield_now().await;
            sender.send(()).is_ok()
        });
        let response = response.await;
        assert!(has_begun.load(Ordering::Relaxed));
        let went_on = tokio::time::timeout(Duration::from_secs(20), goes_on).await;
        assert_eq!(went_on, Ok(Ok(())));
        let Staged::Pending(response) = response else {
            panic!("it had to wait");
        };
        assert!(response.await);
    }
}
