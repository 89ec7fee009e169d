//! Appends, positions and fencing in a real warehouse.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{Array, ArrayRef, BooleanArray, Int64Array, RecordBatch, StringArray};
use arrow_schema::{DataType, Field, Schema};

use super::{IcebergOptions, IcebergSink};
use crate::{Changes, Job, Layout, Positions, Sink, SinkError};

fn layout() -> Layout {
    let fields = vec![Field::new("id", DataType::Int64, false)];
    Layout {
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

fn open(dir: &tempfile::TempDir) -> IcebergSink {
    open_with(dir, &layout())
}

fn open_with(dir: &tempfile::TempDir, layout: &Layout) -> IcebergSink {
    let job = Job {
        name: "lake".to_owned(),
        topic: "t".to_owned(),
        topic_id: "a".to_owned(),
        refills: false,
    };
    IcebergSink::open(&options(dir), job, layout).expect("opens")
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
    assert_eq!(old.claim().await.expect("claims"), Positions::new());
    old.commit(&[changes(&[1, 2])], &Positions::from([(0, 2)]))
        .await
        .expect("commits");
    old.commit(&[changes(&[3])], &Positions::from([(0, 3), (1, 7)]))
        .await
        .expect("commits again");

    let mut new = open(&dir);
    assert_eq!(
        new.claim().await.expect("claims"),
        Positions::from([(0, 3), (1, 7)])
    );
    let late = old
        .commit(&[changes(&[4])], &Positions::from([(0, 4), (1, 7)]))
        .await;
    assert!(matches!(late, Err(SinkError::Fenced { .. })), "{late:?}");
    new.commit(&[changes(&[4])], &Positions::from([(0, 4), (1, 7)]))
        .await
        .expect("commits");
}

fn fields(fields: &[(&str, DataType)]) -> Layout {
    let fields = fields.iter();
    let fields = fields.map(|(name, data_type)| Field::new(*name, data_type.clone(), true));
    Layout {
        schema: Arc::new(Schema::new(fields.collect::<Vec<_>>())),
        primary_key: vec![0],
    }
}

#[tokio::test]
async fn a_table_gains_the_columns_of_its_source() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut sink = open(&dir);
    sink.claim().await.expect("claims");
    sink.commit(&[changes(&[1])], &Positions::from([(0, 1)]))
        .await
        .expect("commits");

    let wider = fields(&[("note", DataType::Utf8), ("id", DataType::Int64)]);
    let mut sink = open_with(&dir, &wider);
    let positions = sink.claim().await.expect("adds the column");
    assert_eq!(positions, Positions::from([(0, 1)]));
    let columns: Vec<ArrayRef> = vec![
        Arc::new(StringArray::from(vec!["new"])),
        Arc::new(Int64Array::from(vec![2])),
    ];
    let second = Changes {
        rows: RecordBatch::try_new(wider.schema, columns).expect("two columns"),
        deleted: BooleanArray::from(vec![false]),
    };
    let second = sink.commit(&[second], &Positions::from([(0, 2)])).await;
    second.expect("commits");

    // An older sink still works.
    let mut sink = open(&dir);
    sink.claim().await.expect("claims");
    sink.commit(&[changes(&[3])], &Positions::from([(0, 3)]))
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
async fn a_column_with_another_type_is_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    open(&dir).claim().await.expect("creates the table");
    let other = fields(&[("id", DataType::Utf8)]);
    let claimed = open_with(&dir, &other).claim().await;
    assert!(
        matches!(claimed, Err(SinkError::OtherColumns { .. })),
        "{claimed:?}"
    );
}

#[tokio::test]
async fn files_of_old_versions_are_deleted() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut sink = open(&dir);
    sink.snapshots_kept = 3;
    sink.claim().await.expect("claims");
    for id in 0..12 {
        let positions = Positions::from([(0, id + 1)]);
        let committed = sink.commit(&[changes(&[id])], &positions).await;
        committed.expect("commits");
    }
    let metadata = dir.path().join("lake/demo/orders/metadata");
    let files = std::fs::read_dir(&metadata).expect("a folder");
    let files = files.map(|file| file.expect("a file").file_name().into_string());
    let files: Vec<String> = files.collect::<Result<_, _>>().expect("names");
    let count = |is_counted: fn(&str) -> bool| files.iter().filter(|name| is_counted(name)).count();
    assert_eq!(count(|name| name.ends_with("metadata.json")), 1 + 3);
    let lists = count(|name| name.starts_with("snap-"));
    assert!((3..=6).contains(&lists), "{lists}");
    let options = options(&dir);
    let rows = super::read_lake(&options).await.expect("reads");
    assert_eq!(rows.iter().map(RecordBatch::num_rows).sum::<usize>(), 12);
}
