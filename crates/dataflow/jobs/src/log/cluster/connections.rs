//! How a job's log connects to its cluster: at each claim, and when the job gets further grants.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_client::cut::CutFinder;
use mainstem_client::{
    Cluster, ClusterOptions, Consumer, ConsumerOptions, Isolation, ProducerOptions,
    SharedConnections, TransactionalWriter, WriterOptions,
};
use mainstem_protocol::Str;
use tokio::sync::watch;

use super::claimed::Claimed;
use super::{CLAIMED, ClusterLog};
use crate::limits::{IDLE_FETCH, LOOK, TRANSACTION_TIME};
use crate::log::points::Points;
use crate::log::topic_watch::TopicWatch;
use crate::log::{LogError, ReopenableLog};

impl ClusterLog {
    /// A log with connections of its own.
    pub fn new(options: ClusterOptions) -> Self {
        let own = SharedConnections::new(ClusterOptions {
            on_behalf_of: None,
            ..options.clone()
        });
        let connections = match options.on_behalf_of {
            Some(_) => SharedConnections::new(options),
            None => own.clone(),
        };
        Self::sharing(
            connections,
            (own.clone(), Points::new(own)),
            &TopicWatch::default(),
        )
    }

    pub(crate) fn sharing(
        connections: SharedConnections,
        (own, points): (SharedConnections, Points),
        topics: &TopicWatch,
    ) -> Self {
        Self {
            connections,
            renewed: None,
            own,
            points,
            changes: topics.changes(),
            next_rest: LOOK,
            claimed: None,
            ids: BTreeMap::new(),
            nothing: BTreeMap::new(),
            commit_text: "",
        }
    }

    /// The connections with the rights of the job.
    pub fn connections(&self) -> &SharedConnections {
        &self.connections
    }

    pub(crate) fn follow(&mut self, renewed: watch::Receiver<SharedConnections>) {
        self.renewed = Some(renewed);
    }

    pub(super) fn has_renewal(&self) -> bool {
        let renewed = self.renewed.as_ref();
        renewed.is_some_and(|it| it.has_changed().unwrap_or(false))
    }

    /// Waits for the quota, or for new connections. A view that starts brings those, and its restart must end the wait of its whole group.
    pub(super) async fn await_quota_or_renewal(&mut self) {
        let cluster = &self.claimed.as_ref().expect(CLAIMED).cluster;
        let Some(renewed) = &mut self.renewed else {
            return cluster.wait_for_quota().await;
        };
        tokio::select! {
            biased;
            () = cluster.wait_for_quota() => {}
            Ok(()) = renewed.changed() => renewed.mark_changed(),
        }
    }

    /// Moves to the newest connections. The writer keeps its claim. If the owner is still throttled, the next response says so.
    pub(super) async fn renew(&mut self) -> Result<(), LogError> {
        let has_renewal = self.has_renewal();
        let Some(renewed) = self.renewed.as_mut().filter(|_| has_renewal) else {
            return Ok(());
        };
        self.connections = renewed.borrow_and_update().clone();
        if let Some(claimed) = &mut self.claimed {
            claimed.cluster = self.connections.connect().await?;
            claimed.has_old_consumer = true;
            if let Some(writer) = &mut claimed.writer {
                writer.move_to(&claimed.cluster).await?;
            }
        }
        Ok(())
    }

    /// Without a transactional id, it can only read.
    pub(super) async fn open(&mut self, id: Option<&Str>) -> Result<(), LogError> {
        self.claimed = None;
        self.renew().await?;
        self.ids.clear();
        let cluster = self.connections.connect().await?;
        let options = WriterOptions {
            timeout: TRANSACTION_TIME,
            producer: ProducerOptions {
                // The commit sends what is left.
                linger: TRANSACTION_TIME,
                ..ProducerOptions::default()
            },
        };
        let writer = match id {
            Some(id) => Some(TransactionalWriter::claim(&cluster, id, options).await?),
            None => None,
        };
        self.claimed = Some(Claimed {
            consumer: new_consumer(&cluster),
            has_old_consumer: false,
            cluster,
            writer,
            written: BTreeMap::new(),
            published: None,
            joined: BTreeMap::new(),
            cuts: CutFinder::default(),
            coordinators: None,
        });
        Ok(())
    }

    /// Fails if a topic that is read was replaced.
    pub(crate) async fn check_inputs(&mut self) -> Result<(), LogError> {
        let claimed = self.claimed.as_mut().expect(CLAIMED);
        claimed.check_ids(&self.ids, BTreeSet::new()).await
    }

    pub(crate) fn shared_points(&self) -> &Points {
        &self.points
    }

    pub(super) fn claimed(&mut self) -> &mut Claimed {
        self.claimed.as_mut().expect(CLAIMED)
    }
}

impl ReopenableLog for ClusterLog {
    fn reopen(&self) -> Self {
        let own = (self.own.clone(), self.points.clone());
        Self {
            changes: self.changes.clone(),
            ..Self::sharing(self.connections.clone(), own, &TopicWatch::default())
        }
    }
}

pub(super) fn new_consumer(cluster: &Cluster) -> Consumer {
    let options = ConsumerOptions {
        isolation: Isolation::ReadCommitted,
        idle_wait: Some(IDLE_FETCH),
        checks_epochs: true,
        ..ConsumerOptions::default()
    };
    Consumer::new(cluster, options)
}
