//! Deletes expired points and the objects that no point needs, and checks that the newest heads have all of theirs.
//!
//! Within a generation, a head that has dropped an object never gets it back. So an object is garbage if the oldest point that is kept
//! doesn't lead to it, although it is no newer than that point. This stays true forever, so a deposed node's sweep harms nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use mainstem_metadata::MetadataImage;
use mainstem_stdx::lock;
use mainstem_storage::journal::LogId;

use crate::error::{BucketError, Loss};
use crate::head::PartitionHead;
use crate::head_store;
use crate::key_prefix::{BackupEpoch, KeyPrefix, ObjectRef};
use crate::limits::SWEEPS_IN_FLIGHT;
use crate::manifest::Manifest;
use crate::pack;
use crate::point::{PointName, RestorePoint};
use crate::store::BackupStore;

/// How a sweep checks the objects of the newest heads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VerifyDepth {
    Sizes,
    /// It downloads all of them.
    Checksums,
}

#[derive(Debug, Default)]
pub struct SweepResult {
    pub losses: Vec<Loss>,
    /// Why some garbage stays. A store with a retention policy refuses deletions.
    pub refusal: Option<BucketError>,
}

/// The size of each object, by its name in a folder.
type Listed = BTreeMap<String, u64>;

/// What the sweeps of all key prefixes share.
struct Sweep<'a> {
    store: &'a Arc<dyn BackupStore>,
    depth: VerifyDepth,
    /// No newer object is deleted.
    horizon: Option<BackupEpoch>,
    /// By their keys.
    packs: Listed,
    /// The packs that no head leads to so far.
    unmarked_packs: Mutex<Listed>,
    swept: Mutex<SweepResult>,
}

/// The heads that lead to one key prefix.
#[derive(Default)]
struct Roots {
    current: Option<(LogId, PartitionHead)>,
    older: Vec<PartitionHead>,
}

#[derive(Default)]
struct Marks {
    /// Each object by its name, and the offset after it.
    objects: BTreeMap<String, (ObjectRef, i64)>,
    /// The lists that can't be read. They may lead to any object.
    lost: Vec<(i64, BucketError)>,
}

/// Keeps the points from `since_ms` on, and the newest complete one. `image` has the committed heads.
pub async fn sweep(
    store: &Arc<dyn BackupStore>,
    cluster: &str,
    image: &MetadataImage,
    since_ms: i64,
    depth: VerifyDepth,
) -> Result<SweepResult, BucketError> {
    let heads = head_store::heads(image)?;
    let mut key_prefixes = BTreeMap::<String, Roots>::new();
    let folder = |(topic, index): LogId| format!("{topic}.{index}");
    let (mut horizon, mut generation) = (None, None);
    let (expired, kept) = split(PointName::list(store, Some(cluster)).await?, since_ms);
    for name in kept {
        if generation == Some(name.stamp.generation) {
            continue;
        }
        match RestorePoint::load(store, &name).await {
            // A later read of it may succeed.
            Err(error) if error.is_loss() => horizon = Some(BackupEpoch::default()),
            point => {
                for (id, head) in head_store::heads(&point?.image)? {
                    key_prefixes.entry(folder(id)).or_default().older.push(head);
                }
            }
        }
        (horizon, generation) = (horizon.or(Some(name.stamp)), Some(name.stamp.generation));
    }
    let refusal = delete(store, expired.iter().map(PointName::key).collect())
        .await
        .err();
    for (id, head) in heads {
        key_prefixes.entry(folder(id)).or_default().current = Some((id, head));
    }
    let mut see = |path: &str, _| {
        if let Some((name, _)) = path.split_once('/') {
            key_prefixes.entry(name.to_owned()).or_default();
        }
    };
    store.walk(&KeyPrefix::root(cluster), &mut see).await?;
    let (of_packs, mut packs) = (pack::folder(cluster), Listed::new());
    let mut see = |name: &str, bytes| _ = packs.insert(format!("{of_packs}{name}"), bytes);
    store.walk(&of_packs, &mut see).await?;
    let sweep = Sweep {
        store,
        depth,
        // A point that couldn't be deleted still needs its objects.
        horizon: horizon.filter(|_| refusal.is_none()),
        unmarked_packs: Mutex::new(packs.clone()),
        packs,
        swept: Mutex::new(SweepResult {
            losses: Vec::new(),
            refusal,
        }),
    };
    let each = stream::iter(key_prefixes).map(|(name, roots)| {
        sweep
            .key_prefix(KeyPrefix::named(store, cluster, &name), roots)
            .boxed()
    });
    each.buffered(SWEEPS_IN_FLIGHT)
        .boxed()
        .try_collect::<()>()
        .await?;
    let unmarked = std::mem::take(&mut *lock(&sweep.unmarked_packs));
    sweep.delete_garbage(unmarked.into_keys().collect()).await;
    Ok(std::mem::take(&mut *lock(&sweep.swept)))
}

