//! Finds records that `read_committed` readers must not see.

use super::index::Index;
use super::{Anomaly, Suspicions};
use crate::event::View;

pub(super) fn check(index: &Index, suspicions: &mut Suspicions) {
    let sessions = index.sessions.iter();
    for session in sessions.filter(|session| session.view == View::Committed) {
        for read in &session.reads {
            let Some(id) = read.record else { continue };
            let record = index.records.get(&id);
            let number = record.and_then(|record| record.transaction);
            let Some(transaction) = number.and_then(|number| index.transactions.get(&number))
            else {
                continue;
            };
            let anomaly = if transaction.aborted.is_some() {
                Anomaly::AbortedRead
            } else if transaction.commit.is_none_or(|commit| commit > read.at) {
                Anomaly::UncommittedRead
            } else {
                continue;
            };
            let evidence = index.story(id).into_iter().chain([read.at]);
            suspicions.add(anomaly, evidence.chain(session.started));
        }
    }
}
