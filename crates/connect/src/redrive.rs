//! Puts the dead letters of a sink back into their topics, each one once.
//!
//! The progress moves in the transaction that writes the records. It is in the topic of offsets, because a group's offsets expire after a week
//! and dead letters don't.

use std::collections::BTreeMap;

use mainstem_client::{
    Consumer, ConsumerOptions, Isolation, NewRecord, OffsetSpec, Record, TransactionalWriter,
};
use mainstem_jobs::Place;
use mainstem_protocol::Str;
use serde::Serialize;

use crate::error::RequestError;
use crate::limits::TICK;
use crate::task::letters::HEADER_PREFIX;
use crate::topics::offsets::{Object, Offsets};
use crate::topics::{Entry, Follower, Topics, commit};

#[derive(Debug, Default, Serialize)]
pub(crate) struct Redriven {
    records: u64,
    /// Letters of other connectors, those without headers, and those whose partition is gone.
    skipped: u64,
}

/// How far the letters of a topic are put back.
struct Progress<'a> {
    topic_id: &'a str,
    stored: Follower<Offsets>,
}

impl<'a> Progress<'a> {
    async fn read(topics: &Topics, name: &str, topic_id: &'a str) -> Result<Self, RequestError> {
        let stored =
            Follower::open(&topics.cluster, &topics.names.offsets, Offsets::new(name)).await?;
        stored.reach(OffsetSpec::Latest).await?;
        Ok(Self { topic_id, stored })
    }

    fn key(&self, partition: i32) -> Object {
        Object::from_iter([
            ("topic_id".to_owned(), self.topic_id.into()),
            ("partition".to_owned(), partition.into()),
        ])
    }

    fn next(&self, partition: i32) -> i64 {
        let (all, key) = (self.stored.read(Offsets::all), self.key(partition));
        let found = all.iter().find(|stored| stored.partition == key);
        found
            .and_then(|stored| stored.offset.get("next")?.as_i64())
            .unwrap_or(0)
    }

    fn entry(&self, partition: i32, next: i64) -> Entry {
        let offset = Object::from_iter([("next".to_owned(), next.into())]);
        self.stored
            .read(|stored| stored.entry(&self.key(partition), Some(offset)))
    }
}

/// Redrives the letters that exist now. A record that fails again gets a new letter, which waits for the next call.
pub(crate) async fn redrive(
    topics: &Topics,
    connector: &str,
    letters: &Str,
) -> Result<Redriven, RequestError> {
    let (cluster, mut done) = (&topics.cluster, Redriven::default());
    let existing: BTreeMap<_, _> = cluster
        .topics()
        .await?
        .into_iter()
        .map(|topic| (topic.name, (topic.id, topic.partitions)))
        .collect();
    let Some((topic_id, partitions)) = existing.get(letters.as_str()) else {
        return Ok(done);
    };
    let places: Vec<Place> = partitions
        .iter()
        .map(|partition| (letters.clone(), partition.index))
        .collect();
    let exists = |(topic, index): &Place| {
        existing
            .get(topic.as_str())
            .is_some_and(|(_, all)| all.iter().any(|partition| partition.index == *index))
    };

    // Not the connector's own name: a reset of its offsets must not bring old letters back.
    let name = format!("{}-{connector}-redrive", topics.names.group);
    let mut writer = topics.claim(&name).await?;
    let progress = Progress::read(topics, &name, topic_id).await?;
    let ends = cluster.offsets(&places, OffsetSpec::LastStable).await?;
    let mut consumer = Consumer::new(
        cluster,
        ConsumerOptions {
            isolation: Isolation::ReadCommitted,
            ..ConsumerOptions::default()
        },
    );
    for (place, start) in cluster.offsets(&places, OffsetSpec::Earliest).await? {
        consumer.seek(letters, place.1, start.max(progress.next(place.1)));
    }
    while consumer
        .positions()
        .values()
        .zip(ends.values())
        .any(|(next, end)| next < end)
    {
        let mut polled = consumer.poll(TICK).await?;
        polled
            .retain(|letter| Some(&letter.offset) < ends.get(&(letters.clone(), letter.partition)));
        for letter in polled {
            let Some(place) = origin(&letter, connector).filter(exists) else {
                done.skipped += 1;
                continue;
            };
            put_back(&mut writer, &letter, place).await?;
            done.records += 1;
        }
        for ((place, next), end) in consumer.positions().iter().zip(ends.values()) {
            let entry = progress.entry(place.1, *next.min(end));
            drop(writer.append(entry.record(&topics.names.offsets)).await?);
        }
        commit(&mut writer).await?;
    }
    Ok(done)
}

async fn put_back(
    writer: &mut TransactionalWriter,
    letter: &Record,
    (topic, partition): Place,
) -> Result<(), RequestError> {
    let headers = letter
        .headers
        .iter()
        .filter(|(name, _)| !name.starts_with(HEADER_PREFIX.as_bytes()));
    let headers: Vec<_> = headers
        .map(|(name, value)| (&name[..], value.as_deref()))
        .collect();
    let (key, value) = (letter.key.as_deref(), letter.value.as_deref());
    let record = NewRecord {
        topic: &topic,
        partition: Some(partition),
        timestamp: letter.timestamp,
        key,
        value,
        headers: &headers,
    };
    drop(writer.append(record).await?); // the commit reports what isn't stored
    Ok(())
}

/// Where a letter of this connector came from.
fn origin(letter: &Record, connector: &str) -> Option<Place> {
    let header = |wanted: &str| {
        let found = letter.headers.iter().rfind(|(name, _)| {
            name.strip_prefix(HEADER_PREFIX.as_bytes()) == Some(wanted.as_bytes())
        });
        std::str::from_utf8(found?.1.as_deref()?).ok()
    };
    let place = (header("topic")?.into(), header("partition")?.parse().ok()?);
    (header("connector.name")? == connector).then_some(place)
}
