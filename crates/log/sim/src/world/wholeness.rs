//! How far a cluster has healed.

use super::World;
use crate::limits::{MIN_ISR, PARTITIONS, REPLICAS};
use crate::member::Phase;
use crate::process::Process;

impl World {
    /// True if the last wipe is repaired, so that every entry and record has a copy on another disk.
    pub(super) fn can_spare_a_disk(&self) -> bool {
        let history = &self.shared.history;
        let directories = Vec::from_iter(self.machines.iter().map(|it| it.identity.directory));
        let voters = &history.fold.quorum.voters;
        let brokers = history.fold.image.brokers();
        let registered = Vec::from_iter(brokers.flat_map(|broker| &broker.directories));
        voters.len() == self.voters
            && history.states().count() > 0
            && (voters.iter()).all(|voter| directories.contains(&voter.voter_directory_id))
            && directories.iter().all(|it| registered.contains(&it))
            && (history.states()).all(|(_, it)| it.isr.len() + it.eligible_leaders.len() >= MIN_ISR)
    }

    /// One wipe alone never leads here: another replica must have left the ELR too.
    pub(super) fn needs_operator(&self) -> bool {
        let history = &self.shared.history;
        let has_no_candidate = history.states().any(|(_, it)| {
            it.isr.len() + it.eligible_leaders.len() + it.last_eligible_leaders.len() == 0
        });
        has_no_candidate && history.has_missed_epoch && self.report.wipes > 0
    }

    pub(super) fn all_serve(&self) -> bool {
        let serves = |process: &&Process| {
            let broker = self.shared.history.fold.image.broker(process.member.id());
            process.member.phase == Phase::Serving
                && broker.is_some_and(|it| {
                    it.is_active() && it.incarnation == process.member.incarnation
                })
        };
        self.processes().filter(serves).count() == self.machines.len()
    }

    /// True if all nodes serve and are healthy, all voters vote, and all replicas are in sync.
    pub(super) fn is_whole(&self) -> bool {
        let history = &self.shared.history;
        let in_sync = history
            .states()
            .filter(|(_, it)| it.isr.len() == REPLICAS && !it.is_moving());
        self.can_spare_a_disk()
            && self.all_serve()
            && history.fold.image.ailments().next().is_none()
            && self.processes().any(|it| it.quorum.is_active())
            && in_sync.count() == PARTITIONS as usize
    }

    /// True if every observer, voter and replica has everything, and nothing else.
    pub(super) fn is_equal(&self) -> bool {
        let history = &self.shared.history;
        let at = history.fold.image.at;
        let voters = self.processes().filter(|it| it.quorum.image().at == at);
        voters.count() == self.voters
            && self.processes().all(|Process { member, .. }| {
                let mut own = history
                    .states()
                    .filter(|(_, it)| it.replicas.contains(&member.id()));
                member.fold.image == history.fold.image
                    && own.all(|(index, _)| {
                        let (local, end) = (&member.locals[&index].real, history.end_of(index));
                        local.log.log_end() == end && local.replica.high_watermark() == end
                    })
            })
    }
}
