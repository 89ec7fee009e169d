//! Maintenance in a real warehouse. The scan of the iceberg crate reads the rows. `interop/connect/check_upkeep.py` adds Spark and PyIceberg.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{ArrayRef, Int64Array, RecordBatch};
use arrow_schema::{DataType, Field, Schema};
use futures::TryStreamExt;
use iceberg::TableUpdate;
use iceberg::spec::{Operation, SnapshotReference, SnapshotRetention};
use mainstem_stdx::SeededRng;
use tempfile::TempDir;

use super::plan::{self, Size};
use super::retention::{KEPT, VERSIONS};
use super::*;
use crate::iceberg::catalog::SqliteCatalog;
use crate::iceberg::lake::AppendTarget;
use crate::iceberg::local::Local;
use crate::iceberg::remote::tests::Lossy;
use crate::iceberg::{Update, inventory};
use crate::{Lake, LakeOptions, NewTable, RowKey, Stale, UpsertTable, Upserts};

const OFF: (&str, &str) = ("mainstem.upkeep", "false");

/// A table with one row for each id, and the rows that it must have.
struct Shop {
    dir: TempDir,
    lake: Lake,
    upserts: Upserts,
    model: BTreeMap<i64, i64>,
    version: i64,
}

impl Shop {
    async fn new(properties: &[(&str, &str)]) -> Self {
        let dir = TempDir::new().unwrap();
        let lake = Lake::open(&LakeOptions::at(dir.path()), "c").await.unwrap();
        let fields = ["id", "version"].map(|name| Field::new(name, DataType::Int64, true));
        let table = NewTable {
            schema: &Schema::new(fields.to_vec()),
            partition_by: &[],
            id_columns: &[],
            properties: &properties
                .iter()
                .map(|(name, value)| (name.to_string(), value.to_string()))
                .collect(),
        };
        lake.create("n.a", table).await.unwrap();
        Self {
            dir,
            lake,
            upserts: Upserts::new(10_000),
            model: BTreeMap::new(),
            version: 0,
        }
    }

    async fn target(&self) -> AppendTarget {
        self.lake.load("n.a").await.unwrap().unwrap()
    }

    fn catalog(&self) -> SqliteCatalog {
        SqliteCatalog::open(&LakeOptions::at(self.dir.path())).unwrap()
    }

    /// The connection of another task.
    async fn home(&self) -> Home {
        let local = Local::open(&LakeOptions::at(self.dir.path()), "other", None).await;
        Home::Local(Box::new(local.unwrap()))
    }

    async fn put(&mut self, ids: std::ops::Range<i64>) {
        self.version += 1;
        self.model.extend(ids.clone().map(|id| (id, self.version)));
        let ids: ArrayRef = Arc::new(Int64Array::from_iter_values(ids));
        let versions = Arc::new(Int64Array::from_value(self.version, ids.len()));
        let target = self.target().await;
        let rows = RecordBatch::try_new(target.schema().unwrap(), vec![ids, versions]).unwrap();
        let keyed = UpsertTable::new(target.clone(), &["id".to_owned()]).unwrap();
        let stale = vec![(keyed, Stale::Keys(RowKey::of(&rows.project(&[0]).unwrap())))];
        let appends = vec![target.write(rows).await.unwrap()];
        self.upserts
            .commit(&mut self.lake, appends, stale, &[])
            .await
            .unwrap();
    }

    async fn head(&self) -> i64 {
        self.target()
            .await
            .0
            .metadata()
            .current_snapshot_id()
            .unwrap()
    }

    async fn roll_back(&self, id: i64) {
        let reference = SnapshotReference::new(id, SnapshotRetention::branch(None, None, None));
        let updates = vec![TableUpdate::SetSnapshotRef {
            ref_name: "main".to_owned(),
            reference,
        }];
        let update = Update {
            updates,
            ..Update::default()
        };
        self.catalog()
            .update_alone(self.target().await.0.identifier(), &update)
            .await
            .unwrap();
    }

