//! The ISR as the controller has committed it, and the change that its leader has asked for (KIP-497).
//!
//! Invariant: until the outcome of a change is known, the members of both versions count. The controller may elect any of them.

use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::alter_partition_request::{BrokerState, PartitionData};
use mainstem_protocol::messages::alter_partition_response;

/// An AlterPartition request for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    pub leader_epoch: i32,
    pub partition_epoch: i32,
    /// Each member with its broker epoch, or -1. The controller refuses a member that has restarted since (KIP-903).
    pub isr: Vec<(i32, i64)>,
}

impl Proposal {
    pub fn to_request(&self, partition_index: i32) -> PartitionData {
        let members = self.isr.iter();
        let members = members.map(|&(broker_id, broker_epoch)| BrokerState {
            broker_id,
            broker_epoch,
        });
        PartitionData {
            partition_index,
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            new_isr_with_epochs: members.collect(),
            ..PartitionData::default()
        }
    }
}

/// The controller's response to a [`Proposal`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Altered {
    Done { isr: Vec<i32>, partition_epoch: i32 },
    Failed(ErrorCode),
}

impl From<alter_partition_response::PartitionData> for Altered {
    fn from(data: alter_partition_response::PartitionData) -> Self {
        match ErrorCode::from_code(data.error_code) {
            ErrorCode::None => Self::Done {
                isr: data.isr,
                partition_epoch: data.partition_epoch,
            },
            code => Self::Failed(code),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Isr {
    committed: Vec<i32>,
    partition_epoch: i32,
    pending: Option<Proposal>,
}

impl Isr {
    pub(crate) fn new(committed: Vec<i32>, partition_epoch: i32) -> Self {
        Self {
            committed,
            partition_epoch,
            pending: None,
        }
    }

    pub(crate) fn committed(&self) -> &[i32] {
        &self.committed
    }

    pub(crate) fn partition_epoch(&self) -> i32 {
        self.partition_epoch
    }

    pub(crate) fn pending(&self) -> Option<&Proposal> {
        self.pending.as_ref()
    }

    /// True for a member of either version.
    pub(crate) fn counts(&self, id: i32) -> bool {
        let mut pending = self.pending.iter().flat_map(|pending| &pending.isr);
        self.committed.contains(&id) || pending.any(|(member, _)| *member == id)
    }

    /// `None` while another change is pending.
    pub(crate) fn propose(&mut self, leader_epoch: i32, isr: Vec<(i32, i64)>) -> Option<Proposal> {
        if self.pending.is_some() {
            return None;
        }
        let partition_epoch = self.partition_epoch;
        self.pending = Some(Proposal {
            leader_epoch,
            partition_epoch,
            isr,
        });
        self.pending.clone()
    }

    /// Takes a newer version, from the image or from a response. The pending change is then done, or can't succeed any more.
    pub(crate) fn update(&mut self, isr: &[i32], partition_epoch: i32) {
        if partition_epoch > self.partition_epoch {
            *self = Self::new(isr.to_vec(), partition_epoch);
        }
    }

    /// Returns true if the proposal must be sent again.
    pub(crate) fn on_response(&mut self, sent: &Proposal, altered: &Altered) -> bool {
        if self.pending.as_ref() != Some(sent) {
            return false;
        }
        match altered {
            // A removal counts only once the image has it. The controller may have raised `min.insync.replicas` just before, and made the
            // removed replica an eligible leader. Under the old minimum, this leader would commit without it.
            Altered::Done { isr, .. } if self.committed.iter().any(|id| !isr.contains(id)) => {}
            // The controller keeps the epoch if the ISR is the same.
            Altered::Done {
                isr,
                partition_epoch,
            } if *partition_epoch >= self.partition_epoch => {
                *self = Self::new(isr.clone(), *partition_epoch);
            }
            Altered::Failed(ErrorCode::OperationNotAttempted | ErrorCode::IneligibleReplica) => {
                self.pending = None;
            }
            // The controller has a newer state, which may include this change. The image will show it.
            Altered::Done { .. }
            | Altered::Failed(
                ErrorCode::UnknownTopicOrPartition
                | ErrorCode::UnknownTopicId
                | ErrorCode::FencedLeaderEpoch
                | ErrorCode::InvalidUpdateVersion
                | ErrorCode::InvalidRequest
                | ErrorCode::NewLeaderElected,
            ) => {}
            Altered::Failed(_) => return true,
        }
        false
    }
}
