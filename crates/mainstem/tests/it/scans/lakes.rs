//! Pushdown into Iceberg tables changes no answer.

use super::*;

#[test]
fn a_lake_has_the_answers_of_its_topic() {
    block_on(async || {
        let (mut scene, lake) = (Scene::new(3).await, tempfile::tempdir().unwrap());
        scene.plain.waits = true;
        let more = "id + 7 AS _pos, n AS _row_id, name AS _file, day";
        for statement in [
            format!(
                "CREATE MATERIALIZED VIEW v AS SELECT id, n, price, placed, name, {more} FROM e"
            ),
            format!(
                "CREATE SINK lake FROM v WITH (connector = 'iceberg', warehouse = '{}', commit.interval.ms = 10)",
                lake.path().display()
            ),
        ] {
            ask(&mut scene.plain, &statement).await.unwrap();
        }
        for _ in 0..3 {
            scene.write(300, true).await;
            ask(&mut scene.plain, "SELECT count(*) FROM lake")
                .await
                .unwrap();
        }
        let own = ["_pos > #", "_row_id = %", "day >= DATE '2026-01-05'"];
        for filter in FILTERS
            .iter()
            .filter(|it| !it.contains("_time"))
            .chain(&own)
        {
            let filter = scene.filled(filter);
            let mut answers = Vec::new();
            for (name, live) in [("v", "true"), ("lake", "NOT _deleted")] {
                let sums = "count(*), sum(_pos), sum(_row_id), min(_file), sum(_partition)";
                let sql = format!("SELECT {sums} FROM {name} WHERE {live} AND ({filter})");
                answers.push(ask(&mut scene.plain, &sql).await.expect(&sql).values);
            }
            assert_eq!(answers[0], answers[1], "{filter}");
        }
        let all = ask(&mut scene.plain, "SELECT * FROM lake ORDER BY id LIMIT 1").await;
        assert!(all.unwrap().values.ends_with(" false"));
    });
}

#[test]
fn extreme_values_pass_the_partitions_of_a_lake() {
    block_on(async || {
        let (mut scene, lake) = (Scene::new(1).await, tempfile::tempdir().unwrap());
        scene.plain.waits = true;
        for statement in [
            "CREATE SOURCE few (n INT, id BIGINT, placed TIMESTAMP)",
            "INSERT INTO few VALUES (1, 1, TIMESTAMP '2026-01-01'), (-2147483600, 500, TIMESTAMP '1960-01-01')",
            &format!(
                "CREATE SINK lake FROM few WITH (connector = 'iceberg', warehouse = '{}', commit.interval.ms = 10, \
                 partition.by = 'truncate(n, 100), truncate(id, 100), year(placed)')",
                lake.path().display()
            ),
        ] {
            ask(&mut scene.plain, statement).await.unwrap();
        }
        for filter in [
            "n >= -2147483648",
            "n < 5",
            "id > -9223372036854775807",
            "placed < to_timestamp_micros(9223372036854775000)",
        ] {
            let sql = format!("SELECT count(*) FROM lake WHERE {filter}");
            assert_eq!(
                ask(&mut scene.plain, &sql).await.expect(&sql).values,
                "2",
                "{sql}"
            );
        }
    });
}
