//! Deletes expired points and the objects that no point needs, and checks that the newest heads have all of theirs.
//!
//! Within a generation, a head that has dropped an object never gets it back. So an object is garbage if the oldest point that is kept
//! doesn't lead to it, although it is no newer than that point. This stays true forever, so a deposed node's sweep harms nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use mainstem_metadata::MetadataImage;
use mainstem_storage::journal::LogId;

use crate::error::BucketError;
use crate::head::Head;
use crate::ledger;
use crate::limits::SWEEPS_IN_FLIGHT;
use crate::list::List;
use crate::point::{Point, PointName};
use crate::shelf::{Shelf, Stamp};
use crate::store::Store;

/// The newest object that a partition lacks.
#[derive(Debug)]
pub struct Loss {
    pub id: LogId,
    /// The offset after its batches.
    pub end: i64,
    pub error: BucketError,
}

/// The heads that lead to one shelf.
#[derive(Default)]
struct Roots {
    current: Option<(LogId, Head)>,
    older: Vec<Head>,
}

#[derive(Default)]
struct Marks {
    /// The size of each object, and the offset after it.
    objects: BTreeMap<String, (u64, i64)>,
    /// The lists that can't be read. They may lead to any object.
    lost: Vec<(i64, BucketError)>,
}

/// Keeps the points from `since_ms` on, and the newest complete one. `image` has the committed heads.
pub async fn sweep(
    store: &Arc<dyn Store>,
    cluster: &str,
    image: &MetadataImage,
    since_ms: i64,
) -> Result<Vec<Loss>, BucketError> {
    let mut shelves = BTreeMap::<String, Roots>::new();
    let folder = |id| Shelf::new(store, cluster, id).folder;
    let (mut horizon, mut generation) = (None, None);
    let (expired, kept) = split(PointName::list(store, Some(cluster)).await?, since_ms);
    for name in kept {
        if generation == Some(name.stamp.generation) {
            continue;
        }
        match Point::load(store, &name).await {
            // A later read of it may succeed.
            Err(error) if error.is_loss() => horizon = Some(Stamp::default()),
            point => {
                for (id, head) in ledger::heads(&point?.image) {
                    shelves.entry(folder(id)).or_default().older.push(head);
                }
            }
        }
        (horizon, generation) = (horizon.or(Some(name.stamp)), Some(name.stamp.generation));
    }
    delete(store, expired.iter().map(PointName::key).collect()).await?;
    for (id, head) in ledger::heads(image) {
        shelves.entry(folder(id)).or_default().current = Some((id, head));
    }
    let mut see = |path: &str, _| {
        if let Some((name, _)) = path.split_once('/') {
            shelves
                .entry(Shelf::named(store, cluster, name).folder)
                .or_default();
        }
    };
    store.walk(&Shelf::root(cluster), &mut see).await?;
    let sweeps = stream::iter(shelves).map(|(folder, roots)| {
        sweep_shelf(
            Shelf {
                store: store.clone(),
                folder,
            },
            roots,
            horizon,
        )
        .boxed()
    });
    let losses: Vec<_> = sweeps
        .buffered(SWEEPS_IN_FLIGHT)
        .boxed()
        .try_collect()
        .await?;
    Ok(losses.into_iter().flatten().collect())
}

/// The expired points, and those that stay.
fn split(all: Vec<PointName>, since_ms: i64) -> (Vec<PointName>, Vec<PointName>) {
    let spared = [all.last(), all.iter().rfind(|it| it.is_complete)];
    let spared = BTreeSet::from_iter(spared.into_iter().flatten().map(|it| it.stamp));
    all.into_iter()
        .partition(|it| it.time_ms < since_ms && !spared.contains(&it.stamp))
}

async fn sweep_shelf(
    shelf: Shelf,
    roots: Roots,
    horizon: Option<Stamp>,
) -> Result<Option<Loss>, BucketError> {
    let (mut listed, mut marks, mut loss) = (BTreeMap::new(), Marks::default(), None);
    shelf
        .store
        .walk(&shelf.folder, &mut |name, bytes| {
            _ = listed.insert(name.to_owned(), bytes);
        })
        .await?;
    if let Some((id, head)) = roots.current {
        marks.follow(&shelf, &head).await?;
        let lost = marks
            .newest_loss(&shelf, &listed)
            .await?
            .filter(|(end, _)| *end > head.start);
        loss = lost.map(|(end, error)| Loss { id, end, error });
    }
    for head in &roots.older {
        marks.follow(&shelf, head).await?;
    }
    listed.retain(|name, _| {
        marks.lost.is_empty()
            && !marks.objects.contains_key(name)
            && Stamp::parse(name).is_some_and(|it| Some(it) <= horizon)
    });
    delete(
        &shelf.store,
        listed.keys().map(|it| shelf.key(it)).collect(),
    )
    .await?;
    Ok(loss)
}

async fn delete(store: &Arc<dyn Store>, keys: Vec<String>) -> Result<(), BucketError> {
    let deletions = stream::iter(keys).map(|key| async move { store.delete(&key).await });
    deletions
        .buffered(SWEEPS_IN_FLIGHT)
        .boxed()
        .try_collect()
        .await
}

impl Marks {
    async fn follow(&mut self, shelf: &Shelf, head: &Head) -> Result<(), BucketError> {
        let mut lists = Vec::from_iter(head.list.clone().map(|it| (head.end, it)));
        while let Some((end, object)) = lists.pop() {
            if self
                .objects
                .insert(object.name.clone(), (object.bytes, end))
                .is_some()
            {
                continue;
            }
            match List::load(shelf, &object).await {
                Err(error) if error.is_loss() => self.lost.push((end, error)),
                list => {
                    let list = list?;
                    lists.extend(
                        list.pages
                            .into_iter()
                            .map(|(extent, page)| (extent.end, page)),
                    );
                    for piece in list.pieces {
                        let mark = (piece.object.bytes, piece.extent().end);
                        self.objects.insert(piece.object.name, mark);
                    }
                }
            }
        }
        Ok(())
    }

    async fn newest_loss(
        &self,
        shelf: &Shelf,
        listed: &BTreeMap<String, u64>,
    ) -> Result<Option<(i64, BucketError)>, BucketError> {
        let mut newest = self.lost.iter().max_by_key(|it| it.0).cloned();
        for (name, (bytes, end)) in self.objects.iter().rev() {
            let is_doubted =
                listed.get(name) != Some(bytes) && newest.as_ref().is_none_or(|it| it.0 < *end);
            // A listing may lag.
            if is_doubted && shelf.store.size(&shelf.key(name)).await? != Some(*bytes) {
                newest = Some((
                    *end,
                    BucketError::Missing {
                        key: shelf.key(name),
                    },
                ));
            }
        }
        Ok(newest)
    }
}
