//! Finds the dead letters whose rows have a newer record. If such a letter went back, it would overwrite that record.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use mainstem_client::{
    Cluster, Consumer, ConsumerOptions, Isolation, OffsetSpec, ReadError, Record, StartOffset,
};
use mainstem_plugin::BadRecordKind;

use super::Envelope;
use super::identity::Identity;
use crate::limits::LETTERS_POLL;
use crate::log::TopicPartition;

/// A dead letter, and where it goes back to.
pub(super) struct Returning {
    pub(super) letter: Record,
    pub(super) place: TopicPartition,
    /// Set if a later record of its row replaces it. See [`Identity::of`].
    pub(super) row_key: Option<Vec<String>>,
}

/// Removes those letters. It reads each partition from its oldest letter on, and returns the offsets that it has reached.
pub(super) async fn remove_replaced(
    cluster: &Cluster,
    letters: &mut Vec<Returning>,
) -> Result<BTreeMap<TopicPartition, i64>, ReadError> {
    let mut starts: BTreeMap<TopicPartition, i64> = BTreeMap::new();
    for Returning { letter, place, .. } in letters.iter().filter(|it| it.row_key.is_some()) {
        let start = offset_of(letter).map_or(0, |offset| offset + 1);
        let known = starts.entry(place.clone()).or_insert(start);
        *known = start.min(*known);
    }
    // The record of a contract's letter was never in the topic, so its time decides.
    let is_newer = |record: &Record, letter: &Record| {
        offset_of(letter).map_or(record.timestamp > letter.timestamp, |offset| {
            record.offset > offset
        })
    };
    remove(
        cluster,
        letters,
        (&starts, Isolation::ReadCommitted),
        is_newer,
    )
    .await
}

/// Removes the letters whose rows may have had a newer record that has expired, and truncate events, which would delete all newer rows.
///
/// Returns their number.
pub(super) async fn remove_doubtful(
    cluster: &Cluster,
    letters: &mut Vec<Returning>,
    places: &[TopicPartition],
) -> Result<usize, ReadError> {
    let (starts, count) = (
        cluster.offsets(places, OffsetSpec::Earliest).await?,
        letters.len(),
    );
    letters.retain(|it| {
        let both = starts.get(&it.place).zip(offset_of(&it.letter));
        Envelope::of(&it.letter).kind != BadRecordKind::Truncate
            && (it.row_key.is_none() || both.is_none_or(|(start, offset)| *start <= offset + 1))
    });
    Ok(count - letters.len())
}

/// The same as [`remove_replaced`] for the records that have arrived since, even in open transactions. The letters themselves are among them.
pub(super) async fn remove_overtaken(
    cluster: &Cluster,
    letters: &mut Vec<Returning>,
    reached: &BTreeMap<TopicPartition, i64>,
) -> Result<(), ReadError> {
    let is_other = |record: &Record, letter: &Record| record.value != letter.value;
    remove(
        cluster,
        letters,
        (reached, Isolation::ReadUncommitted),
        is_other,
    )
    .await
    .map(drop)
}

async fn remove(
    cluster: &Cluster,
    letters: &mut Vec<Returning>,
    (starts, isolation): (&BTreeMap<TopicPartition, i64>, Isolation),
    replaces: fn(&Record, &Record) -> bool,
) -> Result<BTreeMap<TopicPartition, i64>, ReadError> {
    if starts.is_empty() {
        return Ok(BTreeMap::new());
    }
    let mut by_row: HashMap<(TopicPartition, Bytes), Vec<usize>> = HashMap::new();
    let (mut identities, mut row_keys) = (BTreeMap::new(), BTreeMap::new());
    for (at, it) in letters.iter().enumerate() {
        let Some(fields) = &it.row_key else { continue };
        row_keys.insert(&it.place.0, fields);
        for part in identities
            .entry(at)
            .or_insert(Identity::of(&it.letter, fields))
            .parts()
        {
            by_row
                .entry((it.place.clone(), part.clone()))
                .or_default()
                .push(at);
        }
    }
    let end = match isolation {
        Isolation::ReadCommitted => OffsetSpec::LastStable,
        Isolation::ReadUncommitted => OffsetSpec::Latest,
    };
    let ends = cluster
        .offsets(&Vec::from_iter(starts.keys().cloned()), end)
        .await?;
    let options = ConsumerOptions {
        isolation,
        reset: Some(StartOffset::Earliest),
        ..ConsumerOptions::default()
    };
    let (mut consumer, mut is_kept) = (Consumer::new(cluster, options), vec![true; letters.len()]);
    for (place, end) in &ends {
        consumer.seek(&place.0, place.1, starts[place].min(*end));
    }
    while consumer
        .positions()
        .iter()
        .any(|(place, next)| Some(next) < ends.get(place))
    {
        for record in consumer.poll(LETTERS_POLL).await? {
            let (identity, place) = (
                Identity::of(&record, row_keys[&record.topic]),
                (record.topic.clone(), record.partition),
            );
            let near = identity
                .parts()
                .filter_map(|part| by_row.get(&(place.clone(), part.clone())));
            let same_key = Vec::from_iter(
                near.flatten()
                    .copied()
                    .filter(|at| identities[at].is_same(&identity)),
            );
            let is_own = isolation == Isolation::ReadUncommitted
                && same_key
                    .iter()
                    .any(|at| !replaces(&record, &letters[*at].letter));
            for at in same_key.iter().filter(|_| !is_own) {
                is_kept[*at] &= !replaces(&record, &letters[*at].letter);
            }
        }
    }
    let mut is_kept = is_kept.into_iter();
    letters.retain(|_| is_kept.next() == Some(true));
    Ok(consumer.positions().clone())
}

fn offset_of(letter: &Record) -> Option<i64> {
    Envelope::of(letter).offset.filter(|offset| *offset >= 0)
}
