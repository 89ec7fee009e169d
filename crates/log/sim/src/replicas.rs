//! Drives one real replica and its log: roles, appends, syncs, and both sides of a follower's Fetch.

use mainstem_metadata::MetadataImage;
use mainstem_protocol::{ErrorCode, Uuid};
use mainstem_replication::{Assignment, Change, Ends, EpochEnd, Repair, Replica, Safety, Served};
use mainstem_storage::disk::MemDisk;
use mainstem_storage::{AppendError, Log, SyncTicket, validate_fetched};

use crate::clients::{Client, append_plain};
use crate::history::History;
use crate::limits::{FETCH_BYTES, IDLE_FETCH_MS, REPLICA_CLOCK, TOPIC, TRIAL_CUTS};
use crate::log_files::{self, Checkpoint};
use crate::schedule::{Fetched, Host, Packet, ReplicaFetch, Schedule};
use crate::shared::Shared;
use crate::stop::{Stop, ensure};

#[derive(Debug)]
pub(crate) struct Local {
    index: i32,
    pub(crate) log: Log,
    pub(crate) replica: Replica,
    pub(crate) stored: Checkpoint,
    disk: MemDisk,
    /// Only a leader has one.
    client: Option<Client>,
    trial_cuts: u32,
    /// The node that it follows.
    leader: Option<i32>,
    next_fetch_ms: i64,
    ticket: Option<SyncTicket>,
    /// The history has seen everything below this offset.
    checked: i64,
}

impl Local {
    pub(crate) fn open(disk: MemDisk, index: i32, stored: Checkpoint) -> Result<Self, Stop> {
        let mut log = log_files::open(disk.clone(), index, stored)?;
        log.flush().map_err(Stop::disk)?;
        Ok(Self {
            index,
            replica: Replica::recovered(stored.high_watermark, &ends(&log)),
            stored,
            disk,
            client: None,
            trial_cuts: 0,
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
                history
                    .partition(self.index)
                    .note_leader(epoch, incarnation)?;
                self.log.begin_epoch(epoch);
                let client = Client::of(self.index, history.workload, &self.log)?;
                (self.leader, self.client) = (None, Some(client));
            }
            Some(Change::Follow { leader }) => {
                (self.leader, self.client, self.next_fetch_ms) = (leader, None, 0);
            }
            None => {}
        }
        let state = topic.and_then(|it| it.partition(self.index));
        let is_current = image
            .broker(id)
            .is_some_and(|it| it.incarnation == incarnation);
        if is_current
            && state.is_some_and(|it| !it.replicas.contains(&id))
            && self.log.log_end() > 0
        {
            history.departures += 1;
            return self.depart();
        }
        Ok(())
    }

    /// A replica that has moved away loses its log.
    fn depart(&mut self) -> Result<(), Stop> {
        (
            self.stored.recovery_point,
            self.stored.high_watermark,
            self.checked,
        ) = (0, 0, 0);
        self.log.restart_at(0, 0).map_err(Stop::disk)?;
        self.replica = Replica::recovered(0, &ends(&self.log));
        self.checkpoint();
        Ok(())
    }

    pub(crate) fn tick(&mut self, image: &MetadataImage, now_ms: i64) {
        let ends = ends(&self.log);
        self.replica.tick((&ends, image), now_ms * REPLICA_CLOCK);
    }

    /// Handles one request of a client, if this replica leads.
    pub(crate) fn produce(&mut self, shared: &mut Shared) -> Result<(), Stop> {
        let (log, schedule, history) = (&mut self.log, &mut shared.schedule, &mut shared.history);
        let waits_for_all = !schedule.happens(4);
        let Ok(epoch) = self.replica.admit(waits_for_all) else {
            return Ok(());
        };
        match self.client.as_mut().filter(|_| waits_for_all) {
            Some(Client::Producer(it)) => it.send(log, epoch, &mut history.acknowledged),
            Some(Client::Coordinated(it)) if schedule.happens(3) => {
                it.send(log, epoch, &mut history.told, schedule)
            }
            Some(Client::Admin) if schedule.happens(12) => {
                let offset = self.replica.high_watermark() - schedule.below(12);
                let committed = history.partition(self.index);
                committed.start = committed.start.max(offset);
                self.delete_before(offset)
            }
            _ => append_plain(log, epoch, schedule),
        }
    }

    fn delete_before(&mut self, offset: i64) -> Result<(), Stop> {
        let upto = self.replica.high_watermark();
        if offset.min(upto) <= self.log.log_start() {
            return Ok(());
        }
        let moved = self.log.move_log_start(offset.min(upto), upto);
        moved.map_err(Stop::disk)?;
        if self.log.storable_start() < self.log.log_start() {
            // A broker waits for the running flush, and then for its own.
            self.end_ticket()?;
            self.log.flush().map_err(Stop::disk)?;
        }
        self.checkpoint();
        let removed = self.log.apply_retention(0, upto).map_err(Stop::disk)?;
        removed.remove().map_err(Stop::disk)
    }

    pub(crate) fn checkpoint(&mut self) {
        self.stored = Checkpoint {
            log_start: self.log.storable_start(),
            recovery_point: self.log.flushed_end(),
            high_watermark: self.replica.high_watermark(),
        };
    }

    pub(crate) fn needs_sync(&self) -> bool {
        self.log.needs_flush()
    }

    /// Returns false if a sync is running already.
    pub(crate) fn start_sync(&mut self) -> bool {
        let is_free = self.ticket.is_none();
        self.ticket.get_or_insert_with(|| self.log.sync_ticket());
        is_free
    }

