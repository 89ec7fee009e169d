//! Members of a consumer group. They commit what they have read, and leave and join again now and then.

use std::collections::BTreeMap;

use super::PLAIN;
use super::log::{Log, Member, Positions};
use super::run::Run;
use crate::event::{Event, GroupNumber, Partition, ReaderNumber, View};
use mainstem_stdx::Dice;

/// A member leaves after about this many polls with records.
const POLLS: u32 = 100;

/// Reads as a member of the group until everything is processed.
pub(super) async fn follow<L: Log>(run: &Run<'_, L>, group: GroupNumber, mut dice: Dice) {
    while !run.is_late() {
        if let Some(mut member) = run.log.join(group, PLAIN) {
            let done = read(run, &mut member, group, &mut dice).await;
            member.leave().await;
            if done.is_some() {
                return;
            }
        }
        run.burst(&mut dice).await;
    }
}

/// Returns `None` if the member should join again.
async fn read<L: Log>(
    run: &Run<'_, L>,
    member: &mut L::Member,
    group: GroupNumber,
    dice: &mut Dice,
) -> Option<()> {
    let mut sessions: BTreeMap<Partition, ReaderNumber> = BTreeMap::new();
    let mut committed = Positions::new();
    while !run.is_late() {
        let found = member.poll().await?;
        for record in &found {
            let session = sessions.entry(record.partition).or_insert_with(|| {
                let start = [(record.partition, record.offset)].into();
                run.start(&start, View::Everything, Some(group))
            });
            run.read(*session, record);
        }
        let positions = member.positions();
        if positions != committed && commit(run, member, group, &positions).await.is_some() {
            committed = positions;
        }
        if !member.is_stable() {
            sessions.clear();
        } else if run.is_drained(&committed) {
            return Some(());
        } else if !found.is_empty() && dice.is_one_in(POLLS) {
            return None;
        }
    }
    None
}

async fn commit<L: Log>(
    run: &Run<'_, L>,
    member: &mut L::Member,
    group: GroupNumber,
    positions: &Positions,
) -> Option<()> {
    run.moving(group, positions, None);
    member.commit().await?;
    for (partition, offset) in positions {
        run.record(Event::Moved {
            group,
            partition: *partition,
            offset: *offset,
        });
    }
    Some(())
}