    async fn check_rows(&self) {
        let scan = self.target().await.0.scan().select_all().build().unwrap();
        let batches: Vec<_> = scan.to_arrow().await.unwrap().try_collect().await.unwrap();
        let mut found = Vec::new();
        for rows in batches {
            let [ids, versions] = [0, 1].map(|at| {
                rows.column(at)
                    .as_primitive::<Int64Type>()
                    .values()
                    .to_vec()
            });
            found.extend(ids.into_iter().zip(versions));
        }
        found.sort_unstable();
        assert_eq!(found, Vec::from_iter(self.model.clone()));
    }

    fn stored(&self) -> BTreeSet<PathBuf> {
        let folders = ["n/a/data", "n/a/metadata"]
            .map(|name| self.dir.path().canonicalize().unwrap().join(name));
        let files = folders
            .into_iter()
            .flat_map(|folder| folder.read_dir().unwrap());
        files.map(|file| file.unwrap().path()).collect()
    }

    /// The files that the table names, found without any shortcut.
    async fn named(&self) -> BTreeSet<PathBuf> {
        let (table, cache) = (self.target().await.0, Inventory::default());
        let mut all = Vec::from_iter(
            table
                .metadata()
                .metadata_log()
                .iter()
                .map(|it| it.metadata_file.clone()),
        );
        all.extend(table.metadata_location().map(str::to_owned));
        for snapshot in table.metadata().snapshots() {
            all.push(snapshot.manifest_list().to_owned());
            for manifest in inventory::manifests(&table, snapshot).await.unwrap() {
                let listing = cache.listing(&table, &manifest).await.unwrap();
                all.extend(listing.files.iter().map(|file| file.path().to_owned()));
                all.push(manifest.manifest_path);
            }
        }
        all.iter()
            .map(|file| file.replace("file://", "").into())
            .collect()
    }

    /// Writes the files of a merge that is due.
    async fn begin_merge(&self) -> Merge {
        let AppendTarget(table, cache) = self.target().await;
        let files = cache.files(&table).await.unwrap();
        let groups = Survey::default().groups(&table, &files).await.unwrap();
        assert!(!groups[0].data.is_empty());
        Merge::write(&table, groups).await.unwrap()
    }

    async fn end_merge(&self, merge: &Merge) -> Result<(), SinkError> {
        let (table, maintainer) = (self.target().await.0, Maintainer::default());
        self.home()
            .await
            .apply(maintainer.edit(&table, Kind::Merge(merge)))
            .await
            .map(drop)
    }
}

