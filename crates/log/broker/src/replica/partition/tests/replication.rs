//! Tests replicas on in-memory disks. The test carries their messages, and does the work of the sync threads.

use std::cell::RefCell;

use arc_swap::ArcSwap;
use mainstem_metadata::MetadataImage;
use mainstem_protocol::batch::batches;
use mainstem_replication::{Altered, Assignment, FetchOutcome};
use mainstem_storage::{Verification, validate_produced};

use super::*;
use crate::replica::partition::{
    Follower, FollowerPosition, ForDisk, Marker, Mismatch, PartitionError,
};

struct Holder {
    id: i32,
    disk: MemDisk,
    partition: Arc<Partition>,
}

fn assignment(leader: i32, leader_epoch: i32, isr: &[i32]) -> Assignment {
    Assignment {
        leader: Some(leader),
        leader_epoch,
        partition_epoch: leader_epoch,
        replicas: vec![1, 2, 3],
        isr: isr.to_vec(),
        min_isr: 2,
        is_recovering: false,
    }
}

fn elect(holders: &[&Holder], leader: i32, leader_epoch: i32, isr: &[i32]) {
    for holder in holders {
        holder.assign(&assignment(leader, leader_epoch, isr));
    }
}

impl Holder {
    fn open(id: i32, disk: MemDisk, config: LogConfig, high_watermark: i64) -> Self {
        let (dir, mode) = (PathBuf::from("/data/orders-0"), OpenMode::default());
        let (mut log, _) = Log::open(Arc::new(disk.clone()), dir, config, mode, 0).expect("a log");
        let ticket = log.sync_ticket();
        ticket.sync().expect("synced");
        log.on_synced(&ticket);
        let name = (Str::from_static("orders"), Uuid::default(), 0);
        let queue = Arc::new(SyncQueue::new(Arc::new(Wakeups::new(1))));
        let start = ReplicaStart::Idle {
            high_watermark,
            lag_ms_max: 30_000,
        };
        let partition = Arc::new(Partition::new(name, start, log, Durability::Disk, queue));
        Self {
            id,
            disk,
            partition,
        }
    }

    fn new(id: i32) -> Self {
        Self::open(id, MemDisk::new(), LogConfig::default(), 0)
    }

    fn assign(&self, assignment: &Assignment) {
        self.partition
            .assign(self.id, Some(assignment), &MetadataImage::default());
    }

    fn leads(&self) -> Leadership {
        self.partition.leadership().expect("it leads")
    }

    fn sync(&self) {
        if let Some(ticket) = self.partition.begin_sync() {
            self.partition
                .end_sync(&ticket, self.partition.sync(&ticket));
        }
    }

    fn produce(&self, values: &[&[u8]]) {
        values.iter().for_each(|value| append(&self.leads(), value));
        self.sync();
    }

    fn position(&self) -> Option<FollowerPosition> {
        let epoch = self.partition.followed().expect("it follows").leader_epoch;
        now(self.partition.position(epoch)).map(|it| it.expect("online").0)
    }

    /// One Fetch, without the sync. Returns the recovery points that a repair stored.
    fn fetch(&self, leader: &Self) -> Vec<i64> {
        let (position, leader) = (self.position().expect("synced"), leader.leads());
        let follower = Follower {
            id: self.id,
            broker_epoch: None,
        };
        let stored = RefCell::new(Vec::new());
        let checkpoint = || {
            stored
                .borrow_mut()
                .extend(self.partition.checkpoint().map(|it| it.recovery_point));
            Ok(())
        };
        let done = match leader
            .serve(follower, &position, &ArcSwap::default())
            .expect("served")
        {
            FetchOutcome::Diverging(end) => {
                self.partition
                    .repair(&position.fetch, Mismatch::Diverging(end), checkpoint)
            }
            FetchOutcome::Batches(_) => {
                let read = leader
                    .read_for_follower((position.fetch.offset, 1 << 20, true), ForDisk::Waits);
                let (records, offsets) = read.expect("readable").expect("it may wait");
                self.partition
                    .append_fetched(&position.fetch, &records, offsets.high_watermark)
            }
        };
        done.expect("carried out");
        stored.into_inner()
    }

    fn catch_up(&self, leader: &Self) {
        for _ in 0..20 {
            self.fetch(leader);
            self.sync();
        }
        assert_eq!(self.bytes(), leader.bytes());
    }

