//! Which jobs have to give way when all together hold too much memory.

use std::collections::BTreeMap;

use mainstem_access::Principal;

/// The memory that a job holds.
pub(super) struct Held<J> {
    pub(super) job: J,
    pub(super) owner: Option<Principal>,
    pub(super) bytes: u64,
}

/// The jobs without which the others fit into `limit`. Each is the largest of the owner who holds the most, so that many small jobs can't
/// push out the job of somebody who holds less.
pub(super) fn excess<J>(mut jobs: Vec<Held<J>>, limit: u64) -> Vec<Held<J>> {
    let mut excess = Vec::new();
    while jobs.iter().map(|held| held.bytes).sum::<u64>() > limit {
        let mut owners = BTreeMap::<_, u64>::new();
        for held in &jobs {
            *owners.entry(&held.owner).or_default() += held.bytes;
        }
        let weight = |at: &usize| (owners[&&jobs[*at].owner], jobs[*at].bytes);
        let largest = (0..jobs.len()).max_by_key(weight);
        excess.extend(largest.map(|at| jobs.swap_remove(at)));
    }
    excess
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_owner_who_holds_the_most_gives_way() {
        let jobs = [
            ("a", "ann", 40),
            ("x", "eve", 30),
            ("y", "eve", 25),
            ("z", "eve", 20),
        ];
        for (limit, expected) in [(115, ""), (114, "x"), (84, "xy"), (59, "xya"), (0, "xyaz")] {
            let held = jobs.map(|(job, owner, bytes)| Held {
                job,
                owner: Some(Principal::user(owner)),
                bytes,
            });
            let found: String = excess(held.into(), limit).iter().map(|it| it.job).collect();
            assert_eq!(found, expected, "{limit}");
        }
    }
}
