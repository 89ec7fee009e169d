//! Appends, positions and fencing in a real warehouse.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{Array, ArrayRef, BooleanArray, Int64Array, RecordBatch, StringArray};
use arrow_schema::{DataType, Field, Schema};
use mainstem_plugin::{Files, Partition, Position};
use serde_json::{Value, json};

use super::IcebergOptions;
use super::maintenance::retention::{KEPT, VERSIONS};
use crate::{Changes, RowLayout, SinkError, TableAt, TableCopyJob, TopicTable};

/// The positions of the first partitions.
fn at(offsets: &[i64]) -> Vec<Position> {
    let positions = partitions().into_iter().zip(offsets.iter().copied());
    Vec::from_iter(positions.map(|(partition, next)| Position { partition, next }))
}

fn partitions() -> [Arc<Partition>; 2] {
    [0, 1].map(|index| {
        Arc::new(Partition {
            topic: "t".into(),
            topic_id: "a".into(),
            index,
        })
    })
}

fn layout() -> RowLayout {
    let fields = vec![Field::new("id", DataType::Int64, false)];
    RowLayout {
        schema: Arc::new(Schema::new(fields)),
        primary_key: vec![0],
    }
}

fn options(dir: &tempfile::TempDir) -> IcebergOptions {
    IcebergOptions {
        warehouse: dir.path().join("lake"),
        namespace: "demo".to_owned(),
        table: "orders".to_owned(),
    }
}

fn open(dir: &tempfile::TempDir) -> TopicTable {
    open_with(dir, &layout())
}

fn open_with(dir: &tempfile::TempDir, layout: &RowLayout) -> TopicTable {
    open_as("lake", dir, layout)
}

fn open_as(name: &str, dir: &tempfile::TempDir, layout: &RowLayout) -> TopicTable {
    let job = TableCopyJob {
        name: name.to_owned(),
        topic: "t".to_owned(),
        topic_id: "a".to_owned(),
        refills: false,
        narrower: Vec::new(),
        upstream: Vec::new(),
    };
    let (table, files) = (options(dir), Files::Anywhere);
    let form = crate::LakeForm::default();
    TopicTable::new(TableAt::Lake { table, files, form }, job, layout.clone())
}

fn changes(ids: &[i64]) -> Changes {
    let column = Arc::new(Int64Array::from(ids.to_vec()));
    Changes {
        rows: RecordBatch::try_new(layout().schema, vec![column]).expect("one column"),
        deleted: BooleanArray::from(vec![false; ids.len()]),
    }
}

#[tokio::test]
async fn positions_come_back_and_an_old_worker_is_fenced() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut old = open(&dir);
    assert_eq!(old.claim(&partitions()).await.expect("claims"), []);
    old.commit(&changes(&[1, 2]), &at(&[2]))
        .await
        .expect("commits");
    old.commit(&changes(&[3]), &at(&[3, 7]))
        .await
        .expect("commits again");

    let mut new = open(&dir);
    assert_eq!(new.claim(&partitions()).await.expect("claims"), at(&[3, 7]));
    let late = old.commit(&changes(&[4]), &at(&[4, 7])).await;
    assert!(matches!(late, Err(SinkError::Fenced { .. })), "{late:?}");
    new.commit(&changes(&[4]), &at(&[4, 7]))
        .await
        .expect("commits");
}

#[tokio::test]
async fn a_commit_without_rows_stores_its_positions() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut sink = open(&dir);
    sink.claim(&partitions()).await.expect("claims");
    sink.commit(&changes(&[]), &at(&[2]))
        .await
        .expect("commits");
    assert_eq!(sink.claim(&partitions()).await.expect("claims"), at(&[2]));
    sink.commit(&changes(&[]), &at(&[1]))
        .await
        .expect("commits a lower one");
    std::fs::remove_file(dir.path().join("lake/catalog.db")).expect("deletes");
    assert_eq!(sink.claim(&partitions()).await.expect("claims"), at(&[1]));
}

#[tokio::test]
async fn a_sink_with_another_name_does_not_repeat_rows() {
    let (dir, mut first) = table_with(json!({})).await;
    let mut second = open_as("other", &dir, &layout());
    second.claim(&partitions()).await.expect("claims");
    second.check_first_copy().await.expect("an empty table");
    append(&mut first, 0..1).await;
    first.check_first_copy().await.expect("its own rows");
    let checked = second.check_first_copy().await;
    let is_refused = matches!(checked, Err(SinkError::CopiedAlready { .. }));
    assert!(is_refused, "{checked:?}");
}

