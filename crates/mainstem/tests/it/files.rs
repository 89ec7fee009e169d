//! Files go in with `produce`, and come out of `sql` and `/sql`.

use crate::node::Node;
use crate::terminal::Terminal;

#[test]
fn a_late_mistake_sends_nothing_or_says_how_to_continue() {
    let [data, files] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let node = Node::start(data.path());
    let [good, bad] = ["a.csv", "b.csv"].map(|name| files.path().join(name).display().to_string());
    let numbers: String = (1..=10_005).map(|n| format!("{n}\n")).collect();
    std::fs::write(&good, "n\n0\n").unwrap();
    std::fs::write(&bad, format!("n\n{numbers}NA\n")).unwrap();
    let refused = |words: &str, parts: &[&str]| {
        let done = node.run(&format!("produce t {good} {words}"));
        assert_eq!(done.code, Some(1), "{done:?}");
        assert!(parts.iter().all(|part| done.err.contains(part)), "{done:?}");
    };
    refused("missing.csv", &["missing.csv: No such file"]);
    refused(
        &bad,
        &["b.csv: line 10007", "no record was sent", "--null NA"],
    );
    assert_eq!(
        node.run_with(&["produce", "t", "--format", "json"], "{")
            .code,
        Some(1)
    );
    assert_eq!(node.must("topic list").out, "");

    refused(&format!("{bad} --no-check"), &["--skip-records 10006"]);
    node.must(&format!(
        "produce t {good} {bad} --null NA --skip-records 10006"
    ));
    let values = format!("0\n{numbers}null");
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
