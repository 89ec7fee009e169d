//! Puts the dead letters of a sink back into their topics, each one once.
//!
//! A consumer group has the progress. It moves in the transaction that writes the records.

use std::collections::BTreeMap;

use mainstem_client::{
    Consumer, ConsumerOptions, GroupIdentity, Isolation, NewRecord, OffsetSpec, Record,
    TransactionalWriter,
};
use mainstem_jobs::Place;
use mainstem_protocol::Str;
use serde::Serialize;

use crate::error::RequestError;
use crate::limits::TICK;
use crate::task::letters::HEADER_PREFIX;
use crate::topics::{Topics, commit};

#[derive(Debug, Default, Serialize)]
pub(crate) struct Redriven {
    records: u64,
    /// Letters of other connectors, those without headers, and those whose partition is gone.
    skipped: u64,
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
        .map(|topic| (topic.name, topic.partitions))
        .collect();
    let Some(partitions) = existing.get(letters.as_str()) else {
        return Ok(done);
    };
    let places: Vec<Place> = partitions
        .iter()
        .map(|partition| (letters.clone(), partition.index))
        .collect();
    let exists = |(topic, index): &Place| {
        existing
            .get(topic.as_str())
            .is_some_and(|all| all.iter().any(|partition| partition.index == *index))
    };

    let group = format!("{}-{connector}-redrive", topics.names.group);
    let mut writer = topics.claim(&group).await?;
    let committed = cluster.stable_committed(&group).await?;
    let ends = cluster.offsets(&places, OffsetSpec::LastStable).await?;
    let mut consumer = Consumer::new(
        cluster,
        ConsumerOptions {
            isolation: Isolation::ReadCommitted,
            ..ConsumerOptions::default()
        },
    );
    for (place, start) in cluster.offsets(&places, OffsetSpec::Earliest).await? {
        consumer.seek(
            letters,
            place.1,
            committed.get(&place).map_or(start, |next| start.max(*next)),
        );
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
        let positions = consumer.positions().iter().zip(ends.values());
        let positions = positions
            .map(|((place, next), end)| (place.clone(), *next.min(end)))
            .collect();
        writer
            .add_positions(&GroupIdentity::outsider(&group), &positions)
            .await?;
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
