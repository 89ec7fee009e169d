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
