//! A job against a real node that is killed.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mainstem_client::{
    Cluster, ClusterOptions, Consumer, ConsumerOptions, Deliveries, Isolation, NewRecord,
    OffsetSpec, Producer, ProducerOptions, Record, RecordList, StartOffset,
};
use mainstem_jobs::{Body, Clock, ClusterLog, Job, JobState, JobStatus, Output, RunningJob, run};
use mainstem_protocol::Str;

use crate::node::Node;

const KEYS: usize = 10;

/// Counts the records of each key, and writes each count. Rejects empty values.
struct Counts;

fn number(value: Option<&[u8]>) -> Option<usize> {
    std::str::from_utf8(value?).ok()?.parse().ok()
}

impl Body for Counts {
    type Error = Infallible;

    fn step(
        &mut self,
        records: &RecordList,
        _: &mut Clock,
        state: &mut JobState,
        output: &mut Output,
    ) -> Result<(), Infallible> {
        for record in records.to_vec() {
            let key = record.key.clone().unwrap_or_default();
            if record.value.as_ref().is_none_or(Bytes::is_empty) {
                output.reject(&record.borrowed(), mainstem_jobs::BadRecord::new("empty"));
                continue;
            }
            let count = number(state.get(&key)).unwrap_or(0) + 1;
            let count = Bytes::from(count.to_string());
            state.put(key.clone(), count.clone());
            output.write(&NewRecord {
                topic: &Str::from_static("counts"),
                partition: None,
                timestamp: record.timestamp,
                key: Some(&key),
                value: Some(&count),
                headers: &[],
            });
        }
        Ok(())
    }
}

fn start(options: &ClusterOptions) -> RunningJob {
    let options = options.clone();
    let work = async move |status: Arc<JobStatus>| {
        let job = Job::new("counts", &["events"]);
        run(&mut ClusterLog::new(options), &job, || Counts, &status).await
    };
    RunningJob::start("counts", work).unwrap()
}

/// Writes `count` records. Every tenth is empty.
async fn produce(cluster: &Cluster, count: usize) {
    let producer = Producer::new(cluster, ProducerOptions::default());
    let topic = Str::from_static("events");
    let mut deliveries = Deliveries::default();
    for index in 0..count {
        let key = (index % KEYS).to_string();
        let value = if (index / KEYS).is_multiple_of(10) {
            ""
        } else {
            "event"
        };
        let record = NewRecord::new(&topic, Some(key.as_bytes()), Some(value.as_bytes()));
        deliveries.push(producer.send(record).await.unwrap());
    }
    deliveries.settle().await.unwrap();
}

/// The committed records of a topic.
async fn read(cluster: &Cluster, topic: &str) -> Vec<Record> {
    let partitions = cluster.partition_count(topic).await.unwrap();
    let topic = Str::from(topic);
    let places: Vec<_> = (0..partitions)
        .map(|index| (topic.clone(), index))
        .collect();
    let ends = cluster.offsets(&places, OffsetSpec::Latest).await.unwrap();
    let options = ConsumerOptions {
        isolation: Isolation::ReadCommitted,
        ..ConsumerOptions::default()
    };
    let mut consumer = Consumer::new(cluster, options);
    consumer
        .assign_all(&places, StartOffset::Earliest)
        .await
        .unwrap();
    let mut records = Vec::new();
    while ends
        .iter()
        .any(|(place, end)| consumer.positions()[place] < *end)
    {
        records.extend(consumer.poll(Duration::from_secs(10)).await.unwrap());
    }
    records
}

#[tokio::test]
async fn a_job_survives_the_node_and_its_own_end() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start_reserved(dir.path());
    node.must("topic create events --partitions 3");
    node.must("topic create counts --partitions 2");
    let address = node.address.clone();
    let options = ClusterOptions {
        bootstrap: address.clone(),
        ..ClusterOptions::default()
    };
    let cluster = Cluster::connect(options.clone()).await.unwrap();

    let job = start(&options);
    produce(&cluster, 2000).await;
    job.status().catch_up().await;
    assert_eq!(job.status().read(), 2000);
    produce(&cluster, 2000).await;
    node.kill();
    let node = Node::start_at(dir.path(), &address);
    let cluster = Cluster::connect(options.clone()).await.unwrap();
    produce(&cluster, 2000).await;
    job.status().catch_up().await;
    produce(&cluster, 2000).await;
    drop(job);
    // An open transaction would hold back the readers of the output.
    assert_eq!(node.must("txn list --state ongoing --json").out, "");
    let job = start(&options);
    produce(&cluster, 2000).await;
    job.status().finish();
    job.status().end().await;
    assert_eq!(job.status().failure(), None);

    let mut counts: BTreeMap<Bytes, Vec<usize>> = BTreeMap::new();
    for record in read(&cluster, "counts").await {
        let count = number(record.value.as_deref()).unwrap();
        counts.entry(record.key.unwrap()).or_default().push(count);
    }
    let expected: Vec<usize> = (1..=900).collect();
    assert_eq!(counts.len(), KEYS);
    for (key, counts) in counts {
        assert_eq!(counts, expected, "{key:?}");
    }
    assert_eq!(read(&cluster, "dlq.counts").await.len(), 1000);
    assert_eq!(job.status().dead_letters()["empty"], 1000);
    // Tools see that nothing is left to read.
    let committed = cluster.committed("mainstem.counts").await.unwrap();
    let places: Vec<_> = committed.keys().cloned().collect();
    let ends = cluster.offsets(&places, OffsetSpec::Latest).await.unwrap();
    assert_eq!(committed, ends);
}

#[tokio::test]
async fn a_job_follows_its_topics() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create events --partitions 1");
    node.must("topic create counts");
    let options = ClusterOptions {
        bootstrap: node.address.clone(),
        ..ClusterOptions::default()
    };
    let connect = || Cluster::connect(options.clone());
    let job = start(&options);
    let status = job.status();
    produce(&connect().await.unwrap(), 1000).await;
    status.catch_up().await;

    node.must("topic alter events --partitions 4");
    produce(&connect().await.unwrap(), 1000).await;
    status.catch_up().await;
    assert_eq!(
        (status.read(), status.lag(), status.problem()),
        (2000, 0, None)
    );

    node.must("topic delete events --yes");
    node.must("topic create events --partitions 2");
    produce(&connect().await.unwrap(), 1000).await;
    status.catch_up().await;
    assert_eq!(status.read(), 3000);
    let problem = status.problem().unwrap();
    assert!(problem.contains("created again"), "{problem}");
    assert_eq!(read(&connect().await.unwrap(), "counts").await.len(), 2700);
}
