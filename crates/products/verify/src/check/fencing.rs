//! Checks that a producer stops writing once another one has claimed its transactional id.

use std::collections::BTreeMap;

use super::index::Index;
use super::{Anomaly, Suspicions};

pub(super) fn check(index: &Index, suspicions: &mut Suspicions) {
    // When each producer lost its id: its own claim, and the next one.
    let mut fenced = BTreeMap::new();
    for claims in index.claims.values() {
        for pair in claims.windows(2) {
            if let [(own, producer), (next, _)] = pair {
                fenced.insert(*producer, (*own, *next));
            }
        }
    }
    for (id, record) in &index.records {
        let Some((own, next)) = fenced.get(&id.producer) else {
            continue;
        };
        let is_stored = record.stored.is_some() && record.sent > *next;
        let transaction = record
            .transaction
            .and_then(|number| index.transactions.get(&number));
        let is_committed = transaction.is_some_and(|found| {
            found.committed.is_some() && found.commit.is_some_and(|commit| commit > *next)
        });
        if is_stored || is_committed {
            let evidence = index.story(*id).into_iter().chain([*own, *next]);
            suspicions.add(Anomaly::ZombieWrite, evidence);
        }
    }
}
