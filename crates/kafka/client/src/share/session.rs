//! A share session with one leader. It has a connection of its own, and the leader releases its records when that closes.
//!
//! Invariant: a session isn't used after an error, since its epoch is then unknown.

use std::sync::Arc;
use std::time::Duration;

use mainstem_protocol::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic,
};
use mainstem_protocol::messages::share_fetch_request::{
    FetchPartition, FetchTopic, ForgottenTopic,
};
use mainstem_protocol::messages::{
    ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareFetchRequest, ShareFetchResponse,
};
use mainstem_protocol::{ErrorCode, RecordBatches, Request, Str, Uuid};

use super::holding::Holding;
use super::{Acknowledgement, AcquiredRecord, Route, Unconfirmed};
use crate::admin::check;
use crate::connection::pool::Connections;
use crate::connection::{Connection, Terms};
use crate::consumer::Place;
use crate::error::RequestSubject;
use crate::group::assignment::{Partitions, by_topic};
use crate::limits::SHARE_FETCH_BYTES;
use crate::{ClientError, Cluster};

/// The acquire mode in which `MaxRecords` is exact (KIP-1206).
const RECORD_LIMIT: i8 = 1;

#[derive(Debug)]
pub(super) struct Session {
    cluster: Cluster,
    connections: Arc<Connections>,
    connection: Connection,
    group: Str,
    member: Str,
    next_epoch: i32,
    partitions: Partitions,
    /// With their topic ids, in the order in which the caller got the records.
    holdings: Vec<(Uuid, Holding)>,
}

impl Session {
    pub(super) async fn open(
        cluster: &Cluster,
        leader: i32,
        (group, member): (&Str, &Str),
    ) -> Result<Self, ClientError> {
        let (connections, address) = (cluster.own_connections(), cluster.address(leader)?);
        let broker = (&*connections, address.as_str());
        let connecting = cluster.unless_fenced(broker, Duration::ZERO, connections.to(&address));
        let connection = connecting.await?;
        Ok(Self {
            cluster: cluster.clone(),
            connections,
            connection,
            group: group.clone(),
            member: member.clone(),
            next_epoch: 0,
            partitions: Partitions::new(),
            holdings: Vec::new(),
        })
    }

    pub(super) fn is_usable(&self) -> bool {
        self.connection.is_usable()
    }

