//! A real log and its backup, on a store that refuses, loses responses and lies. Rounds die after any step, and deposed nodes go on.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use futures::TryStreamExt;
use mainstem_backup::head_store::{self, UploadResult};
use mainstem_backup::restore::download;
use mainstem_backup::*;
use mainstem_metadata::{Changed, MetadataImage};
use mainstem_protocol::Uuid;
use mainstem_protocol::batch::*;
use mainstem_protocol::messages::{MetadataRecord, PartitionRecord, TopicRecord};
use mainstem_stdx::SeededRng;
use mainstem_storage::disk::MemDisk;
use mainstem_storage::{
    CompactionLimits, CompactionStep, Log, LogConfig, OpenMode, validate_internal,
};

const ID: (Uuid, i32) = (Uuid([7; 16]), 0);
const CLUSTER: &str = "cluster";
const STEPS: usize = 250;
/// A step takes a second.
const KEPT_MS: i64 = 20_000;

/// By offset: the key, and the value.
type View = BTreeMap<i64, (u8, Option<u8>)>;

struct World {
    rng: SeededRng,
    policy: RetentionPolicy,
    log: Log,
    epoch: i32,
    now_ms: i64,
    complete_ms: i64,
    image: MetadataImage,
    /// What a deposed controller believes.
    stale: MetadataImage,
    memory: Arc<MemStore>,
    store: Arc<dyn BackupStore>,
    committed: View,
    open: BTreeMap<i64, View>,
    /// The offsets at which no transaction was open.
    calm: Vec<i64>,
    start: i64,
    /// What each complete point must have.
    promised: BTreeMap<BackupEpoch, View>,
}

struct Reads<'a>(Mutex<&'a mut Log>);

impl UploadSource for Reads<'_> {
    fn read(&self, offsets: Range<i64>) -> StoreFuture<'_, Read> {
        let slice = self
            .0
            .lock()
            .unwrap()
            .read(offsets.start, offsets.end, 300, true)
            .unwrap();
        Box::pin(async { Ok(Read::Batches(slice)) })
    }
}

fn finish<T>(work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        if let Poll::Ready(done) = work.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return done;
        }
    }
}

impl World {
    fn new(seed: u64) -> Self {
        let policies = [
            RetentionPolicy::Plain,
            RetentionPolicy::Compacted {
                delete_retention_ms: 4_000,
            },
            RetentionPolicy::Tiered {
                retention_ms: -1,
                retention_bytes: -1,
                first_held: i64::MAX,
            },
        ];
        let (policy, memory) = (policies[seed as usize % 3], Arc::new(MemStore::default()));
        let config = LogConfig {
            segment_bytes: 700,
            retention_bytes: 3_000,
            compact: policy == policies[1],
            delete_retention_ms: 4_000,
            ..LogConfig::default()
        };
        let mut world = Self {
            rng: SeededRng::new(seed),
            policy,
            log: Log::open(
                Arc::new(MemDisk::new()),
                "/log".into(),
                config,
                OpenMode::default(),
                0,
            )
            .unwrap()
            .0,
            epoch: 0,
            now_ms: 0,
            complete_ms: 0,
            image: MetadataImage::default(),
            stale: MetadataImage::default(),
            store: memory.clone(),
            memory,
            committed: View::new(),
            open: BTreeMap::new(),
            calm: Vec::new(),
            start: 0,
            promised: BTreeMap::new(),
        };
        world.commit([
            TopicRecord {
                name: "orders".into(),
                topic_id: ID.0,
            }
            .into(),
            PartitionRecord {
                partition_id: 0,
                topic_id: ID.0,
                ..PartitionRecord::default()
            }
            .into(),
        ]);
        world
    }

    fn commit(&mut self, records: impl IntoIterator<Item = MetadataRecord>) {
        for record in records {
            self.image.apply(&record, &mut Changed::default()).unwrap();
        }
    }

