//! The limits that the manual states. Each is tried at its value and one above, through the real port of a node with a memory cap.

use std::io::Write;
use std::process::Command;

use crate::http_sql::open;
use crate::node::Node;
use crate::psql::Client;

const MIB: usize = 1 << 20;
/// For each process of the node, in KiB.
const MEMORY_CAP: usize = 3 << 20;

/// A page of the manual, its words, the value that they state, and an attempt with a given size. That returns the error, if there is one.
type Limit<'a> = (&'a str, &'a str, usize, &'a dyn Fn(usize) -> Option<String>);

fn start(dir: &std::path::Path) -> Node {
    let server = Node::server(dir, "127.0.0.1:0");
    let script = format!("ulimit -d {MEMORY_CAP} && exec \"$@\"");
    let mut capped = Command::new("sh");
    capped.args(["-c", &script, "sh"]);
    capped.arg(server.get_program()).args(server.get_args());
    capped.envs(server.get_envs().map(|it| (it.0, it.1.unwrap())));
    let mut node = Node::spawn(capped);
    node.listen();
    node
}

fn check(limits: &[Limit<'_>]) {
    let mut wrong = Vec::new();
    for (page, words, limit, attempt) in limits {
        let path = format!("{}/../../docs/{page}.md", env!("CARGO_MANIFEST_DIR"));
        let text = std::fs::read_to_string(path).unwrap();
        assert!(text.contains(words), "{page} doesn't say: {words}");
        match (attempt(*limit), attempt(limit + 1)) {
            (None, Some(_)) => {}
            found => wrong.push(format!("{words}: {:.500}", format!("{found:?}"))),
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn head(path_and_headers: &str, length: usize) -> String {
    let (path, headers) = path_and_headers
        .split_once(' ')
        .unwrap_or((path_and_headers, "A: b"));
    format!(
        "POST {path} HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json\r\nX-Mainstem: 1\r\n{headers}\r\nContent-Length: {length}\r\n\r\n"
    )
}

/// Returns the response unless it has status 200. A refusal must be the client's fault.
fn post(node: &Node, path_and_headers: &str, body: &[u8]) -> Option<String> {
    let mut stream = open(node, &head(path_and_headers, body.len()));
    stream.write_all(body).unwrap();
    let response = std::io::read_to_string(stream).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    let status = head.split(' ').nth(1).unwrap();
    assert!(status == "200" || status.starts_with('4'), "{response}");
    (status != "200").then(|| format!("{status} {body}"))
}

fn padded(start: &str, length: usize) -> Vec<u8> {
    let mut bytes = vec![b' '; length];
    bytes[..start.len()].copy_from_slice(start.as_bytes());
    bytes
}

/// A zstd frame of `start` and spaces, from a raw block and run-length blocks.
fn zstd(start: &[u8], length: usize) -> Vec<u8> {
    let header = |bytes: usize, flags: usize| ((bytes << 3) | flags).to_le_bytes()[..3].to_vec();
    let mut frame = [b"\x28\xb5\x2f\xfd\x00\x38", &*header(start.len(), 0), start].concat();
    let mut left = length - start.len();
    while left > 0 {
        let run = left.min(128 << 10);
        left -= run;
        frame.extend(header(run, 2).into_iter().chain([b' ']));
    }
    [frame, header(0, 1)].concat()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn records_over_http() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path());
    let send = |body: &[u8]| post(&node, "/topics/t", body);
    let otlp = |fields: usize| {
        // The request has 10 fields beside the repeated ones. A text is one field, whatever it contains.
        let (text, numbers) = ("\\\",{[".repeat(1_000), ",0".repeat(fields - 10));
        let log = format!(r#"{{"body":{{"stringValue":"{text}"}}}}"#);
        let body = format!(
            r#"{{"resourceLogs":[{{"scopeLogs":[{{"logRecords":[{log}]}}]}}],"x":[0{numbers}]}}"#
        );
        post(&node, "/v1/logs", body.as_bytes())
    };
    check(&[
        ("http", "| a body | 16 MiB", 16 * MIB, &|it| {
            send(&padded("{}", it))
        }),
        ("http", "32 MiB after decompression", 32 * MIB, &|it| {
            send(&gzip(&padded("{}", it)))
        }),
        ("http", "a request | 250,000", 250_000, &|it| {
            send("{}\n".repeat(it).as_bytes())
        }),
        ("http", "100 levels of nesting", 100, &|it| {
            send(format!("{}0{}", r#"{"a":"#.repeat(it), "}".repeat(it)).as_bytes())
        }),
        ("http", "a million fields", 1_000_000, &otlp),
        ("http", "idempotency key | 255 bytes", 255, &|it| {
            post(
                &node,
                &format!("/topics/t Idempotency-Key: {}", "k".repeat(it)),
                b"{}",
            )
        }),
    ]);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn uploads_to_the_console() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path());
    let path = |name| format!("/api/topics/t/file?action=add&name={name}");
    // The file's size is that of a frame which the decoder skips, because parsing so much takes a debug build long.
    let upload = |length: usize| {
        let rows = zstd(b"a,b\n1,2\n", 8);
        let skipped = u32::try_from(length - rows.len() - 8).unwrap();
        let start = [&rows[..], b"\x50\x2a\x4d\x18", &skipped.to_le_bytes()].concat();
        let mut file = vec![0; length];
        file[..start.len()].copy_from_slice(&start);
        post(&node, &path("a.csv.zst"), &file)
    };
    let before = node.peak_memory();
    assert!(upload(256 * MIB + 1).is_some());
    assert!(
        node.peak_memory() < before + (100 << 20),
        "a refused file isn't kept"
    );
    check(&[
        ("console", "up to 256 MiB", 256 * MIB, &upload),
        ("console", "unpack to at most 256 MiB", 256 * MIB, &|it| {
            // The file is damaged either way.
            post(&node, &path("a.parquet.zst"), &zstd(b"PAR1\x15\0", it))
                .filter(|it| it.contains("256 MiB"))
        }),
    ]);
    assert_eq!(
        node.must("consume t --until-end").lines(),
        [r#"{"a":1,"b":2}"#]
    );
}

/// Returns the SQLSTATE of the first error.
fn exchange(node: &Node, messages: &[(&[u8], &[u8])]) -> Option<String> {
    let mut client = Client::log_in(node);
    for (kind, body) in messages {
        client.send(kind, body);
    }
    let responses = client.responses(b'Z');
    let error = responses.split(' ').find(|it| it.starts_with('E'));
    // An internal error or a crash isn't a refusal.
    assert!(!matches!(error, Some("EXX000" | "E57P02")), "{responses}");
    error.map(str::to_owned)
}

fn list(count: usize, between: &str, item: &dyn Fn(usize) -> String) -> String {
    Vec::from_iter((0..count).map(item)).join(between)
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_port_for_postgresql() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path());
    let query = |text: String| exchange(&node, &[(b"Q", format!("{text}\0").as_bytes())]);
    let prepare = |count| {
        let all = Vec::from_iter((0..count).map(|at| format!("s{at}\0SELECT 1\0\0\0")));
        let parses = all.iter().map(|it| (&b"P"[..], it.as_bytes()));
        exchange(
            &node,
            &Vec::from_iter(parses.chain([(&b"S"[..], &b""[..])])),
        )
    };
    check(&[
        ("sql/psql", "statements or parameters | 1 MiB", MIB, &|it| {
            query(format!("SELECT 1 /*{}*/", " ".repeat(it - 14)))
        }),
        ("sql/psql", "of a connection | 1000", 1000, &prepare),
        (
            "sql/psql",
            "savepoints of a transaction | 256",
            256,
            &|it| {
                query(format!(
                    "BEGIN; {}",
                    list(it, ";", &|at| format!("SAVEPOINT s{at}"))
                ))
            },
        ),
        ("sql/psql", "1664 columns", 1664, &|it| {
            query(format!(
                "SELECT {}",
                list(it, ",", &|at| format!("1 AS c{at}"))
            ))
        }),
        ("sql/psql", "a row | 8 MiB", 8 * MIB, &|it| {
            query(format!("SELECT repeat('a', {it})"))
        }),
    ]);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn statements() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path());
    let query = |text: String| exchange(&node, &[(b"Q", format!("{text}\0").as_bytes())]);
    let functions = |depth: usize| {
        let create = |at| match at {
            0 => format!("CREATE FUNCTION f{depth}_0(n INT) RETURNS INT RETURN n"),
            _ => format!(
                "CREATE FUNCTION f{depth}_{at}(n INT) RETURNS INT RETURN f{depth}_{}(n)",
                at - 1
            ),
        };
        query(format!(
            "{}; SELECT f{depth}_{}(1)",
            list(depth, ";", &create),
            depth - 1
        ))
    };
    check(&[
        ("sql/processes", "`x OR y OR z` | 500", 500, &|it| {
            query(format!("SELECT true{}", " OR true".repeat(it)))
        }),
        (
            "sql/processes",
            "50, of which the statement itself uses two",
            48,
            &|it| query(format!("SELECT {}1{}", "abs(".repeat(it), ")".repeat(it))),
        ),
        ("sql/processes", "clauses of a query | 100", 100, &|it| {
            query(format!(
                "SELECT 1 FROM {}",
                list(it, ",", &|at| format!("(SELECT 1) t{at}"))
            ))
        }),
        ("sql/processes", "or `~` | 16 KiB", 16 << 10, &|it| {
            query(format!("SELECT 'a' LIKE '{}%'", "a".repeat(it - 1)))
        }),
        (
            "sql/processes",
            "`approx_percentile_cont` | 10,000",
            10_000,
            &|it| {
                query(format!(
                    "SELECT approx_percentile_cont(0.5, {it}) WITHIN GROUP (ORDER BY a) FROM (VALUES (1)) t (a)"
                ))
            },
        ),
        ("sql/own-functions", "up to 16 deep", 16, &functions),
        ("sql/nested", "steps of a path | 16", 16, &|it| {
            query(format!(
                "CREATE SOURCE deep{it} (a {}INT{})",
                "ARRAY<".repeat(it),
                " >".repeat(it)
            ))
        }),
        ("sql/nested", "a field's name | 128", 128, &|it| {
            query(format!(
                "CREATE SOURCE named{it} (a ROW({} INT))",
                "n".repeat(it)
            ))
        }),
    ]);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn an_upload_may_take_longer_than_other_requests() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path());
    let path = "/api/topics/t/file?action=add&name=a.csv";
    let mut upload = open(&node, &format!("{}a,b\n", head(path, 8)));
    // This one begins later, and ends when its own deadline passes.
    let _ = std::io::read_to_string(open(&node, &head("/topics/t", 8)));
    upload.write_all(b"1,2\n").unwrap();
    let response = std::io::read_to_string(upload).unwrap();
    assert!(response.contains(r#""records":1"#), "{response}");
}
