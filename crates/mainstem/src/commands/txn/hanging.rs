//! Hanging transactions: open in a partition, but unknown to their coordinator, so it never ends them.
//!
//! `read_committed` consumers can't read past them. Only a marker that an administrator writes ends them.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_client::when::{now_ms, rfc3339, span};
use mainstem_client::{Cluster, ProducerDetail, TransactionFilter};
use mainstem_protocol::Str;
use serde_json::{Value, json};

use super::super::{chosen_partitions, existing_topic};
use super::copied;
use crate::cli::{Global, HangingOptions};
use crate::confirm::confirm;
use crate::failure::Failure;
use crate::limits::PARTITIONS_ASKED;
use crate::output::{Column, rows, say};

/// An open transaction in a partition.
pub(crate) struct Open {
    pub(crate) place: (Str, i32),
    /// Its first offset.
    pub(crate) since: i64,
    producer: ProducerDetail,
}

impl Open {
    fn idle_ms(&self, now_ms: i64) -> i64 {
        (now_ms - self.producer.last_timestamp).max(0)
    }

    fn row(&self, global: &Global) -> Vec<Value> {
        let last = self.producer.last_timestamp;
        vec![
            json!(self.place.0.as_str()),
            json!(self.place.1),
            copied(global, self.since),
            copied(global, self.producer.id),
            json!(self.producer.epoch),
            match global.json {
                true => json!(rfc3339(last)),
                false => json!(span(self.idle_ms(now_ms()))),
            },
        ]
    }
}

/// The open transactions of these partitions.
async fn open(cluster: &Cluster, places: &[(Str, i32)]) -> Result<Vec<Open>, Failure> {
    let mut open = Vec::new();
    for places in places.chunks(PARTITIONS_ASKED) {
        for (place, producers) in cluster.producers(places).await? {
            open.extend(producers.into_iter().filter_map(|producer| {
                Some(Open {
                    place: place.clone(),
                    since: producer.open_since?,
                    producer,
                })
            }));
        }
    }
    Ok(open)
}

/// The transactional ids whose coordinators will end these transactions, by producer id and partition.
async fn owners(
    cluster: &Cluster,
    open: &[Open],
) -> Result<BTreeMap<(i64, (Str, i32)), String>, Failure> {
    let mut owners = BTreeMap::new();
    let producer_ids: BTreeSet<i64> = open.iter().map(|one| one.producer.id).collect();
    if producer_ids.is_empty() {
        return Ok(owners); // an empty filter would list every transactional id
    }
    let filter = TransactionFilter {
        producer_ids: producer_ids.into_iter().collect(),
        ..TransactionFilter::default()
    };
    for listed in cluster.transactions(&filter).await? {
        let Some(found) = cluster.describe_transaction(&listed.id).await? else {
            continue;
        };
        for (topic, partition) in found.partitions {
            let place = (Str::from(topic), partition);
            owners.insert((found.producer_id, place), found.id.clone());
        }
    }
    Ok(owners)
}

/// The transactions that hang.
pub(crate) async fn search(
    cluster: &Cluster,
    options: &HangingOptions,
) -> Result<Vec<Open>, Failure> {
    let places = places(cluster, options).await?;
    let idle_ms = i64::try_from(options.idle.as_millis()).unwrap_or(i64::MAX);
    let now_ms = now_ms();
    let mut found = open(cluster, &places).await?;
    found.retain(|one| one.idle_ms(now_ms) >= idle_ms);
    let owners = owners(cluster, &found).await?;
    found.retain(|one| !owners.contains_key(&(one.producer.id, one.place.clone())));
    // A transaction that has ended since isn't known to its coordinator either, so ask the partitions again.
    let places: BTreeSet<(Str, i32)> = found.iter().map(|one| one.place.clone()).collect();
    let places: Vec<(Str, i32)> = places.into_iter().collect();
    let still = open(cluster, &places).await?;
    let key = |one: &Open| (one.place.clone(), one.since, one.producer.id);
    let still: BTreeSet<_> = still.iter().map(key).collect();
    found.retain(|one| still.contains(&key(one)));
    Ok(found)
}

pub(super) async fn find(
    global: &Global,
    cluster: &Cluster,
    options: &HangingOptions,
) -> Result<(), Failure> {
    let found = search(cluster, options).await?;
    let columns = [
        Column("TOPIC", "topic", false),
        Column("PART", "partition", true),
        Column("OFFSET", "offset", true),
        Column("PRODUCER", "producer_id", true),
        Column("EPOCH", "producer_epoch", true),
        Column("IDLE", "last_write", true),
    ];
    let table: Vec<Vec<Value>> = found.iter().map(|one| one.row(global)).collect();
    rows(global, &columns, &table)?;
    if !global.json {
        let said = match found.first() {
            Some(first) => {
                let (topic, partition) = &first.place;
                let since = first.since;
                format!("abort the first one: mainstem txn abort {topic} {partition} {since}")
            }
            None => "no transaction hangs".to_owned(),
        };
        say(global, &said);
    }
    Ok(())
}

/// The partitions to search.
async fn places(cluster: &Cluster, options: &HangingOptions) -> Result<Vec<(Str, i32)>, Failure> {
    let topics = match &options.topic {
        Some(name) => vec![existing_topic(cluster, name).await?],
        None => cluster.topics().await?,
    };
    let mut places = Vec::new();
    for topic in topics {
        let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        let chosen = chosen_partitions(&topic.name, count, options.partition)?;
        let name = Str::from(&topic.name);
        places.extend(chosen.into_iter().map(|index| (name.clone(), index)));
    }
    Ok(places)
}

/// Writes an abort marker for the transaction that begins at an offset. Fails if the coordinator knows the transaction, because its other
/// partitions may still be committed.
pub(super) async fn abort(
    global: &Global,
    cluster: &Cluster,
    (topic, partition): (&str, i32),
    offset: i64,
) -> Result<(), Failure> {
    let count = existing_topic(cluster, topic).await?.partitions.len();
    let count = i32::try_from(count).unwrap_or(i32::MAX);
    chosen_partitions(topic, count, Some(partition))?;
    let place = (Str::from(topic), partition);
    let open = open(cluster, std::slice::from_ref(&place)).await?;
    let Some(found) = open.iter().find(|one| one.since == offset) else {
        let hint = match open.iter().map(|one| one.since).min() {
            Some(first) => format!("the first open one begins at {first}"),
            None => "search all topics: mainstem txn find-hanging".to_owned(),
        };
        let message =
            format!("no open transaction begins at offset {offset} of {topic}-{partition}");
        return Err(Failure::with_hint(message, hint));
    };
    let owners = owners(cluster, std::slice::from_ref(found)).await?;
    if let Some(id) = owners.get(&(found.producer.id, place.clone())) {
        return Err(Failure::with_hint(
            format!("the transaction isn't hanging: it belongs to transactional id {id}"),
            format!("abort it in all its partitions: mainstem txn abort {id}"),
        ));
    }
    let what = format!(
        "abort the transaction of producer {} at offset {offset} of {topic}-{partition}, idle for {}",
        found.producer.id,
        span(found.idle_ms(now_ms()))
    );
    confirm(global, &what).await?;
    cluster.write_abort_marker(&place, &found.producer).await?;
    say(global, "transaction aborted");
    Ok(())
}
