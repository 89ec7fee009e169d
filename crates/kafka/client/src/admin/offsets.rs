//! Offsets of partitions: first, last, by time.
//!
//! Invariant: an offset of a partition comes from its leader, which is looked for again after an error.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use mainstem_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use mainstem_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use mainstem_protocol::messages::{DeleteRecordsRequest, ListOffsetsRequest};
use mainstem_protocol::{ErrorCode, Str};

use crate::admin::check;
use crate::cluster::retry;
use crate::error::RequestSubject;
use crate::{ClientError, Cluster, TopicDetail};

/// Which offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetSpec {
    /// The log start offset.
    Earliest,
    /// The offset after the last record.
    Latest,
    /// The last stable offset, where a `read_committed` consumer has to stop.
    LastStable,
    /// The offset of the first record with this timestamp or a later one.
    Time(i64),
}

/// A topic and a partition.
type Place = (Str, i32);
/// A place with an offset and its time.
type Listed = (Place, i64, i64);

impl Cluster {
    /// An offset of a partition with its timestamp (-1 when not asked by time); `None` when nothing is as late as that.
    pub async fn offset(
        &self,
        topic: &str,
        partition: i32,
        spec: OffsetSpec,
    ) -> Result<Option<(i64, i64)>, ClientError> {
        let attempt = || async {
            let leader = self.leader(topic, partition).await?;
            let place = (Str::from(topic), partition);
            let mut found = self.list_offsets(leader, &[place], spec).await?;
            let found = found.pop().ok_or_else(|| {
                let what = RequestSubject::partition(&topic, partition);
                ClientError::refused(what, ErrorCode::UnknownServerError, None)
            })?;
            Ok((found.1 >= 0).then_some((found.1, found.2)))
        };
        retry(self.deadline(), attempt).await
    }

    /// Offsets of many partitions, with one request to each leader; those where nothing is as late as asked are left out.
    pub fn offsets<'a>(
        &'a self,
        places: &'a [Place],
        spec: OffsetSpec,
    ) -> BoxFuture<'a, Result<BTreeMap<Place, i64>, ClientError>> {
        Box::pin(async move {
            let attempt = || async {
                let mut by_leader: BTreeMap<i32, Vec<(Str, i32)>> = BTreeMap::new();
                for (topic, partition) in places {
                    let leader = self.leader(topic, *partition).await?;
                    let of_leader = by_leader.entry(leader).or_default();
                    of_leader.push((topic.clone(), *partition));
                }
                let mut offsets = BTreeMap::new();
                for (leader, mut wanted) in by_leader {
                    wanted.sort();
                    let found = self.list_offsets(leader, &wanted, spec).await?;
                    let found = found.into_iter().filter(|(_, offset, _)| *offset >= 0);
                    offsets.extend(found.map(|(place, offset, _)| (place, offset)));
                }
                Ok(offsets)
            };
            retry(self.deadline(), attempt).await
        })
    }

    /// Offsets of all partitions of these topics, without retries. Partitions that fail are left out. Fails only if no leader responds.
    pub async fn available_offsets(
        &self,
        topics: &[TopicDetail],
        spec: OffsetSpec,
    ) -> Result<BTreeMap<(Str, i32), i64>, ClientError> {
        let mut by_leader: BTreeMap<i32, Vec<(Str, i32)>> = BTreeMap::new();
        for topic in topics {
            let name = Str::from(&topic.name);
            for partition in &topic.partitions {
                by_leader
                    .entry(partition.leader)
                    .or_default()
                    .push((name.clone(), partition.index));
            }
        }
        let (mut offsets, mut failure) = (BTreeMap::new(), None);
        for (&leader, places) in by_leader.range(0..) {
            let response = self.ask_broker(leader, request(places, spec));
            let Ok(response) = response.await.map_err(|error| failure = Some(error)) else {
                continue;
            };
            for topic in response.topics {
                let name = topic.name.detached();
                let found = topic
                    .partitions
                    .iter()
                    .filter(|found| found.error_code == 0 && found.offset >= 0);
                offsets.extend(
                    found.map(|found| ((name.clone(), found.partition_index), found.offset)),
                );
            }
        }
        failure
            .filter(|_| offsets.is_empty())
            .map_or(Ok(offsets), Err)
    }

    /// Moves the log start offset of a partition, which deletes the records before it.
    pub async fn delete_records(
        &self,
        topic: &str,
        partition_index: i32,
        offset: i64,
    ) -> Result<(), ClientError> {
        let attempt = || async {
            let request = |_| DeleteRecordsRequest {
                topics: vec![DeleteRecordsTopic {
                    name: Str::from(topic),
                    partitions: vec![DeleteRecordsPartition {
                        partition_index,
                        offset,
                    }],
                }],
                timeout_ms: 30_000,
            };
            let response = self.ask_leader(topic, partition_index, request).await?;
            let result = response.topics.first().and_then(|it| it.partitions.first());
            let code = result.map_or(ErrorCode::UnknownServerError.code(), |it| it.error_code);
            check(
                RequestSubject::partition(&topic, partition_index),
                code,
                None,
            )
            .inspect_err(|_| self.forget(topic))
        };
        retry(self.deadline(), attempt).await
    }

    /// One ListOffsets request; `places` stand in the order of their topics. Offset -1 where there is none.
    fn list_offsets<'a>(
        &'a self,
        leader: i32,
        places: &'a [Place],
        spec: OffsetSpec,
    ) -> BoxFuture<'a, Result<Vec<Listed>, ClientError>> {
        Box::pin(async move {
            let forget = |_: &ClientError| places.iter().for_each(|(topic, _)| self.forget(topic));
            let mut request = request(places, spec);
            for topic in &mut request.topics {
                for wanted in &mut topic.partitions {
                    wanted.current_leader_epoch =
                        self.leader_epoch(&topic.name, wanted.partition_index);
                }
            }
            let response = self.ask_broker(leader, request).await.inspect_err(forget)?;
            let mut offsets = Vec::with_capacity(places.len());
            for topic in response.topics {
                let name = topic.name.detached();
                for found in topic.partitions {
                    let what = RequestSubject::partition(&name, found.partition_index);
                    check(&what, found.error_code, None).inspect_err(forget)?;
                    let place = (name.clone(), found.partition_index);
                    offsets.push((place, found.offset, found.timestamp));
                }
            }
            Ok(offsets)
        })
    }
}

fn request(places: &[(Str, i32)], spec: OffsetSpec) -> ListOffsetsRequest {
    let timestamp = match spec {
        OffsetSpec::Earliest => -2,
        OffsetSpec::Latest | OffsetSpec::LastStable => -1,
        OffsetSpec::Time(timestamp) => timestamp,
    };
    let mut topics: Vec<ListOffsetsTopic> = Vec::new();
    for (topic, partition_index) in places {
        if topics.last().is_none_or(|last| last.name != *topic) {
            topics.push(ListOffsetsTopic {
                name: topic.clone(),
                ..ListOffsetsTopic::default()
            });
        }
        if let Some(last) = topics.last_mut() {
            last.partitions.push(ListOffsetsPartition {
                partition_index: *partition_index,
                timestamp,
                ..ListOffsetsPartition::default()
            });
        }
    }
    ListOffsetsRequest {
        replica_id: -1,
        isolation_level: i8::from(spec == OffsetSpec::LastStable),
        topics,
        ..ListOffsetsRequest::default()
    }
}
