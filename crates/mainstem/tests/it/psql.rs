//! PostgreSQL's protocol, message by message. `interop/connect/check_psql.py` has the real clients.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use mainstem_security::tls::{TlsConnector, TlsSettings};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::node::Node;
use crate::secured::Secured;

/// Requests, and their responses as [`Client::responses`] spells them. A request starts with its type, and `|` separates them.
const EXCHANGES: &[(&[u8], &str)] = &[
    (b"Q -- nothing;\0", "I ZI"),
    (b"QBEGIN; /* ; */ SELECT ';\xc3\xa9'; SHOW TIME ZONE\0", "C T D;é C T DUTC C ZT"),
    (b"QINSERT INTO t VALUES (3, 0); ROLLBACK\0", "C C ZI"),
    (b"QBEGIN; INSERT INTO t VALUES (1, -0.5); INSERT INTO t VALUES (2, NULL); COMMIT\0", "C C C C ZI"),
    (b"QDELETE FROM t WHERE id = 1; SELEC\0", "E42601 ZI"),
    (b"QBEGIN READ ONLY; DROP TABLE t\0", "C E25006 ZE"),
    (b"QSELECT 1\0", "E25P02 ZE"),
    (b"QEND; BEGIN READ ONLY; DISCARD ALL; DROP TABLE t\0", "C C C E25006 ZE"),
    (b"QEND; BEGIN; SAVEPOINT s; SELECT 1 / 0\0", "C C C T E22012 ZE"),
    (b"QROLLBACK TO s; DECLARE c CURSOR FOR SELECT id FROM t ORDER BY id; FETCH 1 FROM c; FETCH ALL c; END\0", "C C T D1 C T D2 C C ZI"),
    (b"QSHOW MATERIALIZED VIEWS\0", "T C ZI"),
    (b"QSELECT min(id) FROM analytics.public.t\0", "T D1 C ZI"),
    (b"QFETCH c\0", "E34000 ZI"),
    (b"QSHOW session_authorization; SELECT current_setting('session_authorization')\0", "T Danybody C T Danybody C ZI"),
    (b"QSET TimeZone = 'Asia/Tokyo'; SELECT TIMESTAMPTZ '2026-01-31 00:00Z'; RESET TimeZone\0", "C T D2026-01-31 09:00:00+09 C C ZI"),
    (b"QSET TIME ZONE INTERVAL '+05:30' HOUR TO MINUTE; SHOW TIME ZONE\0", "N C T DUTC C ZI"),
    (b"QCOPY (SELECT id FROM t) TO STDOUT (FORMAT csv, HEADER)\0", "H d d d c C ZI"),
    (b"QCREATE TABLE lines (a TEXT); COPY lines FROM STDIN\0|dx\\ty\n|c", "N C G C ZI"),
    (b"QCOPY lines FROM STDIN\0|d\x80\n", "G E22021 ZI"),
    (b"QCOPY lines FROM STDIN (ENCODING 'WIN1252')\0|d\x80\n|c", "G C ZI"),
    (b"QSELECT a FROM lines; DROP TABLE lines\0", "T Dx\ty D€ C N C ZI"),
    (b"QCREATE TABLE seed (a INT); INSERT INTO seed VALUES (1); TRUNCATE TABLE mainstem.public.seed; SELECT a FROM seed\0", "N C C N C T C ZI"),
    (b"QSELECT '\xff'\0", "E22021 ZI"),
    (b"QSELECT concat('a', chr(0))\0", "T E22021 ZI"),
    (b"QSELECT repeat('a', 9000000)\0", "T E54000 ZI"),
    (b"QSELECT format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 't'::regclass ORDER BY attnum\0", "T Dinteger Dnumeric(38,2) C ZI"),
    (b"QSELECT * INTO copy FROM pg_class\0", "E42000 ZI"),
    (b"Pa\0SELECT price FROM t WHERE id = $1\0\0\0|DSa\0|S", "1 t T ZI"),
    (b"B\0a\0\0\0\0\x01\0\0\0\x011\0\0|E\0\0\0\0\0|S", "2 D-0.50 C ZI"),
    (b"B\0a\0\0\x01\0\x01\0\x01\0\0\0\x04\0\0\0\x01\0\0|E\0\0\0\0\0|S", "2 D-0.50 C ZI"),
    // A key without a row, and NULL.
    (b"B\0a\0\0\0\0\x01\0\0\0\x019\0\0|E\0\0\0\0\0|B\0a\0\0\0\0\x01\xff\xff\xff\xff\0\0|E\0\0\0\0\0|S", "2 C 2 C ZI"),
    // An integer of one byte, and no parameter. The Execute is skipped.
    (b"B\0a\0\0\x01\0\x01\0\x01\0\0\0\x01\x01\0\0|E\0\0\0\0\0|S", "E22P02 ZI"),
    (b"B\0a\0\0\0\0\0\0\0|E\0\0\0\0\0|S", "E08P01 ZI"),
    (b"P\0SELECT id FROM t ORDER BY id\0\0\0|B\0\0\0\0\0\0\0\0|E\0\0\0\0\x01|E\0\0\0\0\0|S", "1 2 D1 s D2 C ZI"),
    (b"QDROP TABLE t; CREATE TABLE t (id INT PRIMARY KEY, price DOUBLE)\0", "N C N C ZI"),
    (b"B\0a\0\0\0\0\x01\0\0\0\x011\0\0|E\0\0\0\0\0|S", "2 E0A000 ZI"),
    (b"B\0a\0\0\0\0\x01\x7f\0\0\0", "E08P01 closed"),
];