#[test]
fn files_and_rewrites_stay_few() {
    const FULL: u64 = 5_000_000;
    // The most rows in a commit, whether each one finds its partition settled, and how often a row may be rewritten.
    for (rows_max, is_settled, rewrites_max) in [
        (1, false, 4),
        (2000, false, 5),
        (2000, true, 20),
        (4_000_000, false, 1),
    ] {
        let (mut rng, mut small) = (SeededRng::new(1), Vec::new());
        let (mut written, mut rewritten) = (0, 0);
        for _ in 0..10_000 {
            let mut rows = u64::from(1 + rng.below(rows_max));
            written += rows;
            while rows > 0 {
                small.push(rows);
                let picked = plan::pick(
                    small.iter().copied().map(Size::of_rows).enumerate(),
                    FULL,
                    is_settled,
                );
                rows = picked
                    .into_iter()
                    .map(|at| std::mem::take(&mut small[at]))
                    .sum();
                small.retain(|rows| (1..FULL / 2).contains(rows));
                rewritten += rows;
                assert!(rows <= FULL);
            }
            assert!(small.len() < 7 * MERGE_FACTOR);
        }
        assert!(
            rewritten <= rewrites_max * written,
            "{rows_max}: {rewritten} of {written}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_table_keeps_its_rows_and_only_the_files_that_it_needs() {
    for loses_responses in [false, true] {
        let (mut shop, mut rng) = (
            Shop::new(&[(KEPT, "4"), (VERSIONS, "2")]).await,
            SeededRng::new(7),
        );
        if loses_responses {
            shop.lake = Lake::remote(Box::new(Lossy(shop.catalog())), "n.a", "c").unwrap();
        }
        for commit in 1..=36 {
            let first = i64::from(rng.below(40));
            shop.put(first..first + 1 + i64::from(rng.below(6))).await;
            assert_eq!(shop.lake.warning(), None);
            if commit % 12 == 0 {
                shop.check_rows().await;
                assert_eq!(shop.stored(), shop.named().await);
            }
        }
        let AppendTarget(table, cache) = shop.target().await;
        assert!(table.metadata().snapshots().len() <= 8);
        assert!(cache.files(&table).await.unwrap().len() < 25);
        assert!(cache.current(&table).await.unwrap().len() < 25);
    }
}

#[tokio::test]
async fn a_merge_respects_what_others_commit_meanwhile() {
    let is_conflict = |outcome| matches!(outcome, Err(SinkError::Conflict { .. }));
    let mut shop = Shop::new(&[OFF]).await;
    for first in 0..10 {
        shop.put(4 * first..4 * first + 5).await;
    }
    let (head, model) = (shop.head().await, shop.model.clone());
    shop.put(0..10).await;
    let rolled_back = shop.begin_merge().await;
    shop.roll_back(head).await;
    shop.model = model;
    assert!(is_conflict(shop.end_merge(&rolled_back).await));

    let (first, second) = (shop.begin_merge().await, shop.begin_merge().await);
    shop.put(6..23).await;
    shop.put(40..42).await;
    shop.end_merge(&first).await.unwrap();
    assert!(is_conflict(shop.end_merge(&second).await));
    shop.check_rows().await;
}

#[tokio::test]
async fn a_damaged_file_stops_only_the_merges() {
    let mut shop = Shop::new(&[(KEPT, "2")]).await;
    shop.put(0..1).await;
    let file = shop.stored().pop_first().unwrap();
    shop.put(1..2).await;
    let content = std::fs::read(&file).unwrap();
    std::fs::write(&file, vec![0; content.len()]).unwrap();
    for id in 2..10 {
        shop.put(id..id + 1).await;
    }
    let warning = shop.lake.warning().unwrap();
    assert!(warning.contains(file.to_str().unwrap()), "{warning}");
    let AppendTarget(table, cache) = shop.target().await;
    assert_eq!(cache.current(&table).await.unwrap().len(), 1);
    assert_eq!(
        table
            .metadata()
            .current_snapshot()
            .unwrap()
            .summary()
            .operation,
        Operation::Replace
    );
    std::fs::write(&file, content).unwrap();
    shop.put(10..11).await;
    shop.put(11..12).await;
    assert_eq!(shop.lake.warning(), None);
    shop.check_rows().await;
    assert_eq!(shop.stored(), shop.named().await);
}

#[tokio::test]
async fn a_sweep_deletes_only_our_old_orphans() {
    let mut shop = Shop::new(&[]).await;
    for id in 0..11 {
        shop.put(id..id + 2).await;
    }
    let (AppendTarget(table, cache), mut expected) = (shop.target().await, shop.stored());
    let (ours, theirs, later) = (table.metadata().uuid(), Uuid::nil(), i64::MAX / 2);
    let json = serde_json::to_string(table.metadata()).unwrap();
    for (name, content, stays) in [
        (format!("data/{ours}-5-a-00000.parquet"), "", false),
        (format!("metadata/snap-{ours}-5-a.avro"), "", false),
        ("metadata/00001-a.metadata.json".to_owned(), &json, false),
        (
            "metadata/00001-b.metadata.json".to_owned(),
            &json.replace(&ours.to_string(), &theirs.to_string()),
            true,
        ),
        (format!("data/{ours}-{later}-a-00000.parquet"), "", true),
        (format!("data/{theirs}-5-a-00000.parquet"), "", true),
        ("data/notes.txt".to_owned(), "", true),
    ] {
        let path = shop
            .dir
            .path()
            .canonicalize()
            .unwrap()
            .join("n/a")
            .join(name);
        std::fs::write(&path, content).unwrap();
        File::open(&path).unwrap().set_modified(UNIX_EPOCH).unwrap();
        expected.extend(stays.then_some(path));
    }
    garbage::sweep(&shop.home().await, &table, &cache, later)
        .await
        .unwrap();
    assert_eq!(shop.stored(), expected);
    let swept =
        crate::iceberg::edit::check_fresh(&table, &format!("data/{ours}-5-a-00000.parquet"));
    assert!(matches!(swept, Err(SinkError::Stale { .. })));
}

#[tokio::test]
async fn a_sweep_that_cannot_read_a_snapshot_deletes_nothing() {
    let mut shop = Shop::new(&[OFF]).await;
    shop.put(0..1).await;
    shop.put(0..1).await;
    let table = shop.target().await.0;
    let newest = table.metadata().current_snapshot().unwrap();
    let list = newest.manifest_list().replace("file://", "");
    std::fs::write(list, "").unwrap();
    let (stored, home) = (shop.stored(), shop.home().await);
    let swept = garbage::sweep(&home, &table, &Inventory::default(), i64::MAX / 2).await;
    assert!(swept.is_err());
    assert_eq!(shop.stored(), stored);
}

#[tokio::test]
async fn old_metadata_in_the_folder_of_another_table_stays() {
    let new = Shop::new(&[("write.metadata.delete-after-commit.enabled", "true")])
        .await
        .target()
        .await
        .0;
    let own = format!("{}/metadata/1.metadata.json", new.metadata().location());
    let mut json = serde_json::to_value(new.metadata()).unwrap();
    let entry = |file: &str| serde_json::json!({"metadata-file": file, "timestamp-ms": 1});
    json["metadata-log"] = vec![entry("file:///other/0.metadata.json"), entry(&own)].into();
    let old = crate::read_metadata(&json).unwrap();
    assert_eq!(retention::unused_metadata(&old, new.metadata()), [own]);
}

#[tokio::test]
async fn a_guest_expires_only_what_precedes_the_history_of_others() {
    let table = Shop::new(&[]).await.target().await.0;
    let mut json = serde_json::to_value(table.metadata()).unwrap();
    json["current-snapshot-id"] = 1300.into();
    json["refs"]["main"] = serde_json::json!({"type": "branch", "snapshot-id": 1300});
    let age = "history.expire.max-snapshot-age-ms";
    // A property, another program's snapshot, the last snapshot that expires, and how many are held back.
    for (property, theirs, last, held) in [
        (("owner", "me"), 1200, 300, 0),
        (("owner", "me"), 201, 200, 99),
        (("owner", "me"), 1, 0, 299),
        ((age, "1049"), 1200, 250, 0),
        ((age, "long"), 1, 0, 0),
        ((KEPT, "1100"), 1, 200, 0),
        ((KEPT, "all"), 1, 0, 0),
        (OFF, 1200, 0, 0),
    ] {
        let snapshot = |id: i64| {
            let mark = match id == theirs {
                true => "spark.app.id",
                false => "mainstem.commit-id",
            };
            serde_json::json!({
                "snapshot-id": id, "parent-snapshot-id": id - 1, "sequence-number": 0, "timestamp-ms": id, "manifest-list": "list",
                "summary": {"operation": "append", mark: "x"},
            })
        };
        json["snapshots"] = (1..=1300).map(snapshot).collect();
        json["properties"] = serde_json::json!({property.0: property.1});
        let builder = Table::builder()
            .identifier(table.identifier().clone())
            .file_io(table.file_io().clone());
        let builder = builder
            .runtime(iceberg::Runtime::current())
            .metadata(crate::read_metadata(&json).unwrap());
        let now = Loaded {
            table: builder.build().unwrap(),
            refs: json["refs"].clone(),
        };
        let expected = Vec::from_iter(1..=last);
        assert_eq!(retention::expired(&now, 1300), expected, "{property:?}");
        assert_eq!(retention::held_back(&now, 1300), held, "{property:?}");
    }
}