    pub(crate) fn finish_sync(&mut self, schedule: &mut Schedule) -> Result<(), Stop> {
        self.end_ticket()?;
        self.try_power_cut(schedule)
    }

    fn end_ticket(&mut self) -> Result<(), Stop> {
        let Some(ticket) = self.ticket.take() else {
            return Ok(());
        };
        if self.log.is_current(&ticket) {
            ticket.sync().map_err(Stop::disk)?;
        }
        self.log.on_synced(&ticket);
        Ok(())
    }

    /// A random power cut hardly ever hits the moments after a truncation, so a copy of the disk gets one.
    fn try_power_cut(&mut self, schedule: &mut Schedule) -> Result<(), Stop> {
        if self.trial_cuts == 0 {
            return Ok(());
        }
        self.trial_cuts -= 1;
        let copy = self.disk.crash(schedule.dice.bits());
        let (index, stored) = (self.index, self.stored);
        let replayed = log_files::replay(&copy, |it| (it == index).then_some(stored));
        let survivor = replayed.and_then(|_| log_files::open(copy, index, stored));
        let survivor = survivor.map_err(Stop::violation)?;
        log_files::check_survivor(&self.log, &survivor, self.stored.high_watermark)
    }

    /// Moves the high watermark. Every batch below it counts as acknowledged.
    pub(crate) fn advance(&mut self, shared: &mut Shared) -> Result<(), Stop> {
        self.replica.advance(&ends(&self.log));
        let (history, high_watermark) = (&mut shared.history, self.replica.high_watermark());
        let checked = std::mem::replace(&mut self.checked, high_watermark);
        if checked != high_watermark {
            history.check_replica(self.index, &self.log, checked..high_watermark)?;
        }
        let (committed, acknowledged) = (
            &history.partitions[self.index as usize],
            &mut history.acknowledged,
        );
        match &mut self.client {
            Some(Client::Producer(it)) => it.respond(
                high_watermark,
                (committed, acknowledged),
                &mut shared.schedule,
            ),
            Some(Client::Coordinated(it)) => it.respond(high_watermark, &mut history.told),
            Some(Client::Admin) | None => Ok(()),
        }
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
        let (log_start, log_end) = (ends.log_start, ends.log_end);
        Ok(match served {
            Err(ErrorCode::OffsetOutOfRange) => Fetched::OutOfRange(log_start..log_end),
            Err(code) => Fetched::Failed(code),
            Ok(Served::Diverging(end)) => Fetched::Diverging(end),
            Ok(Served::Batches(_)) => {
                let slice = log.read(request.fetch.offset, log_end, FETCH_BYTES as usize, true);
                Fetched::Batches {
                    bytes: slice.map_err(Stop::disk)?.bytes,
                    log_start,
                    high_watermark: self.replica.high_watermark(),
                }
            }
        })
    }

    pub(crate) fn on_fetched(
        &mut self,
        sent: &ReplicaFetch,
        fetched: Fetched,
        shared: &mut Shared,
    ) -> Result<(), Stop> {
        let (before, now_ms) = (ends(&self.log), shared.schedule.now_ms);
        if !(self.replica).awaits(&sent.fetch, &before, self.log.last_batch_epoch()) {
            return Ok(());
        }
        self.next_fetch_ms = now_ms + IDLE_FETCH_MS;
        let repair = match fetched {
            Fetched::Failed(code) => {
                ensure!(code.is_retriable(), "a follower got {code:?}");
                None
            }
            Fetched::OutOfRange(leaders) => Repair::of_range(leaders, &before),
            Fetched::Diverging(leaders) => {
                let own = end_of(&self.log, leaders.epoch);
                Some(Repair::of_divergence(leaders, own, &before))
            }
            Fetched::Batches {
                bytes,
                log_start,
                high_watermark,
            } => {
                let batches = validate_fetched(&bytes, sent.fetch.leader_epoch);
                for batch in batches.map_err(Stop::violation)? {
                    match self.log.append_as_follower(&batch, 0) {
                        // A leader orders the repair only once its high watermark has left its log start. Until then a broker retries.
                        Err(AppendError::BelowEnd { .. }) if high_watermark == log_start => {
                            return Ok(());
                        }
                        appended => appended.map_err(Stop::disk)?,
                    }
                }
                if !bytes.is_empty() {
                    self.next_fetch_ms = now_ms;
                    self.try_power_cut(&mut shared.schedule)?;
                }
                self.replica.on_fetched(high_watermark, &ends(&self.log));
                self.delete_before(log_start)?;
                None
            }
        };
        repair.map_or(Ok(()), |repair| self.repair(repair, &mut shared.history))
    }

    fn repair(&mut self, repair: Repair, history: &mut History) -> Result<(), Stop> {
        let ceiling = repair.ceiling(|offset| self.log.end_before(offset));
        self.stored.lower_to(ceiling.map_err(Stop::disk)?);
        match repair {
            Repair::TruncateTo(offset) => {
                self.log.truncate_to(offset, 0).map_err(Stop::disk)?;
                self.trial_cuts = TRIAL_CUTS;
                history.truncations += 1;
            }
            Repair::RestartAt(offset) => {
                self.stored.log_start = self.stored.log_start.min(offset);
                self.log.restart_at(offset, 0).map_err(Stop::disk)?;
                self.stored.log_start = offset;
                history.restarts += 1;
            }
        }
        self.replica.on_repaired(&ends(&self.log));
        self.next_fetch_ms = 0;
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