    fn head(&self) -> PartitionHead {
        head_store::head(&self.image, ID).unwrap_or_default()
    }

    fn step(&mut self) {
        self.now_ms += 1_000;
        let (mut rng, odds) = (
            SeededRng::new(self.rng.bits()),
            [8, 60, 2_000][self.rng.below(3) as usize],
        );
        // A listing of points that lies costs an old point, which the model would miss.
        self.memory.plan(move |request, key| {
            let kinds = if request == Request::List && key.starts_with("points") {
                2
            } else {
                3
            };
            rng.is_one_in(odds).then(|| {
                [Fault::Refuse, Fault::LoseResponse, Fault::Lie][rng.below(kinds) as usize]
            })
        });
        match self.rng.below(100) {
            0..50 => (0..self.rng.below(16)).for_each(|_| self.append()),
            50..70 => {
                let steps = self.rng.below(8);
                self.round(steps);
            }
            70..84 if self.log.config().compact => self.compact(),
            70..84 => self.retain(),
            84..90 => self.sweep(),
            90..93 => drop(finish(sweep(
                &self.store,
                CLUSTER,
                &self.stale,
                self.now_ms - KEPT_MS,
                VerifyDepth::Sizes,
            ))),
            93..97 => (self.stale, self.epoch) = (self.image.clone(), self.epoch + 1),
            97 if !self.log.config().compact => self.delete_records(),
            _ => self.lose_end(),
        }
        self.memory.plan(|_, _| None);
    }

    fn append(&mut self) {
        let (offset, producer) = (self.log.log_end(), i64::from(self.rng.below(3)) - 1);
        self.calm.extend(self.open.is_empty().then_some(offset));
        let batch = if self.open.contains_key(&producer) && self.rng.is_one_in(2) {
            let (written, commits) = (self.open.remove(&producer).unwrap(), self.rng.is_one_in(2));
            self.committed
                .extend(written.into_iter().filter(|_| commits));
            transaction_marker(
                (producer, 0),
                if commits {
                    ControlKind::Commit
                } else {
                    ControlKind::Abort
                },
                0,
                self.now_ms,
            )
        } else {
            let mut builder = BatchBuilder::new(BatchOptions {
                producer_id: producer,
                transactional: producer >= 0,
                ..BatchOptions::default()
            });
            let view = if producer < 0 {
                &mut self.committed
            } else {
                self.open.entry(producer).or_default()
            };
            for offset in offset..=offset + i64::from(self.rng.below(3)) {
                let (key, value) = (
                    self.rng.below(40) as u8,
                    Some(self.rng.bits() as u8).filter(|it| it % 3 > 0),
                );
                builder.append(
                    self.now_ms,
                    Some(&[key]),
                    value.as_ref().map(std::slice::from_ref),
                    &[],
                );
                view.insert(offset, (key, value));
            }
            builder.build()
        };
        let mut bytes = batch.unwrap().to_vec();
        patch_base_offset(&mut bytes, offset);
        patch_leader_epoch(&mut bytes, self.epoch);
        self.log
            .append_as_follower(&validate_internal(bytes.into(), 0).unwrap(), self.now_ms)
            .unwrap();
        self.log.on_committed(self.log.log_end());
        self.log.flush().unwrap();
    }

