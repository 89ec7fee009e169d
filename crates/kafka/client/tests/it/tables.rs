//! A table contains what was written, has one writer, and refuses topics that would lose entries.

use std::time::Duration;

use mainstem_client::{LogTable, TableError};
use mainstem_protocol::messages::{EndTxnRequest, EndTxnResponse};
use mainstem_protocol::{ApiKey, ErrorCode};

use crate::broker::{Broker, Reply};

#[tokio::test]
async fn a_writer_sees_what_it_wrote_until_another_claims_the_table() {
    let broker = Broker::start(|_| Reply::AsUsual).await;
    let cluster = broker.connect().await;
    let table = LogTable::open(&cluster, "table").await.unwrap();
    let mut writer = table.claim("w").await.unwrap();
    writer
        .write(&[(b"a", Some(b"1")), (b"b", Some(b"2"))])
        .await
        .unwrap();
    writer.write(&[(b"a", None)]).await.unwrap();
    assert_eq!(table.get(b"a"), None);
    assert_eq!(table.get(b"b").unwrap(), &b"2"[..]);

    // Another process reads the same, and takes over.
    let other = LogTable::open(&broker.connect().await, "table")
        .await
        .unwrap();
    assert_eq!(other.read(Clone::clone), table.read(Clone::clone));
    let mut next = other.claim("w").await.unwrap();
    let refused = writer.write(&[(b"c", Some(b"3"))]).await;
    assert!(
        matches!(refused, Err(TableError::Fenced { .. })),
        "{refused:?}"
    );
    let before = table.position().unwrap();
    next.write(&[(b"c", Some(b"4"))]).await.unwrap();
    assert!(table.changed(before).await.unwrap() > before);
    assert_eq!(table.get(b"c").unwrap(), &b"4"[..]);
}

/// The records come in several responses, because each is larger than half of one.
#[tokio::test]
async fn a_large_transaction_appears_at_once() {
    let broker = Broker::start(|_| Reply::AsUsual).await;
    let cluster = broker.connect().await;
    let table = LogTable::open(&cluster, "table").await.unwrap();
    let mut writer = table.claim("w").await.unwrap();
    let value = vec![b'x'; 600 * 1024];
    for keys in [[b"a", b"b", b"c", b"d"], [b"e", b"f", b"g", b"h"]] {
        let before = table.read(|entries| entries.len());
        let changes = keys.map(|key| (&key[..], Some(&value[..])));
        let position = table.position().unwrap();
        let looking = async {
            table.changed(position).await.unwrap();
            table.read(|entries| entries.len())
        };
        let (written, seen) = tokio::join!(writer.write(&changes), looking);
        written.unwrap();
        assert_eq!(seen, before + keys.len());
    }
}

#[tokio::test]
async fn an_unknown_outcome_can_be_resolved() {
    let mut commits = 0;
    let broker = Broker::start(move |asked| {
        if !asked.is(ApiKey::EndTxn) {
            return Reply::AsUsual;
        }
        commits += 1;
        match commits {
            1 => Reply::Lost, // it is carried out, but the writer doesn't hear of it for a while
            2..=50 => Reply::Close,
            _ => Reply::AsUsual,
        }
    })
    .await;
    let mut options = broker.options();
    options.timeout = Duration::from_millis(300);
    let cluster = mainstem_client::Cluster::connect(options).await.unwrap();
    let table = LogTable::open(&cluster, "table").await.unwrap();
    let mut writer = table.claim("w").await.unwrap();
    let unknown = writer.write(&[(b"a", Some(b"1"))]).await;
    assert!(
        matches!(unknown, Err(TableError::Unknown { .. })),
        "{unknown:?}"
    );
    while writer.resolve().await.is_err() {}
    assert!(writer.resolve().await.unwrap());
    assert_eq!(table.get(b"a").unwrap(), &b"1"[..]);
}

#[tokio::test]
async fn resolving_tells_a_refused_write_from_one_in_doubt() {
    let mut codes = [
        ErrorCode::None,
        ErrorCode::TransactionAbortable,
        ErrorCode::None,
        ErrorCode::NotCoordinator,
        ErrorCode::ProducerFenced,
    ]
    .into_iter();
    let broker = Broker::start(move |asked| {
        let code = asked.is(ApiKey::EndTxn).then(|| codes.next().unwrap());
        match code {
            None | Some(ErrorCode::None) => Reply::AsUsual,
            Some(code) => asked.answer::<EndTxnRequest>(&EndTxnResponse {
                error_code: code.code(),
                ..Default::default()
            }),
        }
    })
    .await;
    let cluster = broker.connect().await;
    let table = LogTable::open(&cluster, "table").await.unwrap();
    let mut writer = table.claim("w").await.unwrap();
    writer.write(&[(b"a", Some(b"1"))]).await.unwrap();
    assert!(writer.resolve().await.unwrap());
    writer.write(&[(b"a", Some(b"2"))]).await.unwrap_err();
    assert!(!writer.resolve().await.unwrap());
    // The writer is fenced while its commit is in doubt.
    writer.write(&[(b"a", Some(b"3"))]).await.unwrap_err();
    let resolved = writer.resolve().await;
    assert!(matches!(resolved, Err(TableError::Unknown { .. })));
    let refused = writer.write(&[(b"a", Some(b"4"))]).await;
    assert!(matches!(refused, Err(TableError::Fenced { .. })));
}

#[tokio::test]
async fn a_topic_that_is_no_table_is_refused() {
    let broker = Broker::start(|_| Reply::AsUsual).await;
    let cluster = broker.connect().await;
    let refused = LogTable::open(&cluster, "t").await;
    assert!(matches!(
        refused,
        Err(TableError::Partitions { partitions: 2, .. })
    ));
    let refused = LogTable::open(&cluster, "events").await;
    let Err(TableError::NotCompacted { policy, .. }) = refused else {
        panic!("{refused:?}");
    };
    assert_eq!(policy, "delete");
    let refused = LogTable::open(&cluster, "nothing").await;
    assert!(matches!(refused, Err(TableError::Missing { .. })));
}

#[tokio::test]
async fn a_write_that_would_stop_the_readers_is_refused() {
    let broker = Broker::start(|_| Reply::AsUsual).await;
    let cluster = broker.connect().await;
    let table = LogTable::open(&cluster, "table").await.unwrap();
    let mut writer = table.claim("w").await.unwrap();
    let value = vec![0; 512 * 1024];
    let refused = writer.write(&[(&b"a"[..], Some(&value[..])); 128]).await;
    assert!(matches!(refused, Err(TableError::TooLarge { .. })));
}
