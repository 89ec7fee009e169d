//! SQL as people write it for other databases: it works, or the error names a remedy.

use crate::node::Node;
use crate::sql::{check, check_error};

#[test]
fn habits_from_other_databases_get_a_remedy() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    check(&node, "CREATE SOURCE o (id BIGINT, place TEXT)", &[]);
    for (statement, remedy) in [
        ("CREATE SOURCE x (id NUMERIC(3,5))", "use DECIMAL(p,s)"),
        ("CREATE SOURCE x (id INT DEFAULT 0)", "leave out DEFAULT"),
        ("SELECT * FROM information_schema.columns", "DESCRIBE name"),
        ("EXPLAIN SELECT * FROM pg_catalog.pg_class", "SHOW TABLES"),
        ("SELECT * FROM pg_tables", "SHOW TABLES"),
        ("INSERT INTO o (id) SELECT 1", "with AS"),
        ("SELECT * FROM shop.o", "WITH (topic = 'shop.o')"),
        ("SELECT * FROM raw.shop.o", "WITH (topic = 'raw.shop.o')"),
        ("SELECT place, count(*) FROM o", "add it to GROUP BY"),
        (
            "SELECT md4(id), md4(place) FROM o",
            "error: Invalid function",
        ),
        ("SHOW SINKS", "SHOW JOBS lists sinks"),
        ("SHOW CREATE nothing", "SHOW TABLES and SHOW JOBS"),
        (
            "CREATE SINK s FROM o WITH (connector = 'iceberg', warehouse = 'hdfs://lake')",
            "s3://",
        ),
    ] {
        check_error(&node, statement, remedy);
    }
    let statement = r#"{"statement":"CREATE SOURCE o (id BIGINT, place TEXT)"}"#;
    check(&node, "SHOW CREATE SOURCE o", &[statement]);
}

#[test]
fn json_objectagg_takes_a_key_and_a_value_in_each_form() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    for arguments in [
        "key VALUE value",
        "key VALUE t.value + 0",
        "key VALUE 1",
        "'a' VALUE value",
        "KEY coalesce(t.key, 'b') VALUE value + 0",
        "key, value",
    ] {
        let query = format!(
            "SELECT json_objectagg({arguments}) AS o FROM (VALUES ('a', 1)) t (key, value)"
        );
        check(&node, &query, &[r#"{"o":"{\"a\":1}"}"#]);
    }
}

#[test]
fn grouping_sets_can_have_exact_arithmetic() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let query = |a: &str, sets: &str| {
        format!(
            "SELECT a + 1 AS b, count(*) AS n FROM (VALUES (1), (1), ({a})) t (a) GROUP BY {sets} ORDER BY b"
        )
    };
    let rows = [
        r#"{"b":2,"n":2}"#,
        r#"{"b":3,"n":1}"#,
        r#"{"b":null,"n":3}"#,
    ];
    for sets in [
        "CUBE (a + 1)",
        "ROLLUP (a + 1)",
        "GROUPING SETS ((a + 1), ())",
    ] {
        check(&node, &query("2", sets), &rows);
        check_error(&node, &query("9223372036854775807", sets), "verflow");
    }
}

#[test]
fn arrows_select_parts_of_json() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let document = r#"{"a":{"b":"x"},"list":[1.10,2,3],"none":null}"#;
    for (path, expected) in [
        ("-> 'a' ->> 'b'", r#""x""#),
        ("-> 'a' -> 'b'", r#""\"x\"""#),
        ("-> 'list' ->> 0", r#""1.10""#),
        ("-> 'list' ->> -1", r#""3""#),
        ("-> 'list' ->> -4", "null"),
        ("->> 'none'", "null"),
        ("->> 'missing'", "null"),
        ("-> 'a' ->> 'b' ->> 'not json'", "null"),
        ("-> 'a' ->> 'b' = 'x'", "true"),
    ] {
        let query = format!("SELECT '{document}' {path} AS v");
        check(&node, &query, &[&format!(r#"{{"v":{expected}}}"#)]);
    }
}
