//! The steps of a reassignment. During one, a partition has both its old and its new replicas.
//!
//! Invariant: replicas leave only when the new ones are in sync, and never leave fewer copies in sync than the partition had or needs.

use super::{Candidates, NO_LEADER, PartitionChange};
use crate::MetadataImage;

fn without(ids: &[i32], others: &[i32]) -> Vec<i32> {
    let kept = ids.iter().filter(|id| !others.contains(id));
    kept.copied().collect()
}

impl PartitionChange<'_> {
    /// A replica that an earlier move has added stays among the added ones, so a cancellation restores the first state.
    pub(in crate::control) fn begin_move(&mut self, image: &MetadataImage, target: &[i32]) {
        let state = self.after.to_mut();
        state.adding.extend(without(target, &state.replicas));
        state.adding.sort_unstable();
        state.removing = without(&state.replicas, target);
        state.removing.sort_unstable();
        let replicas = [target, &state.removing].concat();
        self.set_replicas(replicas, Some(image));
    }

    /// Ends a move if its new replicas are in sync.
    pub(in crate::control) fn finish_move(&mut self, candidates: &Candidates) {
        let state = self.state();
        if !state.is_moving() || state.leader == NO_LEADER {
            return;
        }
        let (target, staying) = (state.target(), without(&state.isr, &state.removing));
        let copies = without(&state.isr, &state.adding).len();
        let copies = copies.max(self.rules.min_isr).min(target.len());
        let is_copied = |id: &i32| !state.adding.contains(id) || staying.contains(id);
        let can_lead = candidates.choose(&target, &staying).is_some();
        if target.iter().all(is_copied) && staying.len() >= copies && can_lead {
            self.settle(target, candidates);
        }
    }

    /// Returns false, and changes nothing, if the old replicas alone would be too few complete copies.
    pub(in crate::control) fn cancel_move(&mut self, candidates: &Candidates) -> bool {
        let state = self.state();
        let lists = [
            &state.isr,
            &state.eligible_leaders,
            &state.last_eligible_leaders,
        ];
        let best = lists.into_iter().find(|ids| !ids.is_empty());
        let complete = [&state.isr[..], &state.eligible_leaders].concat();
        let copies = self.rules.min_isr.min(state.settled()).min(complete.len());
        let is_clean = best.is_none_or(|ids| !without(ids, &state.adding).is_empty())
            && without(&complete, &state.adding).len() >= copies;
        if is_clean {
            self.settle(without(&state.replicas, &state.adding), candidates);
        }
        is_clean
    }

    /// The replicas for an unclean election. A new one may be nearly empty, so it counts only if no old one will return.
    pub(super) fn last_resorts(&self, candidates: &Candidates) -> Vec<i32> {
        let state = self.state();
        let old = without(&state.replicas, &state.adding);
        match old
            .iter()
            .all(|id| candidates.leaving.contains(id) && !candidates.active.contains(id))
        {
            true => state.replicas.clone(),
            false => old,
        }
    }

    fn settle(&mut self, replicas: Vec<i32>, candidates: &Candidates) {
        let state = self.after.to_mut();
        let gone = without(&state.replicas, &replicas);
        (state.adding, state.removing) = (Vec::new(), Vec::new());
        state.last_eligible_leaders.retain(|id| !gone.contains(id));
        if gone.contains(&state.leader) {
            state.leader = NO_LEADER;
        }
        let isr = without(&state.isr, &gone);
        self.set_replicas(replicas, None);
        self.set_isr(isr);
        self.elect(candidates);
    }

    /// Each replica keeps its directory. `image` has those of new replicas.
    fn set_replicas(&mut self, replicas: Vec<i32>, image: Option<&MetadataImage>) {
        let state = self.after.to_mut();
        let directory = |id: &i32| match state.replicas.iter().position(|old| old == id) {
            Some(at) => state.directories.get(at).copied(),
            None => image?.broker(*id)?.directories.first().copied(),
        };
        let directories = replicas.iter().map(|id| directory(id).unwrap_or_default());
        state.directories = directories.collect();
        state.replicas = replicas;
    }
}
