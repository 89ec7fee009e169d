//! Tests which transactions `consume` prints.

use mainstem_client::{
    Cluster, ClusterOptions, NewRecord, TransactionOutcome, TransactionalWriter, WriterOptions,
};

use crate::node::Node;

#[tokio::test]
async fn open_and_aborted_transactions_are_left_out() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create t");
    let options = ClusterOptions {
        bootstrap: node.address.clone(),
        ..ClusterOptions::default()
    };
    let cluster = Cluster::connect(options).await.unwrap();
    let writer = TransactionalWriter::claim(&cluster, "w", WriterOptions::default());
    let (mut writer, topic) = (writer.await.unwrap(), "t".into());
    let values = ["committed", "aborted", "open"];
    for value in values {
        let record = NewRecord::new(&topic, None, Some(value.as_bytes()));
        writer.append(record).await.unwrap().await.unwrap();
        match value {
            "committed" => assert!(matches!(
                writer.commit().await,
                TransactionOutcome::Committed
            )),
            "aborted" => writer.abort().await.unwrap(),
            _ => {}
        }
    }
    assert_eq!(node.must("consume t -e --uncommitted").lines(), values);
    for how in ["-e", "--last 1 --committed", "-e --group g"] {
        let done = node.must(&format!("consume t {how}"));
        assert_eq!(done.lines(), ["committed"], "{how}");
        let note = "stopping at an open transaction, at offset 4";
        assert!(done.err.contains(note), "{how}: {}", done.err);
    }
    assert!(matches!(
        writer.commit().await,
        TransactionOutcome::Committed
    ));
    let done = node.must("consume t -e");
    assert_eq!((done.lines(), &*done.err), (vec!["committed", "open"], ""));
    let saved = node.must("consume t -e --lossless").out;
    assert!(saved.lines().count() == 2 && !saved.contains("aborted"));
}