pub(crate) struct Client {
    stream: TcpStream,
    cancel_key: Vec<u8>,
    /// The fields of the last error.
    pub(crate) error: String,
}

impl Client {
    pub(crate) fn open(node: &Node, first: &[u8]) -> Self {
        let address = node.url("psql").unwrap().strip_prefix("postgresql://");
        let stream = TcpStream::connect(address.unwrap()).unwrap();
        stream
            .set_read_timeout(Some(Duration::from_secs(120)))
            .unwrap();
        let mut client = Self {
            stream,
            cancel_key: Vec::new(),
            error: String::new(),
        };
        client.send(&[], first);
        client
    }

    pub(crate) fn log_in(node: &Node) -> Self {
        let mut client = Self::open(node, b"\0\x03\0\0user\0anybody\0\0");
        assert!(client.responses(b'Z').ends_with("K S S S ZI"));
        client
    }

    pub(crate) fn send(&mut self, kind: &[u8], body: &[u8]) {
        let length = u32::try_from(body.len() + 4).unwrap().to_be_bytes();
        self.stream
            .write_all(&[kind, &length, body].concat())
            .unwrap();
    }

    /// The type of each response up to `last`, with a row's only value, an error's code, or the transaction's status.
    pub(crate) fn responses(&mut self, last: u8) -> String {
        let (mut all, mut head) = (Vec::new(), [0; 5]);
        while head[0] != last {
            if let Err(error) = self.stream.read_exact(&mut head) {
                assert_eq!(error.kind(), std::io::ErrorKind::UnexpectedEof);
                all.push("closed".to_owned());
                break;
            }
            let [kind, length @ ..] = head;
            let mut body = vec![0; u32::from_be_bytes(length) as usize - 4];
            self.stream.read_exact(&mut body).unwrap();
            if kind == b'E' {
                self.error = String::from_utf8_lossy(&body).into_owned();
            }
            let detail: &[u8] = match kind {
                b'D' => &body[6..],
                b'E' => body
                    .split(|it| *it == 0)
                    .find_map(|it| it.strip_prefix(b"C"))
                    .unwrap(),
                b'Z' => &body,
                _ => &[],
            };
            all.push(format!(
                "{}{}",
                char::from(kind),
                String::from_utf8_lossy(detail)
            ));
            if kind == b'K' {
                self.cancel_key = body;
            }
        }
        all.join(" ")
    }
}

#[test]
fn each_request_gets_its_responses() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create t --set cleanup.policy=compact");
    let mut client = Client::log_in(&node);
    client.send(
        b"Q",
        b"CREATE TABLE t (id INT PRIMARY KEY, price DECIMAL(38,2))\0",
    );
    assert_eq!(client.responses(b'Z'), "N C ZI");
    for (requests, expected) in EXCHANGES {
        for request in requests.split(|it| *it == b'|') {
            client.send(&request[..1], &request[1..]);
        }
        assert_eq!(
            client.responses(b'Z'),
            *expected,
            "{}",
            requests.escape_ascii()
        );
    }
}

#[test]
fn the_removed_legacy_setting_is_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let check = |client: &mut Client, expected: &str| {
        assert_eq!(client.responses(b'Z'), expected);
        for words in ["removed in 0.6", "upgrade steps in CHANGELOG.md"] {
            assert!(client.error.contains(words), "{}", client.error);
        }
    };
    for parameter in [
        "options\0-c mainstem.legacy=time-zone",
        "options\0--mainstem.legacy=",
        "Mainstem.Legacy\0sqlstate",
    ] {
        let login = format!("\0\x03\0\0user\0ann\0{parameter}\0\0");
        check(
            &mut Client::open(&node, login.as_bytes()),
            "R E22023 closed",
        );
    }
    for query in [
        "SET mainstem.legacy = 'time-zone'\0",
        "SELECT set_config('mainstem.legacy', 'time-zone', false)\0",
    ] {
        let mut client = Client::log_in(&node);
        client.send(b"Q", query.as_bytes());
        check(&mut client, "E22023 ZI");
    }
}

