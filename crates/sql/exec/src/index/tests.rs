//! The memory limit of an index.

use datafusion::execution::memory_pool::{GreedyMemoryPool, MemoryConsumer, MemoryPool};
use mainstem_client::Record;
use mainstem_views::decode::Decoder;

use super::*;

const LIMIT: usize = 4 << 20;

#[tokio::test]
async fn an_index_stops_at_its_memory_limit_and_tells_look_ups() {
    let mut parsed =
        mainstem_dialect::computed::parse("CREATE TABLE t (id BIGINT PRIMARY KEY, x TEXT)")
            .unwrap();
    let mainstem_syntax::statement::Statement::CreateTopic { schema, .. } =
        parsed.remove(0).statement
    else {
        panic!("not a table");
    };
    let mut decoder = Decoder::declared(schema.clone());
    let index = Index::new(Origin {
        topic_id: String::new(),
        schema,
        caller: None,
        starts: BTreeMap::new(),
    });
    let pool: Arc<dyn MemoryPool> = Arc::new(GreedyMemoryPool::new(LIMIT));
    let reserved = MemoryConsumer::new("index").register(&pool);
    let text = "x".repeat(1000);
    let records = Vec::from_iter((0..20_000).map(|id| Record {
        topic: "t".into(),
        partition: 0,
        offset: 0,
        timestamp: 0,
        key: Some(id.to_string().into()),
        value: Some(format!(r#"{{"id":{id},"x":"{text}"}}"#).into()),
        headers: Vec::new(),
    }));

    follow::load(&index, &mut decoder, &records[..100], &reserved).unwrap();
    assert!(pool.reserved() >= 100 * text.len());

    let cause = follow::load(&index, &mut decoder, &records, &reserved).unwrap_err();
    assert!(lock(&index.rows).as_ref().unwrap().memory() < 3 * LIMIT);

    let ends = BTreeMap::from([((Str::from("t"), 0), 20_000)]);
    let (waited, ()) = futures::join!(index.reach(&ends), async { index.end(cause) });
    assert!(matches!(waited, Err(Unindexed::TooLarge)), "{waited:?}");
    assert!(index.get(&[]).unwrap().is_none());
}