    pub(super) async fn fetch(
        &mut self,
        route: &Route,
        wait: Duration,
        records_max: u32,
    ) -> Result<Vec<AcquiredRecord>, ClientError> {
        let before = std::mem::replace(&mut self.partitions, route.keys().copied().collect());
        let added = self
            .partitions
            .difference(&before)
            .map(|&(id, partition_index)| {
                (
                    id,
                    FetchPartition {
                        partition_index,
                        acknowledgement_batches: Vec::new(),
                    },
                )
            });
        let added = by_topic(added).into_iter();
        let removed = by_topic(&before - &self.partitions).into_iter();
        let max_records = i32::try_from(records_max).unwrap_or(i32::MAX);
        let request = ShareFetchRequest {
            group_id: Some(self.group.clone()),
            member_id: Some(self.member.clone()),
            share_session_epoch: self.next_epoch,
            max_wait_ms: i32::try_from(wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: 1,
            max_bytes: SHARE_FETCH_BYTES,
            max_records,
            batch_size: max_records,
            share_acquire_mode: RECORD_LIMIT,
            is_renew_ack: false,
            topics: added
                .map(|(topic_id, partitions)| FetchTopic {
                    topic_id,
                    partitions,
                })
                .collect(),
            forgotten_topics_data: removed
                .map(|(topic_id, partitions)| ForgottenTopic {
                    topic_id,
                    partitions,
                })
                .collect(),
        };
        let response = self.ask(request, wait).await?;
        let message = response.error_message.as_ref();
        check(
            format!("group {}", self.group),
            response.error_code,
            message,
        )?;
        self.take(route, response)
    }

    /// The error of a partition is returned only if nothing was acquired. If it lasts, a later fetch gets it again.
    fn take(
        &mut self,
        route: &Route,
        response: ShareFetchResponse,
    ) -> Result<Vec<AcquiredRecord>, ClientError> {
        let (mut found, mut failure) = (Vec::new(), Ok(()));
        for topic in response.responses {
            for data in topic.partitions {
                let partition = data.partition_index;
                let Some(name) = route.get(&(topic.topic_id, partition)) else {
                    continue;
                };
                if data.error_code != 0 {
                    self.cluster.forget(name);
                    let message = data.error_message.as_ref();
                    failure = check(
                        RequestSubject::partition(&name, partition),
                        data.error_code,
                        message,
                    );
                } else if !data.acquired_records.is_empty() {
                    let batches = data.records.and_then(RecordBatches::into_memory);
                    let (place, ranges) = ((name.clone(), partition), data.acquired_records);
                    let holding =
                        Holding::decode(place, batches.unwrap_or_default(), ranges, &mut found);
                    let holding = holding.map_err(|cause| ClientError::Batch {
                        topic: name.to_string(),
                        partition,
                        cause,
                    })?;
                    self.holdings.push((topic.topic_id, holding));
                }
            }
        }
        if self.holdings.is_empty() {
            failure?;
        }
        Ok(found)
    }

    pub(super) async fn acknowledge(&mut self, each: &[Acknowledgement]) -> Unconfirmed {
        let (holdings, mut each) = (std::mem::take(&mut self.holdings), each.iter().copied());
        if holdings.is_empty() {
            return Unconfirmed::new();
        }
        let topics = by_topic(holdings.iter().map(|(id, holding)| {
            let partition = AcknowledgePartition {
                partition_index: holding.place.1,
                acknowledgement_batches: holding.acknowledge(&mut each),
            };
            (*id, partition)
        }));
        let request = ShareAcknowledgeRequest {
            group_id: Some(self.group.clone()),
            member_id: Some(self.member.clone()),
            share_session_epoch: self.next_epoch,
            is_renew_ack: false,
            topics: topics
                .into_iter()
                .map(|(topic_id, partitions)| AcknowledgeTopic {
                    topic_id,
                    partitions,
                })
                .collect(),
        };
        let response = self.ask(request, Duration::ZERO).await;
        let unconfirmed = holdings.into_iter().filter_map(|(id, holding)| {
            let error = match &response {
                Ok(response) => confirm(response, id, &holding.place).err()?,
                Err(error) => error.clone(),
            };
            Some((holding.place, error))
        });
        unconfirmed.collect()
    }

    async fn ask<R: Request>(
        &mut self,
        request: R,
        wait: Duration,
    ) -> Result<R::Response, ClientError> {
        self.next_epoch = self.next_epoch.checked_add(1).unwrap_or(1);
        let terms = Terms {
            longer: wait,
            ..Terms::default()
        };
        let broker = (&*self.connections, &*self.connection.address);
        let asked = self.connection.ask_on(terms, |_| request);
        self.cluster.unless_fenced(broker, wait, asked).await
    }
}

fn confirm(
    response: &ShareAcknowledgeResponse,
    id: Uuid,
    (topic, index): &Place,
) -> Result<(), ClientError> {
    let what = RequestSubject::partition(&topic, index);
    check(&what, response.error_code, response.error_message.as_ref())?;
    let topics = response.responses.iter().filter(|it| it.topic_id == id);
    let mut partitions = topics.flat_map(|topic| &topic.partitions);
    match partitions.find(|it| it.partition_index == *index) {
        Some(found) => check(&what, found.error_code, found.error_message.as_ref()),
        None => {
            let message = "the broker's response doesn't name the partition";
            Err(ClientError::refused(
                what,
                ErrorCode::NetworkException,
                Some(message),
            ))
        }
    }
}