fn fields(fields: &[(&str, DataType)]) -> RowLayout {
    let fields = fields.iter();
    let fields = fields.map(|(name, data_type)| Field::new(*name, data_type.clone(), true));
    RowLayout {
        schema: Arc::new(Schema::new(fields.collect::<Vec<_>>())),
        primary_key: vec![0],
    }
}

#[tokio::test]
async fn a_table_gains_the_columns_of_its_source() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut sink = open(&dir);
    sink.claim(&partitions()).await.expect("claims");
    sink.commit(&changes(&[1]), &at(&[1]))
        .await
        .expect("commits");

    let wider = fields(&[("note", DataType::Utf8), ("id", DataType::Int64)]);
    let mut sink = open_with(&dir, &wider);
    let positions = sink.claim(&partitions()).await.expect("adds the column");
    assert_eq!(positions, at(&[1]));
    let columns: Vec<ArrayRef> = vec![
        Arc::new(StringArray::from(vec!["new"])),
        Arc::new(Int64Array::from(vec![2])),
    ];
    let second = Changes {
        rows: RecordBatch::try_new(wider.schema, columns).expect("two columns"),
        deleted: BooleanArray::from(vec![false]),
    };
    let second = sink.commit(&second, &at(&[2])).await;
    second.expect("commits");

    // An older sink still works.
    let mut sink = open(&dir);
    sink.claim(&partitions()).await.expect("claims");
    sink.commit(&changes(&[3]), &at(&[3]))
        .await
        .expect("commits");

    let mut found = Vec::new();
    for rows in super::read_lake(&options(&dir)).await.expect("reads") {
        let ids = rows.column_by_name("id").expect("a column").clone();
        let notes = rows.column_by_name("note").expect("a column").clone();
        for row in 0..rows.num_rows() {
            let id = ids.as_primitive::<Int64Type>().value(row);
            let note = notes
                .is_valid(row)
                .then(|| notes.as_string::<i32>().value(row));
            found.push((id, note.map(str::to_owned)));
        }
    }
    found.sort();
    assert_eq!(found, [(1, None), (2, Some("new".to_owned())), (3, None)]);
}

#[tokio::test]
async fn columns_that_differ_only_in_case_give_a_warning() {
    let (dir, sink) = table_with(json!({})).await;
    assert_eq!(sink.warning(), None);
    let mut sink = open_with(&dir, &fields(&[("ID", DataType::Int64)]));
    sink.claim(&partitions()).await.expect("claims");
    assert!(sink.warning().is_some_and(|text| text.contains("\"ID\"")));
}

#[tokio::test]
async fn a_column_with_another_type_is_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    open(&dir)
        .claim(&partitions())
        .await
        .expect("creates the table");
    let other = fields(&[("id", DataType::Utf8)]);
    let claimed = open_with(&dir, &other).claim(&partitions()).await;
    assert!(
        matches!(claimed, Err(SinkError::OtherColumns { .. })),
        "{claimed:?}"
    );
}

#[tokio::test]
async fn a_renamed_column_is_added_again() {
    let (dir, mut sink) = table_with(json!({})).await;
    edit(&dir, |json| {
        json["schemas"][0]["fields"][0]["name"] = json!("old");
    });
    let error = sink.commit(&changes(&[1]), &at(&[1])).await.unwrap_err();
    assert!(matches!(error, SinkError::Altered { .. }), "{error}");
    sink.claim(&partitions()).await.expect("claims");
    append(&mut sink, 0..1).await;
    let rows = super::read_lake(&options(&dir)).await.expect("reads");
    assert_eq!(rows[0]["id"].null_count(), 0);
}

/// The metadata file that the catalog points to.
fn current(dir: &tempfile::TempDir) -> String {
    let catalog = rusqlite::Connection::open(dir.path().join("lake/catalog.db")).expect("opens");
    let sql = "SELECT metadata_location FROM iceberg_tables";
    let location: String = catalog
        .query_row(sql, [], |row| row.get(0))
        .expect("a table");
    location.replace("file://", "")
}