#[test]
fn eight_cursors_can_be_open() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let mut client = Client::log_in(&node);
    let declare = |at| format!("DECLARE c{at} CURSOR WITH HOLD FOR SELECT {at}\0");
    for at in 1..=9 {
        client.send(b"Q", declare(at).as_bytes());
        let expected = if at <= 8 { "C ZI" } else { "E54000 ZI" };
        assert_eq!(client.responses(b'Z'), expected, "{at}");
    }
    for request in b"P\0FETCH c8\0\0\0|B\0\0\0\0\0\0\0\0|E\0\0\0\0\0|S".split(|it| *it == b'|') {
        client.send(&request[..1], &request[1..]);
    }
    assert_eq!(client.responses(b'Z'), "1 2 D8 C ZI");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_short_copy_is_stored_whole_or_not_at_all() {
    const ROWS: usize = 900;
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    // With these names, 7 KiB of input are more than 32 MiB of JSON.
    let columns = Vec::from_iter((0..4).map(|at| format!("{}{at} INT", "c".repeat(10_000))));
    crate::sql::check(
        &node,
        &format!("CREATE SOURCE t ({})", columns.join(", ")),
        &[],
    );
    node.must("topic create t");
    let row = ["1"; 4].join("\t") + "\n";
    let copy = |last: &str| {
        let mut client = Client::log_in(&node);
        client.send(b"Q", b"COPY t FROM STDIN\0");
        for part in [&row.repeat(ROWS / 2), &row.repeat(ROWS / 2 - 1), last] {
            client.send(b"d", part.as_bytes());
        }
        client.send(b"c", b"");
        let copied = client.responses(b'Z');
        client.send(b"Q", b"SELECT count(*) FROM t\0");
        (copied + " " + &client.responses(b'Z'), client.error)
    };
    let (responses, error) = copy(&row.replacen('1', "x", 1));
    assert_eq!(responses, "G E22P02 ZI T D0 C ZI");
    assert!(error.contains(&format!("row {ROWS}:")), "{error}");
    assert_eq!(copy(&row).0, format!("G C ZI T D{ROWS} C ZI"));
}

#[test]
fn a_copy_with_a_row_that_the_broker_rejects_stores_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let mut client = Client::log_in(&node);
    client.send(b"Q", b"CREATE TABLE t (a TEXT); COPY t FROM STDIN\0");
    let half = "x".repeat(600_000);
    for part in ["small\n", &half, &half, "\n"] {
        client.send(b"d", part.as_bytes());
    }
    client.send(b"c", b"");
    client.responses(b'Z');
    assert!(
        client.error.contains("MESSAGE_TOO_LARGE"),
        "{}",
        client.error
    );
    client.send(b"Q", b"SELECT count(*) FROM t\0");
    assert_eq!(client.responses(b'Z'), "T D0 C ZI");
}

#[test]
fn a_full_node_refuses_clients_and_still_cancels() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let mut clients: Vec<Client> = (0..100).map(|_| Client::log_in(&node)).collect();
    let mut late = Client::open(&node, b"\0\x03\0\0user\0late\0\0");
    assert_eq!(late.responses(b'Z'), "R E53300 closed");

    let client = &mut clients[0];
    client.send(b"Q", b"SELECT max(random()) FROM range(1000000000000000)\0");
    assert_eq!(client.responses(b'T'), "T");
    Client::open(
        &node,
        &[&80_877_102_u32.to_be_bytes()[..], &client.cancel_key].concat(),
    );
    assert_eq!(client.responses(b'Z'), "E57014 ZI");

    client.send(b"Q", &vec![b' '; 2 << 20]);
    assert_eq!(client.responses(b'Z'), "E54000 closed");
}

#[tokio::test]
async fn a_cancel_ends_its_tls_session_properly() {
    let dir = tempfile::tempdir().unwrap();
    let secured = Secured::start(dir.path(), &[]);
    let plain = Client::open(&secured.node, &80_877_103_u32.to_be_bytes()).stream;
    plain.set_nonblocking(true).unwrap();
    let mut plain = tokio::net::TcpStream::from_std(plain).unwrap();
    assert_eq!(plain.read_u8().await.unwrap(), b'S');
    let authority = dir.path().join("ca.pem");
    let settings = TlsSettings::of(&[("ssl.ca.location", authority.to_str().unwrap())]);
    let connector = TlsConnector::new(&settings).unwrap();
    let mut stream = connector.connect("127.0.0.1", plain).await.unwrap();
    let request = [16, 80_877_102, 1, 2].map(u32::to_be_bytes).concat();
    stream.write_all(&request).await.unwrap();
    stream.flush().await.unwrap();
    assert_eq!(stream.read_to_end(&mut Vec::new()).await.unwrap(), 0);
}

