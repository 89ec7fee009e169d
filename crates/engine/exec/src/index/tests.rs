//! The memory limit and the undo log of an index.

use datafusion::arrow::array::AsArray;
use datafusion::execution::memory_pool::{GreedyMemoryPool, MemoryConsumer, MemoryPool};
use mainstem_client::Record;
use mainstem_views::decode::RowDecoder;

use super::*;

const LIMIT: usize = 4 << 20;

fn table() -> TopicSchema {
    let create = "CREATE TABLE t (id BIGINT PRIMARY KEY, x TEXT)";
    let mut parsed = mainstem_dialect::computed::parse(create).unwrap();
    match parsed.remove(0).statement {
        mainstem_syntax::statement::Statement::CreateTopic { schema, .. } => schema,
        _ => panic!("not a table"),
    }
}

fn empty_index(pool: &Arc<dyn MemoryPool>) -> Index {
    let origin = Origin {
        topic_id: String::new(),
        schema: table(),
        caller: None,
        starts: BTreeMap::new(),
    };
    let held = (
        MemoryConsumer::new("index").register(pool),
        Descriptors::default(),
    );
    Index::new(origin, PartitionOffsets::new(), held)
}

fn ends(ends: [i64; 2]) -> PartitionOffsets {
    PartitionOffsets::from_iter((0..).map(|at| ("t".into(), at)).zip(ends))
}

/// An index that has read versions of row 1. Each has a partition, an offset, the growths of the topic, and the value.
async fn index_of(versions: &[(i32, i64, u16, &str)]) -> Index {
    let index = empty_index(&(Arc::new(GreedyMemoryPool::new(LIMIT)) as _));
    let records = versions
        .iter()
        .map(|&(partition, offset, growths, x)| Record {
            topic: "t".into(),
            partition,
            offset,
            growths,
            timestamp: 0,
            key: Some("1".into()),
            value: Some(format!(r#"{{"id":1,"x":"{x}"}}"#).into()),
            headers: Vec::new(),
        });
    let mut decoder = RowDecoder::declared(table());
    let records = Vec::from_iter(records);
    follow::load(&index, &mut decoder, &records).await.unwrap();
    index
}

/// Row 1 at these positions, for a topic without commit points. `None` if the lookup must scan.
fn look_up(index: &Index, positions: [i64; 2]) -> Option<String> {
    let mut key = Vec::new();
    mainstem_rows::codec::write_integer(1, &mut key);
    index.progress.send_modify(|it| *it = Ok(ends(positions)));
    let row = index.get_at(&key, |_| None).unwrap()?;
    Some(row[1].as_string::<i32>().iter().flatten().collect())
}

/// Compaction has removed the row's record at offset 1, because of one at offset 8 that the index hasn't read yet.
#[tokio::test]
async fn a_lookup_scans_while_the_index_lacks_a_compacted_version() {
    for (read, last) in [(&[][..], ""), (&[(0, 0, 0, "old")], "old")] {
        let index = index_of(read).await;
        assert_eq!(look_up(&index, [5, 0]).as_deref(), Some(last));
        (lock(&index.rows).as_mut().unwrap()).forget_before(&ends([9, 0]));
        assert_eq!(look_up(&index, [5, 0]), None);
    }
}

#[tokio::test]
async fn a_lookup_scans_if_the_index_has_skipped_its_version() {
    let index = index_of(&[(1, 0, 1, "new"), (0, 0, 0, "old")]).await;
    assert_eq!(look_up(&index, [1, 1]).as_deref(), Some("new"));
    assert_eq!(look_up(&index, [1, 0]), None);
}

#[test]
fn a_version_before_the_horizon_ends_the_undo_log_of_its_key() {
    let mut rows = IndexRows::new(&table(), ends([0, 1]));
    for (partition, value) in [(0, b"1"), (1, b"2")] {
        let place = mainstem_views::broken::RecordPlace {
            partition,
            offset: 0,
        };
        rows.set(b"a", Some(value), (place, Instant::now()));
    }
    assert!(!rows.has(&ends([0, 1])) && rows.has(&ends([1, 1])));
}

#[tokio::test]
async fn an_index_stops_at_its_memory_limit_and_tells_look_ups() {
    let pool: Arc<dyn MemoryPool> = Arc::new(GreedyMemoryPool::new(LIMIT));
    let (index, mut decoder) = (empty_index(&pool), RowDecoder::declared(table()));
    let text = "x".repeat(1000);
    let records = Vec::from_iter((0..20_000).map(|id| Record {
        topic: "t".into(),
        partition: 0,
        offset: 0,
        growths: 0,
        timestamp: 0,
        key: Some(id.to_string().into()),
        value: Some(format!(r#"{{"id":{id},"x":"{text}"}}"#).into()),
        headers: Vec::new(),
    }));

    follow::load(&index, &mut decoder, &records[..100])
        .await
        .unwrap();
    assert!(pool.reserved() >= 100 * text.len());

    let cause = follow::load(&index, &mut decoder, &records)
        .await
        .unwrap_err();
    assert!(lock(&index.rows).as_ref().unwrap().memory() < 3 * LIMIT);

    let ends = BTreeMap::from([((Str::from("t"), 0), 20_000)]);
    let (waited, ()) = futures::join!(index.reach(&ends), async { index.end(cause) });
    assert!(matches!(waited, Err(Unindexed::TooLarge)), "{waited:?}");
    assert!(lock(&index.rows).is_none());
}

#[test]
fn an_undo_log_gives_the_rows_at_earlier_ends() {
    let mut rows = IndexRows::new(&table(), ends([1, 0]));
    for (partition, offset, key, value) in [
        (0, 0, "a", Some("1")),
        (0, 1, "a", Some("2")),
        (1, 0, "b", Some("3")),
        (0, 2, "a", None),
        (0, 3, "a", Some("4")),
    ] {
        let place = mainstem_views::broken::RecordPlace { partition, offset };
        let value = value.map(str::as_bytes);
        rows.set(key.as_bytes(), value, (place, Instant::now()));
    }
    let read = |rows: &IndexRows, at| {
        let values = [b"a", b"b"].map(|key| rows.get(key, &ends(at)).unwrap_or(b"-"));
        (rows.has(&ends(at))).then(|| String::from_utf8(values.concat()).unwrap())
    };
    for (at, wanted) in [
        ([0, 1], None),
        ([1, 0], Some("1-")),
        ([2, 1], Some("23")),
        ([3, 0], Some("--")),
        ([4, 1], Some("43")),
    ] {
        assert_eq!(read(&rows, at).as_deref(), wanted, "{at:?}");
    }
    rows.trim(0, std::time::Duration::MAX);
    assert_eq!(read(&rows, [3, 1]), None);
    assert_eq!(read(&rows, [4, 1]).as_deref(), Some("43"));
}