fn metadata(dir: &tempfile::TempDir) -> Value {
    serde_json::from_slice(&std::fs::read(current(dir)).expect("a file")).expect("JSON")
}

/// Changes the metadata as another program would.
fn edit(dir: &tempfile::TempDir, change: impl FnOnce(&mut Value)) {
    let mut json = metadata(dir);
    change(&mut json);
    std::fs::write(current(dir), json.to_string()).expect("writes");
}

async fn table_with(properties: Value) -> (tempfile::TempDir, TopicTable) {
    let dir = tempfile::tempdir().expect("a directory");
    let mut sink = open(&dir);
    sink.claim(&partitions()).await.expect("claims");
    edit(&dir, |json| json["properties"] = properties);
    (dir, sink)
}

async fn append(sink: &mut TopicTable, ids: std::ops::Range<i64>) {
    for id in ids {
        let positions = at(&[id + 1]);
        let committed = sink.commit(&changes(&[id]), &positions).await;
        committed.expect("commits");
    }
}

#[tokio::test]
async fn a_table_from_the_future_goes_on_and_its_times_never_go_back() {
    let (dir, mut sink) = table_with(json!({})).await;
    append(&mut sink, 0..1).await;
    let ahead = super::names::now_ms() + 2 * 3_600_000;
    edit(&dir, |json| {
        json["last-updated-ms"] = ahead.into();
        json["snapshots"][0]["timestamp-ms"] = ahead.into();
        json["snapshot-log"][0]["timestamp-ms"] = ahead.into();
    });
    append(&mut sink, 1..3).await;
    // This version has no snapshot of its own.
    let wider = fields(&[("id", DataType::Int64), ("note", DataType::Utf8)]);
    let claimed = open_with(&dir, &wider).claim(&partitions()).await;
    assert_eq!(claimed.expect("adds the column"), at(&[3]));

    let json = metadata(&dir);
    for list in ["snapshots", "snapshot-log"] {
        let entries = json[list].as_array().expect("a list").iter();
        let times = Vec::from_iter(entries.filter_map(|it| it["timestamp-ms"].as_i64()));
        assert_eq!(times, [ahead, ahead + 1, ahead + 2], "{list}");
    }
    assert_eq!(json["last-updated-ms"], ahead + 2);
    assert_eq!(json["last-sequence-number"], 3);
}

fn count_files(dir: &tempfile::TempDir, part: &str) -> usize {
    let files = std::fs::read_dir(dir.path().join("lake/demo/orders/metadata"));
    let names = files
        .expect("a folder")
        .map(|file| file.expect("a file").file_name());
    names
        .filter(|name| name.to_string_lossy().contains(part))
        .count()
}

#[tokio::test]
async fn properties_decide_which_old_files_are_deleted() {
    let deletes = "write.metadata.delete-after-commit.enabled";
    // After six commits: the metadata files and the snapshots. An expiry writes a metadata file, too.
    for (mut properties, expected) in [
        (json!({}), (7, 6)),
        (json!({deletes: "true"}), (2, 6)),
        (json!({KEPT: "2"}), (2, 3)),
        (json!({KEPT: "2", deletes: "false"}), (8, 3)),
        (json!({KEPT: "2", "gc.enabled": "false"}), (2, 6)),
        (
            json!({KEPT: "2", "history.expire.min-snapshots-to-keep": "5"}),
            (2, 6),
        ),
        (
            json!({KEPT: "2", "history.expire.max-snapshot-age-ms": "86400000"}),
            (2, 6),
        ),
    ] {
        properties[VERSIONS] = json!("1");
        let (dir, mut sink) = table_with(properties.clone()).await;
        append(&mut sink, 0..6).await;
        let found = (
            count_files(&dir, "metadata.json"),
            count_files(&dir, "snap-"),
        );
        assert_eq!(found, expected, "{properties}");
        let rows = super::read_lake(&options(&dir)).await.expect("reads");
        assert_eq!(rows.iter().map(RecordBatch::num_rows).sum::<usize>(), 6);
    }
}