    /// Its controller dies after the upload and so many further steps.
    fn round(&mut self, steps: u32) {
        let (stamp, claim) = head_store::claim(head_store::stamp(&self.image));
        self.commit([claim]);
        let (cut, mut head) = (
            UploadCut::of(&self.log, self.log.log_end(), self.policy),
            self.head(),
        );
        let (promise, old_start) = (self.committed.clone().split_off(&self.start), head.start);
        self.append();
        let source = &Reads(Mutex::new(&mut self.log));
        let upload = Upload {
            key_prefix: KeyPrefix::new(&self.store, CLUSTER, ID),
            stamp,
            cut: &cut,
            source,
            now_ms: self.now_ms,
            complete_ms: self.complete_ms,
        };
        let is_complete = finish(upload.run(&mut head)).is_ok();
        assert!(!head.needs_time_repair(), "new uploads aren't read again");
        if steps > 0 {
            self.commit(head_store::advance(
                &self.image,
                &[UploadResult {
                    id: ID,
                    old_start,
                    head,
                }],
            ));
        }
        let name = PointName {
            cluster: CLUSTER.to_owned(),
            stamp,
            time_ms: self.now_ms,
            is_complete,
        };
        let point = RestorePoint {
            name,
            cluster_id: CLUSTER.to_owned(),
            image: self.image.clone(),
        };
        if steps > 1 && finish(point.store(&self.store)).is_ok() && is_complete {
            self.promised.insert(stamp, promise);
            self.complete_ms = self.now_ms;
        }
    }

    fn sweep(&mut self) {
        for loss in finish(sweep(
            &self.store,
            CLUSTER,
            &self.image,
            self.now_ms - KEPT_MS,
            VerifyDepth::Sizes,
        ))
        .unwrap_or_default()
        .losses
        {
            self.commit(head_store::note_loss(&self.image, &loss));
        }
    }

    fn retain(&mut self) {
        let (head, log) = (self.head(), &mut self.log);
        let upto = match self.policy {
            RetentionPolicy::Plain => log.log_end(),
            _ if head.is_continued_by(log.log_start()..log.log_end(), |it| {
                log.epochs().epoch_of(it)
            }) =>
            {
                head.released()
            }
            _ => 0,
        };
        log.apply_retention(self.now_ms, upto)
            .unwrap()
            .remove()
            .unwrap();
        if self.policy == RetentionPolicy::Plain {
            self.start = log.log_start();
        }
    }

    fn compact(&mut self) {
        let limits = CompactionLimits {
            key_map_bytes: 1 << 12,
            load_factor: 0.9,
            read_bytes: 1 << 12,
        };
        let mut pass = self.log.begin_compaction(
            &self.log.dirt(self.log.log_end(), self.now_ms),
            limits,
            self.now_ms,
        );
        loop {
            match pass.step().unwrap() {
                CompactionStep::Worked(_) => {}
                CompactionStep::Swap(replacement) => {
                    replacement.commit().unwrap();
                    self.log.replace(*replacement).unwrap().remove().unwrap();
                }
                CompactionStep::Done(offset) => return self.log.on_compacted(offset),
            }
        }
    }

    fn delete_records(&mut self) {
        let most = (self.log.log_end() - self.start) as u32 >> self.rng.below(5);
        self.start += i64::from(self.rng.below(most + 1));
        if self.policy != RetentionPolicy::Plain {
            self.commit(head_store::trim(&self.image, ID, self.start));
        }
        self.log.move_log_start(self.start, i64::MAX).unwrap();
    }

    /// An unclean election.
    fn lose_end(&mut self) {
        let floor = self.log.log_start().max(self.log.compacted_to());
        let Some(&end) = self
            .calm
            .iter()
            .rev()
            .nth(self.rng.below(6) as usize)
            .filter(|it| **it >= floor)
        else {
            return;
        };
        self.log.truncate_to(end, self.now_ms).unwrap();
        self.committed.split_off(&end);
        self.calm.retain(|it| *it < end);
        self.open.clear();
        self.epoch += 1;
    }

    /// Of a compacted log, only the last value of each key counts.
    fn essence(&self, view: &View) -> View {
        let last = BTreeMap::from_iter(view.iter().map(|(offset, (key, _))| (*key, *offset)));
        let mut view = view.clone();
        view.retain(|offset, (key, value)| {
            !self.log.config().compact || (last[key] == *offset && value.is_some())
        });
        view
    }