/// Parentheses send a value through the planner.
#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_cast_in_an_insert_gives_what_the_planner_computes() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let mut client = Client::log_in(&node);
    let mut ask = |query: &str| {
        client.send(b"Q", format!("{query}\0").as_bytes());
        client.responses(b'Z')
    };
    ask(
        "SET TimeZone = 'Asia/Tokyo'; CREATE TABLE t (id INT PRIMARY KEY, n BIGINT, x TEXT, f DOUBLE, m DECIMAL(9,3), d DATE, at TIMESTAMP)",
    );
    assert_eq!(ask("INSERT INTO t (id) VALUES (0), (1)"), "C ZI");
    #[rustfmt::skip]
    let cases = [
        ("n", "SMALLINT", "'-32768'|'32768'|'+07'|NULL"),
        ("x", "BIGINT", "'-0'|'9223372036854775808'"),
        ("x", "VARCHAR", r#"'a"b\'|' é '|''|NULL"#),
        ("d", "DATE", "CAST('2026-01-31' AS DATE)|CAST(NULL AS DATE)"),
        ("at", "TIMESTAMP WITHOUT TIME ZONE", "CAST('2026-01-31 12:00:00.5' AS TIMESTAMP(6))|CAST('2026-01-31 12:00:00Z' AS TIMESTAMP(6))"),
        ("at", "TIMESTAMP WITH TIME ZONE", "CAST('2026-01-31 12:00:00+01' AS TIMESTAMPTZ(6))|CAST('2026-01-31 12:00:00' AS TIMESTAMP(6))"),
        ("f", "DOUBLE PRECISION", "'0.1'|'-0'|'1e300'|'NaN'|'1e999'"),
        ("m", "DECIMAL(4,2)", "'-12.50'|'0.05'|'1.005'|'123.00'|'1.e1'"),
        ("d", "DATE", "'2026-01-31'|'2026-02-30'"),
        ("at", "TIMESTAMPTZ(6)", "'2026-01-31 12:00:00.5+00'|'2026-01-31 12:00:00-03:30'|'2026-01-31 12:00:00'|'2026-01-31 12:00:00.1234567+00'"),
    ];
    for (column, cast, values) in cases {
        for value in values.split('|').map(|it| format!("CAST({it} AS {cast})")) {
            let [direct, planned] = [(0, value.clone()), (1, format!("({value})"))].map(|(id, value)| {
                ask(&format!("INSERT INTO t (id, {column}) VALUES ({id}, {value}); SELECT {column} FROM t WHERE id = {id}"))
            });
            assert_eq!(direct, planned, "{value}");
        }
    }
}

/// The planner takes at most 5,000 values of a statement, so each column here would exceed that.
#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn casts_of_parameters_in_an_insert_need_no_planner() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let mut client = Client::log_in(&node);
    client.send(
        b"Q",
        b"CREATE TABLE t (n BIGINT, x TEXT, b BOOLEAN, d DATE, at TIMESTAMP)\0",
    );
    assert_eq!(client.responses(b'Z'), "N C ZI");
    let row = "($1::BIGINT, $2::VARCHAR, $3::BOOLEAN, $4::DATE, $5::TIMESTAMP WITHOUT TIME ZONE)";
    let rows = vec![row; 5001].join(", ");
    client.send(
        b"P",
        format!("\0INSERT INTO t VALUES {rows}\0\0\0").as_bytes(),
    );
    let mut bind = b"\0\0\0\0\0\x05".to_vec();
    for value in ["7", "a", "t", "2026-01-31", "2026-01-31 12:00:00"] {
        bind.extend(u32::try_from(value.len()).unwrap().to_be_bytes());
        bind.extend(value.bytes());
    }
    client.send(b"B", &[&bind[..], b"\0\0"].concat());
    client.send(b"E", b"\0\0\0\0\0");
    client.send(b"S", b"");
    assert_eq!(client.responses(b'Z'), "1 2 C ZI", "{}", client.error);
    client.send(
        b"Q",
        b"SELECT count(*) FROM t WHERE n = 7 AND x = 'a' AND b AND at = d + INTERVAL '12 hours'\0",
    );
    assert_eq!(client.responses(b'Z'), "T D5001 C ZI");
}