#[tokio::test]
async fn our_own_tables_get_the_properties_that_keep_them_tidy() {
    let is_tidy = |dir: &tempfile::TempDir| {
        let found = &metadata(dir)["properties"];
        let wanted = super::maintenance::retention::properties();
        wanted.iter().all(|(name, value)| found[name] == *value)
    };
    let dir = tempfile::tempdir().expect("a directory");
    open(&dir).claim(&partitions()).await.expect("claims");
    assert!(is_tidy(&dir));
    // The first is a table of release 6ac3f61d.
    for (versions, expected) in [("100", true), ("50", false)] {
        let (dir, mut sink) =
            table_with(json!({VERSIONS: versions, "mainstem.job.lake": "a 0:0"})).await;
        append(&mut sink, 0..2).await;
        assert_eq!(is_tidy(&dir), expected, "{versions}");
    }
}

#[tokio::test]
async fn commits_keep_what_others_have_stored() {
    for version in [1, 2] {
        let (dir, mut sink) = table_with(json!({KEPT: "1"})).await;
        edit(&dir, |json| json["format-version"] = json!(version));
        append(&mut sink, 0..1).await;
        edit(&dir, |json| {
            let first = json["current-snapshot-id"].clone();
            json["refs"]["main"]["min-snapshots-to-keep"] = json!(2);
            json["refs"]["audit"] =
                json!({"type": "tag", "snapshot-id": first, "max-ref-age-ms": 1});
            json["statistics"] = json!([{
                "snapshot-id": first, "statistics-path": "s.puffin", "file-size-in-bytes": 1, "file-footer-size-in-bytes": 1, "blob-metadata": [],
            }]);
            for place in [
                "",
                "/snapshots/0",
                "/schemas/0/fields/0",
                "/refs/main",
                "/statistics/0",
            ] {
                json.pointer_mut(place).expect("exists")["unknown"] = json!([1]);
            }
        });
        let mut before = metadata(&dir);
        append(&mut sink, 1..5).await;
        let wider = fields(&[("id", DataType::Int64), ("note", DataType::Utf8)]);
        open_with(&dir, &wider)
            .claim(&partitions())
            .await
            .expect("widens");
        let after = metadata(&dir);
        before["refs"]["main"]["snapshot-id"] = after["current-snapshot-id"].clone();
        for place in [
            "/unknown",
            "/refs",
            "/statistics",
            "/snapshots/0",
            "/schemas/0",
        ] {
            assert_eq!(
                after.pointer(place),
                before.pointer(place),
                "version {version}: {place}"
            );
        }
        // The tagged snapshot, and the two that the branch demands.
        assert_eq!(after["snapshots"].as_array().map(Vec::len), Some(3));
    }
}

#[tokio::test]
async fn positions_that_cannot_be_read_are_refused() {
    let unreadable = "table demo.orders, property mainstem.job.lake can't be read";
    for (property, value, expected) in [
        ("mainstem.job.lake", "a 0:1 1=7", unreadable),
        ("mainstem.job.lake", "a 0:1:9", unreadable),
        ("mainstem.job.lake", "a 0:1 0:2", unreadable),
        ("mainstem.job.lake", "{\"0\":1}", unreadable),
        ("mainstem.job.lake", "", unreadable),
        ("mainstem.positions-version", "2", "have format version 2"),
        ("mainstem.positions-version", "x", "version is invalid"),
    ] {
        let (dir, mut owner) = table_with(json!({property: value})).await;
        let before = current(&dir);
        let wider = fields(&[("id", DataType::Int64), ("note", DataType::Utf8)]);
        let error = open_with(&dir, &wider)
            .claim(&partitions())
            .await
            .expect_err(value);
        assert!(error.to_string().contains(expected), "{error}");
        assert!(!error.is_retriable());
        assert_eq!(current(&dir), before);
        // The refused claim hasn't fenced the worker that has the job.
        append(&mut owner, 0..1).await;
    }
}

#[tokio::test]
async fn a_reader_follows_no_link_out_of_its_files() {
    let [dir, outside] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    open(&dir).claim(&partitions()).await.unwrap();
    let (options, files) = (options(&dir), Files::Below(vec![dir.path().to_owned()]));
    super::LakeTable::open(&options, &files).await.unwrap();
    for name in ["demo", "catalog.db"] {
        let (place, moved) = (options.warehouse.join(name), outside.path().join(name));
        std::fs::rename(&place, &moved).unwrap();
        std::os::unix::fs::symlink(&moved, &place).unwrap();
        let refused = super::LakeTable::open(&options, &files).await.unwrap_err();
        let refused = refused.to_string();
        assert!(
            refused.contains("may not use") && refused.contains(name),
            "{refused}"
        );
    }
}