    fn bytes(&self) -> Vec<Bytes> {
        let state = self.partition.lock();
        let (mut from, mut all) = (state.local.log.log_start(), Vec::new());
        while from < state.local.log.log_end() {
            let slice = state
                .local
                .log
                .read(from, i64::MAX, 1 << 20, true)
                .expect("readable");
            all.extend(batches(&slice.bytes).map(|it| it.expect("a batch").1));
            from = slice.next_offset;
        }
        all
    }

    fn offsets(&self) -> (i64, i64) {
        offsets(&self.partition)
    }
}

#[test]
fn a_record_is_committed_once_every_replica_in_the_isr_has_synced_it() {
    let [one, two] = [1, 2].map(Holder::new);
    elect(&[&one, &two], 1, 0, &[1, 2]);
    let parked = Arc::new(FetchWait::new(HERE));
    one.leads().park(&parked);
    one.produce(&[b"1"]);
    assert_eq!(now(parked.moved()), Some(()));
    let committed = one.leads().committed(1, HERE);
    two.fetch(&one);
    assert_eq!(two.position(), None, "it reports only what is durable");
    assert_eq!(one.leads().follower_lags(), [(2, 1), (3, 1)]);
    // The newest epoch ends above the high watermark, so the follower doesn't diverge.
    assert_eq!(one.leads().end_of_epoch(0).ok(), Some(Some((0, 1))));
    two.sync();
    assert_eq!(one.offsets(), (0, 1));
    two.fetch(&one);
    assert_eq!((now(committed), two.offsets()), (Some(Ok(())), (1, 1)));
}

#[test]
fn waits_fail_when_the_isr_gets_too_small_or_the_epoch_ends() {
    let one = Holder::new(1);
    elect(&[&one], 1, 0, &[1, 2]);
    one.produce(&[b"1"]);
    let (old, waits) = (one.leads(), one.leads().committed(1, HERE));
    one.assign(&Assignment {
        partition_epoch: 1,
        ..assignment(1, 0, &[1])
    });
    assert_eq!(
        now(waits),
        Some(Err(ErrorCode::NotEnoughReplicasAfterAppend))
    );
    elect(&[&one], 1, 2, &[1, 2]);
    let waits = one.leads().committed(1, HERE);
    elect(&[&one], 1, 3, &[1, 2]);
    for waits in [waits, old.committed(0, HERE)] {
        assert_eq!(now(waits), Some(Err(ErrorCode::NotLeaderOrFollower)));
    }
    assert!(matches!(old.offsets(), Err(PartitionError::NotLeader)));
}

#[test]
fn a_restarted_replica_that_is_elected_shows_only_its_stored_high_watermark() {
    let one = Holder::new(1);
    elect(&[&one], 1, 0, &[1, 2]);
    one.produce(&[b"1", b"2", b"3"]);
    one.disk
        .sync_dir("/".as_ref())
        .expect("the data directory is durable");
    let one = Holder::open(1, one.disk.crash(0), LogConfig::default(), 1);
    assert!(one.partition.leadership().is_none());
    elect(&[&one], 1, 1, &[1, 2]);
    let (slice, _) = one.leads().read(0, 1 << 20, true).expect("readable");
    assert_eq!((slice.next_offset, one.offsets()), (1, (1, 3)));
    assert_eq!(
        one.leads().check_caught_up(),
        Err(ErrorCode::OffsetNotAvailable)
    );
}

#[test]
fn followers_truncate_at_the_right_place_after_two_elections_without_a_record() {
    let [one, two, three] = [1, 2, 3].map(Holder::new);
    let all = [&one, &two, &three];
    elect(&all, 1, 0, &[1, 2, 3]);
    one.produce(&[b"1"]);
    three.catch_up(&one);
    one.produce(&[b"2"]);
    two.catch_up(&one);
    one.produce(&[b"3"]);
    elect(&all, 2, 1, &[1, 2, 3]);
    elect(&all, 3, 2, &[1, 2, 3]);
    one.partition.checkpoint();
    assert_eq!(one.fetch(&three), [1], "the recovery point was lowered");
    assert_eq!(two.fetch(&three), [0; 0], "no checkpoint has its tail");
    assert_eq!([one.offsets().1, two.offsets().1], [1, 1]);
    three.produce(&[b"4", b"5"]);
    one.catch_up(&three);
    two.catch_up(&three);
    assert_eq!(three.offsets(), (3, 3));
}

