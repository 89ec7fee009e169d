//! Two tasks that commit from one base, and responses that get lost.

use std::collections::BTreeMap;
use std::path::Path;

use arrow_schema::{DataType, Field, Schema};
use iceberg::Error;

use super::*;
use crate::iceberg::catalog::SqliteCatalog;
use crate::{Lake, LakeOptions, NewTable};

/// Applies each commit, and then reports an error that invites a retry.
#[derive(Debug)]
pub(in crate::iceberg) struct Lossy(pub(in crate::iceberg) SqliteCatalog);

#[async_trait]
impl RemoteCatalog for Lossy {
    fn objects(&self) -> &Objects {
        &self.0.objects
    }

    async fn load(&self, name: &TableIdent) -> Result<Option<Loaded>> {
        self.0.load(name).await
    }

    async fn create(&self, namespace: &NamespaceIdent, table: TableCreation) -> Result<Table> {
        self.0.create_table(namespace, table).await
    }

    async fn update(&self, name: &TableIdent, update: &Update) -> Result<()> {
        self.0.update_alone(name, update).await?;
        Err(Error::new(ErrorKind::Unexpected, "lost").with_retryable(true))
    }
}

fn input(index: i32) -> Arc<Partition> {
    Arc::new(Partition {
        topic: "t".into(),
        topic_id: "id".into(),
        index,
    })
}

fn at(index: i32, next: i64) -> Vec<Position> {
    let partition = input(index);
    vec![Position { partition, next }]
}

async fn claim(dir: &Path, partition: i32) -> (Lake, Vec<Position>) {
    let catalog = Lossy(SqliteCatalog::open(&LakeOptions::at(dir)).unwrap());
    let mut lake = Lake::remote(Box::new(catalog), "n.a", "c").unwrap();
    let positions = lake.claim(&[input(partition)]).await;
    (lake, positions.unwrap())
}

#[tokio::test(start_paused = true)]
async fn only_the_owner_commits_and_only_once() {
    let dir = tempfile::tempdir().unwrap();
    let is_fenced = |outcome| matches!(outcome, Err(SinkError::Fenced { .. }));
    let (mut first, _) = claim(dir.path(), 0).await;
    let (mut second, _) = claim(dir.path(), 0).await;
    let (mut neighbour, _) = claim(dir.path(), 1).await;
    let table = NewTable {
        schema: &Schema::new(vec![Field::new("x", DataType::Int64, true)]),
        partition_by: &[],
        id_columns: &[],
        properties: &BTreeMap::new(),
    };
    first.create("n.a", table).await.unwrap();
    first.commit(vec![], &at(0, 5)).await.unwrap();
    assert!(is_fenced(second.commit(vec![], &at(0, 6)).await));

    let (mut third, positions) = claim(dir.path(), 0).await;
    assert_eq!(positions, at(0, 5));
    assert!(is_fenced(first.commit(vec![], &at(0, 7)).await));

    let before = third.load("n.a").await.unwrap().unwrap().0;
    neighbour.commit(vec![], &at(1, 9)).await.unwrap();
    third.commit(vec![], &at(0, -1)).await.unwrap();
    let after = third.load("n.a").await.unwrap().unwrap().0;
    let snapshots = |table: Table| table.metadata().snapshots().len();
    assert_eq!(snapshots(after), snapshots(before) + 2);
    assert_eq!(claim(dir.path(), 0).await.1, at(0, -1));
}

#[tokio::test(start_paused = true)]
async fn positions_that_cannot_be_read_are_refused() {
    for (property, expected) in [
        (
            "mainstem.connector.c.id.0.next-offset",
            "next-offset can't be read",
        ),
        (
            "mainstem.positions-version",
            "positions-version can't be read",
        ),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let (mut lake, _) = claim(dir.path(), 0).await;
        let table = NewTable {
            schema: &Schema::new(vec![Field::new("x", DataType::Int64, true)]),
            partition_by: &[],
            id_columns: &[],
            properties: &BTreeMap::from([(property.to_owned(), "2.1".to_owned())]),
        };
        let created = lake.create("n.a", table).await.unwrap().0;
        let error = lake.claim(&[input(0)]).await.unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
        let catalog = SqliteCatalog::open(&LakeOptions::at(dir.path())).unwrap();
        let now = catalog.load_table(created.identifier()).await.unwrap();
        assert_eq!(now.metadata_location(), created.metadata_location());
    }
}