/// The expired points, and those that stay.
fn split(all: Vec<PointName>, since_ms: i64) -> (Vec<PointName>, Vec<PointName>) {
    let spared = [all.last(), all.iter().rfind(|it| it.is_complete)];
    let spared = spared
        .into_iter()
        .flatten()
        .map(|it| it.stamp)
        .collect::<BTreeSet<_>>();
    all.into_iter()
        .partition(|it| it.time_ms < since_ms && !spared.contains(&it.stamp))
}

impl Sweep<'_> {
    async fn key_prefix(&self, key_prefix: KeyPrefix, roots: Roots) -> Result<(), BucketError> {
        let (mut listed, mut marks) = (Listed::new(), Marks::default());
        let mut see = |name: &str, bytes| _ = listed.insert(name.to_owned(), bytes);
        self.store.walk(&key_prefix.folder, &mut see).await?;
        if let Some((id, head)) = roots.current {
            marks.follow(&key_prefix, &head).await?;
            let lost = self
                .newest_loss(&key_prefix, &head, &marks, &listed)
                .await?;
            let loss = lost.map(|(end, error)| Loss { id, end, error });
            lock(&self.swept).losses.extend(loss);
        }
        for head in &roots.older {
            marks.follow(&key_prefix, head).await?;
        }
        if !marks.lost.is_empty() {
            lock(&self.unmarked_packs).clear();
            return Ok(());
        }
        for key in marks.objects.values().filter_map(|it| it.0.pack()) {
            lock(&self.unmarked_packs).remove(key);
        }
        let unmarked = listed.keys().filter(|it| !marks.objects.contains_key(*it));
        self.delete_garbage(unmarked.map(|it| key_prefix.key(it)).collect())
            .await;
        Ok(())
    }

    async fn delete_garbage(&self, mut unmarked: Vec<String>) {
        unmarked.retain(|key| {
            let stamp = key.rsplit('/').next().and_then(BackupEpoch::parse);
            stamp.is_some() && stamp <= self.horizon
        });
        if let Err(error) = delete(self.store, unmarked).await {
            lock(&self.swept).refusal = Some(error);
        }
    }

    async fn newest_loss(
        &self,
        key_prefix: &KeyPrefix,
        head: &PartitionHead,
        marks: &Marks,
        listed: &Listed,
    ) -> Result<Option<(i64, BucketError)>, BucketError> {
        let lists = marks.lost.iter().filter(|it| it.0 > head.start);
        let mut newest = lists.max_by_key(|it| it.0).cloned();
        for (object, end) in marks.objects.values().rev() {
            if *end <= newest.as_ref().map_or(head.start, |it| it.0) {
                continue;
            }
            let key = key_prefix.key(&object.name);
            let (size, position) = match pack::locate(&object.name) {
                Some((pack, position)) => (self.packs.get(pack), Some(position)),
                None => (listed.get(&object.name), None),
            };
            let fits =
                |size: u64| position.map_or(size == object.bytes, |it| it + object.bytes <= size);
            // A listing may lag.
            let is_there =
                size.copied().is_some_and(fits) || self.store.size(&key).await?.is_some_and(fits);
            if !is_there {
                newest = Some((*end, BucketError::Missing { key }));
            } else if self.depth == VerifyDepth::Checksums || head.corrupt == Some(key) {
                match key_prefix.get(object).await {
                    Err(error) if error.is_loss() => newest = Some((*end, error)),
                    body => drop(body?),
                }
            }
        }
        Ok(newest)
    }
}

async fn delete(store: &Arc<dyn BackupStore>, keys: Vec<String>) -> Result<(), BucketError> {
    let deletions = stream::iter(keys).map(|key| async move { store.delete(&key).await });
    deletions
        .buffered(SWEEPS_IN_FLIGHT)
        .boxed()
        .try_collect()
        .await
}

impl Marks {
    async fn follow(
        &mut self,
        key_prefix: &KeyPrefix,
        head: &PartitionHead,
    ) -> Result<(), BucketError> {
        let mut lists = Vec::from_iter(head.list.clone().map(|it| (head.end, it)));
        while let Some((end, object)) = lists.pop() {
            if self
                .objects
                .insert(object.name.clone(), (object.clone(), end))
                .is_some()
            {
                continue;
            }
            match Manifest::load(key_prefix, &object).await {
                Err(error) if error.is_loss() => self.lost.push((end, error)),
                list => {
                    let list = list?;
                    lists.extend(
                        list.pages
                            .into_iter()
                            .map(|(extent, page)| (extent.end, page)),
                    );
                    for remote_segment in list.remote_segments {
                        let mark = (remote_segment.object.clone(), remote_segment.extent().end);
                        self.objects.insert(remote_segment.object.name, mark);
                    }
                }
            }
        }
        Ok(())
    }
}
