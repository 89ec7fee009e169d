//! Files go in with `produce`, and come out of `sql` and `/sql`.

use crate::node::Node;
use crate::terminal::Terminal;

#[test]
fn a_late_mistake_stores_nothing() {
    let [data, files] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let node = Node::start(data.path());
    let [good, bad] = ["a.csv", "b.csv"].map(|name| files.path().join(name).display().to_string());
    let numbers: String = (1..=10_005).map(|n| format!("{n}\n")).collect();
    std::fs::write(&good, "n\n0\n").unwrap();
    std::fs::write(&bad, format!("n\n{numbers}?x\n")).unwrap();
    let refused = |words: &str, parts: &[&str]| {
        let done = node.run(&format!("produce t {good} {words}"));
        assert_eq!(done.code, Some(1), "{done:?}");
        assert!(parts.iter().all(|part| done.err.contains(part)), "{done:?}");
    };
    refused("missing.csv", &["missing.csv: No such file"]);
    refused(
        &bad,
        &["b.csv: line 10007", "no record was sent", "--text n"],
    );
    assert_eq!(
        node.run_with(&["produce", "t", "--format", "json"], "{")
            .code,
        Some(1)
    );
    assert_eq!(node.must("topic list").out, "");

    refused(&format!("{bad} --no-check"), &["no record was stored"]);
    node.must(&format!(
        "produce t {good} {bad} --null ?x --skip-records 1"
    ));
    let values = format!("{numbers}null");
    let wanted = values.lines().map(|n| format!("{{\"n\":{n}}}"));
    assert_eq!(
        node.must("consume t --until-end").lines(),
        Vec::from_iter(wanted)
    );

    let terminal = Terminal::new();
    let mut command = terminal.run(node.command(&["produce", "t", &good]).env("TERM", "xterm"));
    command.status().unwrap();
    let screen = terminal.rest();
    assert!(
        screen.contains("sending") && screen.contains("100%"),
        "{screen:?}"
    );
}

#[cfg(feature = "products")]
#[test]
fn a_result_becomes_a_file() {
    let [data, files] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let node = Node::start(data.path());
    let query = "SELECT -1 AS n, '=1' AS t, CAST(NULL AS TEXT) AS e, DATE '9999-12-31' AS d";
    let csv = "n,t,e,d\n-1,'=1,,9999-12-31\n";
    let sql = |format: &str, text: &str| {
        node.command(&["sql", "--format", format, "-e", text])
            .output()
            .unwrap()
    };
    assert_eq!(sql("csv", query).stdout, csv.as_bytes());
    assert_eq!(sql("csv", &format!("{query} LIMIT 0")).stdout, b"n,t,e,d\n");
    assert_eq!(sql("parquet", "SELECT 1; SELECT 2").status.code(), Some(1));

    let file = files.path().join("nameless");
    std::fs::write(&file, sql("parquet", query).stdout).unwrap();
    node.must(&format!("produce t {}", file.display()));
    assert_eq!(
        node.must("consume t --until-end").out.as_bytes(),
        sql("json", query).stdout
    );
    let endless = "SELECT * FROM t EMIT CHANGES";
    assert!(String::from_utf8_lossy(&sql("parquet", endless).stderr).contains("never ends"));

    for (text, parts) in [
        (query, [csv, "mainstem-warnings: [\"1 cell got"]),
        ("SELECT 1; SELECT 2", [" 400 ", "one result"]),
        ("SELECT 1 / (n + 1) FROM t", [" 400 ", "zero"]),
        (endless, [" 400 ", "never ends"]),
    ] {
        let body = serde_json::json!({ "sql": text }).to_string();
        let head = "POST /sql HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json\r\nAccept: text/csv";
        let response = crate::http_sql::send(
            &node,
            &format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()),
        );
        assert!(
            parts.iter().all(|part| response.contains(part)),
            "{response}"
        );
    }
}

