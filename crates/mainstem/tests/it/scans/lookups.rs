//! How much of a view a lookup reads without an index.

use super::*;

#[test]
fn a_lookup_without_an_index_reads_only_the_end_of_a_view() {
    block_on(async || {
        let mut scene = Scene::new(1).await;
        scene.plain.waits = true;
        let view = "CREATE MATERIALIZED VIEW v AS SELECT id, count(*) AS n FROM e GROUP BY id HAVING count(*) < 3";
        ask(&mut scene.plain, view).await.unwrap();
        for ids in [Vec::from_iter(0..10_000), vec![7, 8, 8]] {
            for id in ids {
                scene
                    .send(0, ("k", &format!(r#"{{"id":{id}}}"#)), now_ms())
                    .await;
            }
            scene.end(true).await;
            ask(&mut scene.plain, "SELECT count(*) FROM v")
                .await
                .unwrap();
        }
        // Row 7 was updated last, row 8 was deleted, and row 1 is old.
        for (keys, wanted, is_recent) in [
            ("7", "7 2", true),
            ("7, 8", "7 2", true),
            ("1, 7", "1 1 7 2", false),
            ("-1", "", false),
        ] {
            let sql = format!("SELECT * FROM v WHERE id IN ({keys}) ORDER BY id");
            let found = ask(&mut scene.plain, &sql).await.unwrap();
            assert_eq!(
                (&*found.values, found.scanned < 2000),
                (wanted, is_recent),
                "{sql}"
            );
        }
    });
}

/// A key can be in several partitions. The end of one doesn't show which record a scan would take.
#[test]
fn a_lookup_reads_all_of_a_view_with_several_partitions() {
    block_on(async || {
        let mut scene = Scene::new(1).await;
        scene.plain.waits = true;
        let topic = NewTopic {
            partitions: Some(2),
            ..NewTopic::with_one_partition("v", [("cleanup.policy", "compact")])
        };
        scene.cluster.create_topic_if_missing(&topic).await.unwrap();
        let view = "CREATE MATERIALIZED VIEW v AS SELECT id, count(*) AS n FROM e GROUP BY id";
        ask(&mut scene.plain, view).await.unwrap();
        scene.write(10_000, true).await;
        ask(&mut scene.plain, "SELECT count(*) FROM v")
            .await
            .unwrap();
        scene.send(0, ("k", r#"{"id":-1}"#), now_ms()).await;
        scene.end(true).await;
        let found = ask(&mut scene.plain, "SELECT * FROM v WHERE id = -1")
            .await
            .unwrap();
        assert_eq!((&*found.values, found.scanned > 9000), ("-1 1", true));
    });
}
