//! Checks that a group continues exactly at its committed offset.

use super::index::{Index, Move, Session};
use super::{Anomaly, Suspicions};
use crate::event::GroupNumber;

pub(super) fn check(index: &Index, suspicions: &mut Suspicions) {
    for session in &index.sessions {
        if let (Some(group), Some(started)) = (session.group, session.started) {
            check_start(index, session, group, started, suspicions);
        }
    }
}

fn check_start(
    index: &Index,
    session: &Session,
    group: GroupNumber,
    started: usize,
    suspicions: &mut Suspicions,
) {
    let moves = index.moves.get(&(group, session.partition));
    let moves: Vec<&Move> = moves
        .into_iter()
        .flatten()
        .filter(|one| one.at < started)
        .collect();
    let settled = moves
        .iter()
        .filter_map(|one| Some((one, index.moved(one)?)));
    let highest = settled
        .filter(|(_, moved)| *moved < started)
        .max_by_key(|(one, _)| one.offset);
    if let Some((one, _)) = highest.filter(|(one, _)| one.offset > session.from) {
        let evidence = index.move_story(one).into_iter().chain([started]);
        suspicions.add(Anomaly::PositionLost, evidence);
        return;
    }
    let mut same = moves
        .iter()
        .filter(|one| one.offset == session.from)
        .peekable();
    let aborted = same.peek().copied();
    if session.from == 0 || same.any(|one| index.may_have_moved(one, started)) {
        return;
    }
    match aborted {
        Some(one) => {
            let evidence = index.move_story(one).into_iter().chain([started]);
            suspicions.add(Anomaly::PositionAborted, evidence);
        }
        None => suspicions.add(Anomaly::PositionPhantom, [started]),
    }
}

impl Index {
    /// The event that proves that a group's offset was committed.
    pub(super) fn moved(&self, one: &Move) -> Option<usize> {
        match one.transaction {
            Some(number) => self.transactions.get(&number)?.committed,
            None => one.moved,
        }
    }

    /// Whether a commit can have succeeded before an event, as far as the client knows.
    fn may_have_moved(&self, one: &Move, before: usize) -> bool {
        let Some(number) = one.transaction else {
            return true;
        };
        let transaction = self.transactions.get(&number);
        transaction.is_some_and(|transaction| {
            transaction.aborted.is_none() && transaction.commit.is_some_and(|at| at < before)
        })
    }

    /// The request to commit an offset, and what came of it.
    pub(super) fn move_story(&self, one: &Move) -> Vec<usize> {
        let outcome = one
            .transaction
            .iter()
            .flat_map(|number| self.outcome(*number));
        outcome.chain([one.at]).chain(one.moved).collect()
    }
}
