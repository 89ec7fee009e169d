//! Drives one real replica and its log: roles, appends, syncs, and both sides of a follower's Fetch.

use std::path::Path;
use std::sync::Arc;

use mainstem_metadata::MetadataImage;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::{ErrorCode, Uuid};
use mainstem_replication::{Assignment, Change, Ends, EpochEnd, Repair, Replica, Safety, Served};
use mainstem_storage::disk::Disk;
use mainstem_storage::{Log, LogConfig, OpenMode, SyncTicket, validate_fetched, validate_internal};

use crate::history::{History, Stop, ensure};
use crate::limits::{FETCH_BYTES, IDLE_FETCH_MS, REPLICA_CLOCK, TOPIC};
use crate::schedule::{Fetched, Host, Packet, ReplicaFetch, Schedule};

/// Small, so that logs have several segments.
const SEGMENT_BYTES: u64 = 4_096;

#[derive(Debug)]
pub(crate) struct Local {
    index: i32,
    pub(crate) log: Log,
    pub(crate) replica: Replica,
    /// The node that it follows.
    leader: Option<i32>,
    next_fetch_ms: i64,
    ticket: Option<SyncTicket>,
    /// The history has seen everything below this offset.
    checked: i64,
}

impl Local {
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        data_dir: &Path,
        index: i32,
        stored_high_watermark: i64,
    ) -> Result<Self, Stop> {
        let config = LogConfig {
            segment_bytes: SEGMENT_BYTES,
            ..LogConfig::default()
        };
        let dir = data_dir.join(format!("{TOPIC}-{index}"));
        let opened = Log::open(disk.clone(), dir, config, OpenMode::default(), 0);
        let (mut log, _) = opened.map_err(Stop::disk)?;
        disk.sync_dir(data_dir).map_err(Stop::disk)?;
        let ticket = log.sync_ticket();
        ticket.sync().map_err(Stop::disk)?;
        log.on_synced(&ticket);
        Ok(Self {
            index,
            replica: Replica::recovered(stored_high_watermark, &ends(&log)),
            log,
            leader: None,
            next_fetch_ms: 0,
            ticket: None,
            checked: 0,
        })
    }

    /// Takes its role from a new image.
    pub(crate) fn follow(
        &mut self,
        image: &MetadataImage,
        (id, incarnation): (i32, Uuid),
        now_ms: i64,
        history: &mut History,
    ) -> Result<(), Stop> {
        let topic = image.topic(TOPIC);
        let assignment =
            topic.and_then(|it| Assignment::of(image, (it, self.index), (id, incarnation)));
        let (ends, now_ms) = (ends(&self.log), now_ms * REPLICA_CLOCK);
        let change = match assignment {
            Some(assignment) => self.replica.assign(id, &assignment, (&ends, image), now_ms),
            None => self.replica.suspend(),
        };
        match change {
            Some(Change::Lead { epoch }) => {
                history.note_leader((self.index, epoch), incarnation)?;
                self.log.begin_epoch(epoch);
                self.leader = None;
            }
            Some(Change::Follow { leader }) => (self.leader, self.next_fetch_ms) = (leader, 0),
            None => {}
        }
        Ok(())
    }

    pub(crate) fn tick(&mut self, image: &MetadataImage, now_ms: i64) {
        let ends = ends(&self.log);
        self.replica.tick((&ends, image), now_ms * REPLICA_CLOCK);
    }

    /// Appends a batch that no other equals, if this replica leads.
    pub(crate) fn produce(&mut self, schedule: &mut Schedule) -> Result<(), Stop> {
        let Ok(epoch) = self.replica.admit(!schedule.happens(4)) else {
            return Ok(());
        };
        let mut builder = BatchBuilder::new(BatchOptions::default());
        for _ in 0..=schedule.below(3) {
            builder.append(0, None, Some(&schedule.number().to_be_bytes()), &[]);
        }
        let batch = builder.build().map_err(Stop::violation)?;
        let batch = validate_internal(batch, 0).map_err(Stop::violation)?;
        let appended = self.log.append_as_leader(&batch, epoch, 0);
        appended.map(drop).map_err(Stop::disk)
    }

    /// Returns true if a sync has started.
    pub(crate) fn start_sync(&mut self) -> bool {
        let is_due = self.ticket.is_none() && self.log.durable_end() < self.log.log_end();
        if is_due {
            self.ticket = Some(self.log.sync_ticket());
        }
        is_due
    }

    pub(crate) fn finish_sync(&mut self) -> Result<(), Stop> {
        if let Some(ticket) = self.ticket.take().filter(|it| self.log.is_current(it)) {
            ticket.sync().map_err(Stop::disk)?;
            self.log.on_synced(&ticket);
        }
        Ok(())
    }

    /// Moves the high watermark. Every batch below it counts as acknowledged.
    pub(crate) fn advance(&mut self, history: &mut History) -> Result<(), Stop> {
        self.replica.advance(&ends(&self.log));
        let (checked, high_watermark) = (self.checked, self.replica.high_watermark());
        ensure!(
            high_watermark >= checked,
            "partition {} cut committed records",
            self.index
        );
        self.checked = high_watermark;
        history.check_replica(self.index, &self.log, checked..high_watermark)
    }

    pub(crate) fn fetch_when_due(
        &mut self,
        host: Host,
        broker: (i32, i64),
        schedule: &mut Schedule,
    ) {
        if schedule.now_ms >= self.next_fetch_ms
            && let Some(fetch) = self
                .replica
                .fetch(&ends(&self.log), self.log.last_batch_epoch())
            && let Some(leader) = self.leader.and_then(|id| schedule.hosts.get(&id).copied())
        {
            let request = ReplicaFetch {
                partition: self.index,
                follower: broker.0,
                broker_epoch: broker.1,
                fetch,
            };
            self.next_fetch_ms = schedule.now_ms + 2 * IDLE_FETCH_MS;
            schedule.send(host, leader, Packet::Fetch(request));
        }
    }

    pub(crate) fn serve(
        &mut self,
        request: &ReplicaFetch,
        image: &MetadataImage,
        now_ms: i64,
    ) -> Result<Fetched, Stop> {
        let (log, ends) = (&self.log, ends(&self.log));
        let served = self.replica.serve(
            (request.follower, Some(request.broker_epoch)),
            &request.fetch,
            (&ends, image),
            |epoch, _| end_of(log, epoch),
            now_ms * REPLICA_CLOCK,
        );
        self.replica.advance(&ends);
        let log_end = ends.log_end;
        Ok(match served {
            Err(ErrorCode::OffsetOutOfRange) => Fetched::OutOfRange { log_end },
            Err(code) => Fetched::Failed(code),
            Ok(Served::Diverging(end)) => Fetched::Diverging(end),
            Ok(Served::Batches(_)) => {
                let slice = log.read(request.fetch.offset, log_end, FETCH_BYTES as usize, true);
                Fetched::Batches {
                    bytes: slice.map_err(Stop::disk)?.bytes,
                    high_watermark: self.replica.high_watermark(),
                }
            }
        })
    }

    pub(crate) fn on_fetched(
        &mut self,
        sent: &ReplicaFetch,
        fetched: Fetched,
        now_ms: i64,
        history: &mut History,
    ) -> Result<(), Stop> {
        let before = ends(&self.log);
        if !(self.replica).awaits(&sent.fetch, &before, self.log.last_batch_epoch()) {
            return Ok(());
        }
        self.next_fetch_ms = now_ms + IDLE_FETCH_MS;
        let repair = match fetched {
            Fetched::Failed(code) => {
                ensure!(code.is_retriable(), "a follower got {code:?}");
                None
            }
            Fetched::OutOfRange { log_end } => Repair::of_range(0..log_end, &before),
            Fetched::Diverging(leaders) => {
                let own = end_of(&self.log, leaders.epoch);
                Some(Repair::of_divergence(leaders, own, &before))
            }
            Fetched::Batches {
                bytes,
                high_watermark,
            } => {
                let batches = validate_fetched(&bytes, sent.fetch.leader_epoch);
                for batch in batches.map_err(Stop::violation)? {
                    self.log.append_as_follower(&batch, 0).map_err(Stop::disk)?;
                    self.next_fetch_ms = now_ms;
                }
                self.replica.on_fetched(high_watermark, &ends(&self.log));
                None
            }
        };
        let repaired = match repair {
            None => return Ok(()),
            Some(Repair::TruncateTo(offset)) => self.log.truncate_to(offset, 0),
            Some(Repair::RestartAt(offset)) => self.log.restart_at(offset, 0),
        };
        repaired.map_err(Stop::disk)?;
        self.replica.on_repaired(&ends(&self.log));
        history.truncations += 1;
        history.has_changed = true;
        Ok(())
    }
}

fn ends(log: &Log) -> Ends {
    Ends {
        log_start: log.log_start(),
        durable_end: log.durable_end(),
        log_end: log.log_end(),
        safety: Safety::Disk,
    }
}

fn end_of(log: &Log, epoch: i32) -> Option<EpochEnd> {
    let found = log.epochs().end_of(epoch, log.log_end());
    found.map(|(epoch, end)| EpochEnd { epoch, end })
}
