//! Tests the limits of a table, without a cluster.

use super::*;

fn contents() -> Contents {
    Contents {
        topic: Str::from_static("table"),
        entries: RwLock::default(),
        position: watch::Sender::new(Ok(0)),
    }
}

#[tokio::test(start_paused = true)]
async fn a_table_is_behind_only_without_progress() {
    let (contents, timeout) = (contents(), Duration::from_secs(30));
    let reading = async {
        for position in 1..=5 {
            tokio::time::advance(timeout / 2).await;
            contents.position.send_modify(|old| *old = Ok(position));
        }
    };
    let (reached, ()) = tokio::join!(contents.reach(5, timeout), reading);
    assert!(reached.is_ok(), "{reached:?}");
    let stuck = contents.reach(6, timeout).await;
    assert!(matches!(stuck, Err(TableError::Behind { .. })), "{stuck:?}");
}

#[test]
fn changes_that_wait_for_the_end_of_transactions_are_limited() {
    let (contents, mut unfinished) = (contents(), Unfinished::default());
    let value = Bytes::from(vec![0; TABLE_UNFINISHED_BYTES / 4 - 1]);
    let mut take = |offset, end| {
        let record = Record {
            topic: contents.topic.clone(),
            partition: 0,
            offset,
            growths: 0,
            timestamp: 0,
            key: Some(Bytes::from_static(b"k")),
            value: Some(value.clone()),
            headers: Vec::new(),
        };
        contents.take(vec![record], end, &mut unfinished)
    };
    // The count restarts at offset 4, where no transaction is open.
    for offset in 0..8 {
        assert!(take(offset, offset / 4 * 4).is_ok());
    }
    assert!(matches!(take(8, 4), Err(TableError::Unfinished { .. })));
}