    async fn stored(&self, head: &PartitionHead) -> Result<View, BucketError> {
        let (key_prefix, mut view) = (KeyPrefix::new(&self.store, CLUSTER, ID), View::new());
        let (list, mut chunks) = (
            Manifest::of(&key_prefix, head).await?,
            download(&key_prefix, head, head.start),
        );
        while let Some(chunk) = chunks.try_next().await? {
            for records in chunk.committed(head.start, &list).map(Result::unwrap) {
                for record in records
                    .iter()
                    .map(Result::unwrap)
                    .filter(|it| it.offset >= head.start)
                {
                    assert!(
                        view.insert(
                            record.offset,
                            (record.key.unwrap()[0], record.value.map(|it| it[0]))
                        )
                        .is_none()
                    );
                }
            }
        }
        Ok(view)
    }

    async fn check(&self) -> Result<(), BucketError> {
        let mut names = PointName::list(&self.store, None).await?;
        names.retain(|it| it.is_complete);
        assert!(names.last().map(|it| &it.stamp) >= self.promised.keys().last());
        for name in names
            .iter()
            .filter(|it| it.time_ms >= self.now_ms - KEPT_MS || Some(*it) == names.last())
        {
            let head =
                head_store::head(&RestorePoint::load(&self.store, name).await?.image, ID).unwrap();
            if let Some(promise) = self.promised.get(&name.stamp) {
                let (found, promise) = (
                    self.essence(&self.stored(&head).await?),
                    self.essence(promise),
                );
                let wrong = found
                    .keys()
                    .chain(promise.keys())
                    .find(|it| found.get(it) != promise.get(it));
                assert_eq!(wrong, None, "{name:?} with {head:?}");
            }
        }
        let (tier, stored) = (
            self.start..self.log.log_start(),
            self.stored(&self.head()).await?,
        );
        assert!(
            stored.range(tier.clone()).eq(self.committed.range(tier)),
            "the tier differs"
        );
        Ok(())
    }

    /// Returns the number of pages.
    fn run(mut self) -> usize {
        for step in 0..STEPS {
            self.step();
            if step % 25 == 0 {
                finish(self.check()).unwrap();
            }
        }
        self.now_ms += 2 * KEPT_MS;
        self.round(u32::MAX);
        self.sweep();
        assert_eq!(self.complete_ms, self.now_ms);
        finish(self.check()).unwrap();
        // No garbage is left.
        let key_prefix = KeyPrefix::new(&self.store, CLUSTER, ID);
        let list = finish(Manifest::of(&key_prefix, &self.head())).unwrap();
        let paged = list.pages.iter().map(|it| {
            1 + finish(Manifest::load(&key_prefix, &it.1))
                .unwrap()
                .remote_segments
                .len()
        });
        let needed =
            1 + self.head().list.iter().len() + list.remote_segments.len() + paged.sum::<usize>();
        assert_eq!(self.memory.objects().len(), needed);
        list.pages.len()
    }
}

#[test]
fn every_kept_point_has_its_records_whatever_the_store_does() {
    let pages = super::seeds(24).map(|seed| {
        let run = std::panic::catch_unwind(|| World::new(seed).run());
        run.unwrap_or_else(|_| panic!("\nMAINSTEM_SIM_SEEDS=1@{seed} fails the bucket"))
    });
    let pages = Vec::from_iter(pages);
    assert!(pages.len() < 20 || pages.iter().any(|it| *it > 0));
}

#[test]
fn a_sweep_deletes_nothing_if_a_head_is_unreadable() {
    let mut world = World::new(1);
    for _ in 0..50 {
        world.step();
    }
    let mut record = head_store::put(ID, Some(&world.head()));
    let MetadataRecord::Config(config) = &mut record else {
        panic!("a head is a ConfigRecord");
    };
    config.value = Some("{\"start\":".into());
    world.commit([record]);
    let swept = finish(sweep(
        &world.store,
        CLUSTER,
        &world.image,
        i64::MAX,
        VerifyDepth::Sizes,
    ));
    assert!(matches!(swept, Err(BucketError::Metadata(_))));
}
