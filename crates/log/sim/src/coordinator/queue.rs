//! The leaders of one share-partition. Each reads the state, and then accepts records in any order.
//!
//! A leader must find every record that was confirmed as accepted, and none that nobody accepted.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use mainstem_coordinator::RequestId;
use mainstem_coordinator::share::state::{
    Operation, StateInput, StateRecord, StateReply, StoredStates,
};
use mainstem_coordinator::share::{
    DeliveryState, SharePartition, ShareState, StateBatch, StateWrite,
};
use mainstem_protocol::batch::{RecordRef, Records};
use mainstem_protocol::{ErrorCode, Str};

use super::{Simulated, TOPIC_ID, Told, batch_of, key_and_value};
use crate::schedule::Schedule;
use crate::stop::{Stop, ensure};

#[derive(Debug, Default)]
pub(crate) struct Queue {
    is_initialized: bool,
    /// The newest leader epoch, and the newest in which the state was read.
    elected: i32,
    loaded: Option<i32>,
    sent: BTreeSet<i64>,
    pub(crate) accepted: BTreeSet<i64>,
    /// Each request, and the records that were confirmed before it.
    in_flight: BTreeMap<RequestId, (Operation, BTreeSet<i64>)>,
}

impl Simulated for StoredStates {
    fn empty() -> Self {
        Self::new(3)
    }

    fn encode(records: &[StateRecord]) -> Bytes {
        batch_of(
            records
                .iter()
                .map(|it| it.encode(0).expect("the id is short")),
        )
    }

    fn decode(_: &Records, record: &RecordRef<'_>) -> Result<Option<StateRecord>, Stop> {
        let (key, value) = key_and_value(record);
        StateRecord::decode(key, value).map_err(Stop::violation)
    }

    fn request(
        id: RequestId,
        _: i32,
        told: &mut Told,
        schedule: &mut Schedule,
    ) -> Option<StateInput> {
        let queue = &mut told.queue;
        let operation = queue.next(schedule);
        queue
            .in_flight
            .insert(id, (operation.clone(), queue.accepted.clone()));
        let key = SharePartition {
            group: Str::from_static("workers"),
            topic_id: TOPIC_ID,
            partition: 0,
        };
        Some(StateInput::Request(id, key, operation))
    }

    fn check(id: RequestId, reply: Self::Reply, told: &mut Told) -> Result<(), Stop> {
        let queue = &mut told.queue;
        let (operation, confirmed) = queue
            .in_flight
            .remove(&id)
            .expect("a request has one reply");
        match (operation, reply) {
            (Operation::Initialize { .. }, Ok(_)) => queue.is_initialized = true,
            (Operation::Read { leader_epoch }, Ok(StateReply::State(state))) => {
                let found = completed(&state);
                ensure!(
                    confirmed.is_subset(&found),
                    "an accepted record is back in {state:?}"
                );
                ensure!(
                    found.is_subset(&queue.sent),
                    "a record is skipped in {state:?}"
                );
                queue.loaded = queue.loaded.max(Some(leader_epoch));
            }
            (Operation::Write(write), Ok(_)) => queue
                .accepted
                .extend(write.batches.iter().map(|it| it.first)),
            // The leader is fenced, or a deposed coordinator lacks its read.
            (
                _,
                Err(
                    ErrorCode::FencedLeaderEpoch
                    | ErrorCode::FencedStateEpoch
                    | ErrorCode::InvalidRequest,
                ),
            ) => queue.loaded = None,
            other => {
                return Err(Stop::Violation(format!(
                    "the share coordinator replied {other:?}"
                )));
            }
        }
        Ok(())
    }
}

impl Queue {
    fn next(&mut self, schedule: &mut Schedule) -> Operation {
        if !self.is_initialized {
            return Operation::Initialize {
                state_epoch: 1,
                start_offset: 0,
            };
        }
        let Some(leader_epoch) = self.loaded.filter(|_| !schedule.happens(4)) else {
            self.elected += 1;
            return Operation::Read {
                leader_epoch: self.elected,
            };
        };
        let mut open = (0..i64::MAX).filter(|offset| !self.accepted.contains(offset));
        let start_offset = open.clone().next().unwrap_or_default();
        let offset = open.nth(schedule.pick(4)).unwrap_or_default();
        self.sent.insert(offset);
        let batch = StateBatch {
            first: offset,
            last: offset,
            state: DeliveryState::Acknowledged,
            delivery_count: 1,
        };
        Operation::Write(StateWrite {
            state_epoch: 1,
            leader_epoch,
            start_offset,
            batches: vec![batch],
        })
    }
}

fn completed(state: &ShareState) -> BTreeSet<i64> {
    let batches = state.batches.iter().filter(|it| it.state.is_complete());
    (0..state.start_offset)
        .chain(batches.flat_map(|it| it.first..=it.last))
        .collect()
}
