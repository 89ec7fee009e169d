//! Reads the committed records that a topic has now.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use mainstem_protocol::{ErrorCode, Str};

use crate::error::RequestSubject;
use crate::{
    ClientError, Cluster, Consumer, ConsumerOptions, Isolation, OffsetSpec, ReadError, Record,
    StartOffset,
};

const POLL_WAIT: Duration = Duration::from_millis(100);
/// How long it waits for an open transaction, or for a leader.
const STALL_MAX: Duration = Duration::from_secs(70);

/// One pass over a topic.
#[derive(Debug)]
pub struct TopicScan {
    topic: String,
    consumer: Consumer,
    ends: BTreeMap<(Str, i32), i64>,
}

impl TopicScan {
    /// The topic must exist.
    pub async fn begin(cluster: &Cluster, topic: &str) -> Result<Self, ClientError> {
        let places = Vec::from_iter(
            (0..cluster.partition_count(topic).await?).map(|index| (Str::from(topic), index)),
        );
        let options = ConsumerOptions {
            isolation: Isolation::ReadCommitted,
            max_wait: POLL_WAIT,
            ..ConsumerOptions::default()
        };
        let mut consumer = Consumer::new(cluster, options);
        consumer.assign_all(&places, StartOffset::Earliest).await?;
        let ends = cluster.offsets(&places, OffsetSpec::Latest).await?;
        Ok(Self {
            topic: topic.to_owned(),
            consumer,
            ends,
        })
    }

    /// Some records. `None` after the last one.
    pub async fn next(&mut self) -> Result<Option<Vec<Record>>, ClientError> {
        let (mut since, mut positions) = (Instant::now(), self.consumer.positions().clone());
        while self
            .ends
            .iter()
            .any(|(place, end)| positions.get(place) < Some(end))
        {
            match self.consumer.poll(POLL_WAIT).await {
                Ok(records) if !records.is_empty() => return Ok(Some(records)),
                Err(ReadError::Request(error)) if !error.is_retriable() => return Err(error),
                Err(error) if !error.is_retriable() => return Err(self.failure(&error.to_string())),
                _ if *self.consumer.positions() != positions => {
                    (since, positions) = (Instant::now(), self.consumer.positions().clone());
                }
                _ if since.elapsed() > STALL_MAX => {
                    return Err(
                        self.failure("it has an open transaction, or a partition without a leader")
                    );
                }
                Err(_) => tokio::time::sleep(POLL_WAIT).await,
                Ok(_) => {}
            }
        }
        Ok(None)
    }

    fn failure(&self, cause: &str) -> ClientError {
        let cause = format!("its records can't be read: {cause}");
        ClientError::refused(
            RequestSubject::topic(&self.topic),
            ErrorCode::UnknownServerError,
            Some(&cause),
        )
    }
}
