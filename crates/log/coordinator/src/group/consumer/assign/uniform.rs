//! The assignor `uniform`: members get equally many partitions, and as few as possible move. A member's *load* is its number of partitions.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::iter::repeat_n;

use super::Topic;
use crate::limits::BALANCE_ROUNDS_MAX;

pub(super) fn assign(topics: &mut [Topic], members: usize) {
    let mut loads = vec![0; members];
    for owner in topics.iter().flat_map(|it| &it.owners).flatten() {
        loads[*owner] += 1;
    }
    let Some(subscribers) = topics.first().map(|it| it.subscribers.clone()) else {
        return;
    };
    if topics.iter().all(|it| it.subscribers == subscribers) {
        return fill_quotas(topics, subscribers, &loads);
    }
    // Topics with many partitions per subscriber leave the least choice, so they go first.
    let mut topics: Vec<&mut Topic> = topics.iter_mut().collect();
    topics.sort_by(|a, b| {
        let by_share =
            (b.owners.len() * a.subscribers.len()).cmp(&(a.owners.len() * b.subscribers.len()));
        by_share.then(a.subscribers.len().cmp(&b.subscribers.len()))
    });
    topics.iter_mut().for_each(|it| hand_out(it, &mut loads));
    for _ in 0..BALANCE_ROUNDS_MAX {
        let moves = topics.iter_mut().map(|it| balance(it, &mut loads));
        if moves.sum::<usize>() == 0 {
            break;
        }
    }
}

/// For equal subscriptions. With 8 partitions and 3 members the quotas are 3, 3 and 2; members that already have 3 get the larger ones.
fn fill_quotas(topics: &mut [Topic], mut subscribers: Vec<usize>, loads: &[usize]) {
    let total: usize = topics.iter().map(|it| it.owners.len()).sum();
    let (quota, extras) = (total / subscribers.len(), total % subscribers.len());
    subscribers.sort_by_key(|member| Reverse(loads[*member] > quota));
    let mut room = vec![0; loads.len()];
    for (rank, member) in subscribers.into_iter().enumerate() {
        room[member] = quota + usize::from(rank < extras);
    }
    let mut free = Vec::new();
    for owner in topics.iter_mut().flat_map(|it| &mut it.owners) {
        match *owner {
            Some(member) if room[member] > 0 => room[member] -= 1,
            _ => free.push(owner),
        }
    }
    let places = room
        .into_iter()
        .enumerate()
        .flat_map(|(member, room)| repeat_n(member, room));
    for (owner, member) in free.into_iter().zip(places) {
        *owner = Some(member);
    }
}

/// Gives each free partition to the subscriber with the least load.
fn hand_out(topic: &mut Topic, loads: &mut [usize]) {
    if !topic.owners.contains(&None) {
        return;
    }
    let mut takers = by_load(&topic.subscribers, loads);
    for owner in topic.owners.iter_mut().filter(|it| it.is_none()) {
        let (_, taker) = takers.pop_first().expect("a topic has subscribers");
        *owner = Some(taker);
        loads[taker] += 1;
        takers.insert((loads[taker], taker));
    }
}

/// Moves partitions from the owner with the most load to the subscriber with the least, while they differ by 2 or more. Returns how many.
fn balance(topic: &mut Topic, loads: &mut [usize]) -> usize {
    let least = topic
        .subscribers
        .iter()
        .map(|it| loads[*it])
        .min()
        .unwrap_or(0);
    let mut spare: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for (index, owner) in topic.owners.iter().enumerate() {
        if let Some(owner) = owner.filter(|it| loads[*it] > least + 1) {
            spare.entry(owner).or_default().push(index);
        }
    }
    if spare.is_empty() {
        return 0;
    }
    let mut givers = by_load(spare.keys(), loads);
    let mut takers = by_load(&topic.subscribers, loads);
    let mut moves = 0;
    while let (Some((most, giver)), Some(&(least, taker))) = (givers.pop_last(), takers.first())
        && most > least + 1
    {
        let Some(index) = spare.get_mut(&giver).and_then(Vec::pop) else {
            continue;
        };
        topic.owners[index] = Some(taker);
        for (member, load) in [(giver, loads[giver] - 1), (taker, least + 1)] {
            takers.remove(&(loads[member], member));
            givers.remove(&(loads[member], member));
            takers.insert((load, member));
            givers.insert((load, member));
            loads[member] = load;
        }
        moves += 1;
    }
    moves
}

fn by_load<'a>(
    members: impl IntoIterator<Item = &'a usize>,
    loads: &[usize],
) -> BTreeSet<(usize, usize)> {
    members.into_iter().map(|it| (loads[*it], *it)).collect()
}