#[cfg(feature = "products")]
#[test]
fn the_types_of_a_file_reach_sql() {
    let [data, files] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let node = Node::start(data.path());
    let parquet = |query: &str| {
        let mut command = node.command(&["sql", "--format", "parquet", "-e", query]);
        command.output().unwrap().stdout
    };
    let prices = parquet("SELECT CAST(column1 AS DECIMAL(12,2)) AS p FROM (VALUES (0.1), (0.2))");
    let late = String::from_iter((0..12_000).map(|n| if n == 6001 { "2.5\n" } else { "1\n" }));
    let late = format!("n\n{late}");
    let excel = b"Day,Paid,Name,Mass\r\n1/31/2026,TRUE,M\xfcller,NA\r\n9/1/2025,false,\x80,37\r\n";
    #[rustfmt::skip]
    let cases = [
        ("a", "a.parquet", &prices[..], "", "p DECIMAL(12,2)", "sum(p)", "0.30"),
        ("b", "b/Day=2026-01-31/n=7/0.parquet", &prices, "", "n BIGINT", "max(day), sum(n)", "2026-01-31\t14"),
        ("c", "c.csv", excel, " --encoding windows-1252", "paid BOOLEAN", "max(day), count(*) FILTER (WHERE paid), min(name), max(name), max(mass)", "2026-01-31\t1\tMüller\t€\t37"),
        ("d", "d.csv", b"day\n3/4/2026\n", "", "add --dates mdy", "day", "3/4/2026"),
        ("d", "d.csv", b"day\n3/4/2026\n", " --dates dmy --replace", "day first", "day", "2026-04-03"),
        ("d", "d.csv", b"day\n1/31/2026\n", " --text day", "is DATE (day first) in the topic", "min(day)", "1/31/2026"),
        ("g", "g.csv", b"n,P\n1,\"$1,234.50\"\n2,($5.125)\n", "", "n BIGINT, p DECIMAL(19,3)", "sum(p)", "1229.375"),
        ("h", "h.csv", b"d\nPT129600S\nPT5400S\n-PT9S\n", "", "d INTERVAL", "extract(epoch FROM max(d))::INT", "129600"),
        ("e", "e.csv", late.as_bytes(), "", "n DOUBLE", "count(*), sum(n)", "12000\t12001.5"),
        ("f", "f.json", br#"{"a":[1],"b":{"c":[{"n":1},{"n":2}]}}"#, " --rows b.c", "n BIGINT", "sum(n)", "3"),
    ];
    for (topic, name, bytes, options, message, columns, wanted) in cases {
        let file = files.path().join(name);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, bytes).unwrap();
        let top = files.path().join(name.split('/').next().unwrap());
        let done = node.must(&format!("produce {topic} {}{options}", top.display()));
        assert!(done.err.contains(message), "{done:?}");
        let done = node.run_with(&["sql"], &format!("SELECT {columns} FROM {topic}"));
        assert_eq!(done.lines(), [wanted], "{done:?}");
    }
    let second = files.path().join("second.csv");
    std::fs::write(&second, "P\nunknown\n").unwrap();
    let done = node.run(&format!("produce g {}", second.display()));
    assert!(
        done.err.contains("is DECIMAL(19,3) in the topic"),
        "{done:?}"
    );
    assert_eq!(done.code, Some(1), "{done:?}");
    let done = node.run_with(&["sql"], "SELECT count(*), sum(p) FROM g");
    assert_eq!(done.lines(), ["2\t1229.375"], "{done:?}");
}

#[cfg(feature = "products")]
#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_footer_that_lies_gets_an_error() {
    let [data, files] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let node = Node::start(data.path());
    let levels = b"\x35\0\x18\x01a\x15\x02\0".repeat(1_000_000);
    let deep = [b"\x15\x02\x19\xfc\xc0\x84\x3d", &levels[..], b"\0"].concat();
    for (footer, cause) in [
        (
            &b"\x15\x02\x19\xfc\xff\xff\xff\xff\x07"[..],
            "claims more than it has",
        ),
        (
            b"\x15\x02\x19\x1c\x48\x01a\x15\xfe\xff\xff\xff\x0f\0\0",
            "too much memory",
        ),
        (&deep, "more than 100 levels"),
    ] {
        let length = u32::try_from(footer.len()).unwrap().to_le_bytes();
        let file = files.path().join("a.parquet");
        std::fs::write(&file, [b"PAR1", footer, &length, b"PAR1"].concat()).unwrap();
        let done = node.run(&format!("produce t {}", file.display()));
        assert!(done.code == Some(1) && done.err.contains(cause), "{done:?}");
    }
}

#[cfg(feature = "products")]
#[test]
fn a_refused_replacement_deletes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.run_with(&["produce", "t"], "old\n");
    node.run_with(&["sql"], "CREATE SOURCE s (n INT)");
    node.must("topic create keyed -o cleanup.policy=compact");
    node.run_with(&["produce", "keyed", "--fixed-key", "k"], "old\n");
    for (topic, partition, cause) in [
        ("keyed", "0", "has no key"),
        ("t", "9", "has no partition 9"),
        ("mainstem.definitions", "0", "the node uses it"),
    ] {
        let records = || node.must(&format!("consume {topic} --until-end")).out;
        let before = records();
        assert_ne!(before, "", "{topic}");
        let done = node.run_with(&["produce", topic, "--replace", "-p", partition], "new\n");
        assert!(done.code == Some(1) && done.err.contains(cause), "{done:?}");
        assert!(records().starts_with(&before), "{topic}");
    }
}

#[cfg(feature = "products")]
#[test]
fn a_lakehouse_table_is_refused_at_any_level() {
    let [data, files] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let node = Node::start(data.path());
    let table = files.path().join("orders");
    std::fs::create_dir_all(table.join("_delta_log")).unwrap();
    std::fs::write(table.join("0.parquet"), "").unwrap();
    for folder in [table.as_path(), files.path()] {
        let done = node.run(&format!("produce t {}", folder.display()));
        assert!(done.err.contains("the table of a lakehouse"), "{done:?}");
    }
}
