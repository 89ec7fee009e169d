//! Compares the records that were read with those that were sent. Finds phantoms, duplicates, changed offsets and wrong acknowledgements.

use super::index::Index;
use super::{Anomaly, Suspicions};

pub(super) fn check(index: &Index, suspicions: &mut Suspicions) {
    for at in &index.phantoms {
        suspicions.add(Anomaly::Phantom, [*at]);
    }
    for (id, record) in &index.records {
        let Some((_, first)) = record.places.first() else {
            continue;
        };
        let story = || index.story(*id).into_iter();
        if record.rejected.is_some() {
            suspicions.add(Anomaly::RejectedRead, story().chain([*first]));
        }
        if record.places.len() > 1 {
            let reads = record.places.iter().map(|(_, at)| *at).take(2);
            suspicions.add(Anomaly::Duplicate, story().chain(reads));
        }
        let stored = record.stored.and_then(|(_, offset)| offset);
        let is_elsewhere =
            stored.is_some_and(|stored| record.places.iter().all(|(offset, _)| *offset != stored));
        if is_elsewhere {
            suspicions.add(Anomaly::Misplaced, story().chain([*first]));
        }
    }
    changed(index, suspicions);
}

/// Offsets at which readers found different records.
fn changed(index: &Index, suspicions: &mut Suspicions) {
    for known in index.known.values() {
        for pair in known.windows(2) {
            let [(offset, one), (next, other)] = pair else {
                continue;
            };
            if offset != next {
                continue;
            }
            let read = |id| {
                let places = &index.records.get(id)?.places;
                let place = places.iter().find(|(place, _)| place == offset)?;
                Some(place.1)
            };
            // An acknowledged record that nobody read there is lost, not changed.
            if let (Some(first), Some(second)) = (read(one), read(other)) {
                let stories = index.story(*one).into_iter().chain(index.story(*other));
                suspicions.add(Anomaly::Changed, stories.chain([first, second]));
            }
        }
    }
}