#[test]
fn a_stale_response_and_a_stale_sync_change_nothing() {
    let [one, two] = [1, 2].map(Holder::new);
    elect(&[&one, &two], 1, 0, &[1, 2]);
    one.produce(&[b"1"]);
    let late = two.position().expect("synced").fetch;
    elect(&[&one, &two], 2, 1, &[1, 2]);
    let appended = two.partition.append_fetched(&late, &one.bytes()[0], 1);
    assert!(matches!(appended, Err(PartitionError::Outdated)));
    one.partition.sync_soon();
    let ticket = one.partition.begin_sync().expect("something to sync");
    one.fetch(&two);
    two.produce(&[b"2"]);
    one.fetch(&two);
    let before = one.disk.operations();
    one.partition.end_sync(&ticket, one.partition.sync(&ticket));
    assert_eq!((one.disk.operations(), one.position()), (before, None));
    one.sync();
    one.catch_up(&two);
    assert_eq!(one.partition.queue.undurable_bytes(), 0);
}

#[test]
fn gaps_markers_transactions_and_repeated_sequences_are_copied_byte_for_byte() {
    let config = LogConfig {
        compact: true,
        segment_bytes: 200,
        ..LogConfig::default()
    };
    let [one, two, three] = [1, 2, 3].map(|id| Holder::open(id, MemDisk::new(), config.clone(), 0));
    elect(&[&one, &two, &three], 1, 0, &[1, 2]);
    let produce = |holder: &Holder, producer_id, producer_epoch, base_sequence, transactional| {
        let options = BatchOptions {
            producer_id,
            producer_epoch,
            base_sequence,
            transactional,
            ..BatchOptions::default()
        };
        let mut builder = BatchBuilder::new(options);
        builder.append(1, Some(b"key"), Some(b"value"), &[]);
        let batch = validate_produced(builder.build().expect("a batch"), &config, 1);
        let batch = batch.expect("valid").verified(Verification::NotNeeded);
        holder.leads().append(&batch, 1).expect("appended").0
    };
    for sequence in 0..8 {
        produce(&one, 7, 0, sequence, false);
    }
    produce(&one, 7, 1, 0, false);
    produce(&one, 8, 0, 0, true);
    let marker = Marker {
        producer_id: 8,
        producer_epoch: 0,
        coordinator_epoch: 0,
        is_commit: false,
        transaction_version: 0,
        decided_ms: None,
    };
    one.leads().append_marker(&marker).expect("appended");
    produce(&one, 9, 0, 0, true);
    one.sync();
    two.catch_up(&one);
    for holder in [&one, &two] {
        let mut pass = super::compaction::begin(&holder.partition);
        while pass.step().expect("compacted").is_some() {}
    }
    assert!(one.bytes().len() < 12, "compaction has left gaps");
    assert_eq!(two.bytes(), one.bytes());
    three.catch_up(&one);
    elect(&[&three], 3, 1, &[2, 3]);
    assert!(produce(&three, 7, 1, 0, false).duplicate);
    let offsets = three.leads().offsets().expect("online");
    assert_eq!((offsets.last_stable, offsets.high_watermark), (11, 12));
}

#[test]
fn a_response_to_alter_partition_after_the_next_election_is_ignored() {
    let one = Holder::new(1);
    one.assign(&Assignment {
        is_recovering: true,
        ..assignment(1, 0, &[1])
    });
    assert!(one.partition.review_isr(&MetadataImage::default()));
    let sent = one.partition.proposal().expect("it reports its recovery");
    elect(&[&one], 1, 1, &[1]);
    let done = Altered::Done {
        isr: vec![1, 2],
        partition_epoch: 9,
    };
    assert!(!one.partition.on_altered(&sent, &done));
    let batch = BatchBuilder::new(BatchOptions::default());
    let refused = one
        .leads()
        .append_internal(one_record(batch), Conditions::default());
    assert!(matches!(refused, Err(PartitionError::NotEnoughReplicas)));
}

fn one_record(mut builder: BatchBuilder) -> Bytes {
    builder.append(1, None, Some(b"1"), &[]);
    builder.build().expect("a batch")
}

#[test]
fn a_read_for_a_follower_is_dropped_if_the_log_is_truncated_meanwhile() {
    let [one, two] = [1, 2].map(Holder::new);
    elect(&[&one, &two], 1, 0, &[1, 2]);
    one.produce(&[b"old"]);
    let deposed = one.leads();
    let read = deposed.read_checked((0, 1 << 20, true), |span| {
        elect(&[&one, &two], 2, 1, &[1, 2]);
        two.produce(&[b"new"]);
        one.catch_up(&two);
        Ok(span.read()?.map(|slice| Some(slice.bytes)))
    });
    assert!(matches!(read, Err(PartitionError::NotLeader)), "{read:?}");
}
