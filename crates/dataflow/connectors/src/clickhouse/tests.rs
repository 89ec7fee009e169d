//! Values, their bytes and their tokens, without a real server. `interop/connect/check_clickhouse.py` lets ClickHouse read them.

use mainstem_convert::json::read_plain;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use super::encode::show;
use super::kind::Kind;
use super::*;
use crate::columns::Typed;

/// A type, a value as JSON, and its bytes. Those are empty if the value is refused.
#[rustfmt::skip]
const CASES: &[(&str, &str, &str)] = &[
    ("UInt8", "255", "ff"), ("UInt8", "300", ""), ("UInt8", "-1", ""), ("UInt8", "1.5", ""), ("UInt8", "null", ""), ("UInt8", r#""007""#, ""),
    ("Int8", "-128", "80"), ("Int8", "128", ""), ("UInt64", "18446744073709551615", "ffffffffffffffff"), ("UInt64", "18446744073709551616", ""),
    ("Nullable(Int16)", "null", "01"), ("LowCardinality(Nullable(String))", r#""é""#, "0002c3a9"),
    ("Decimal(5, 2)", "1.23", "7b000000"), ("Decimal(5, 2)", "1.239", ""), ("Decimal(5, 2)", "1000", ""),
    ("Float32", "0.5", "0000003f"), ("Float32", "16777217", ""), ("Float32", "1e39", ""),
    ("DateTime('Asia/Tokyo')", r#""1970-01-01T00:00:01Z""#, "01000000"), ("DateTime", r#""2200-01-01T00:00:00Z""#, ""),
    ("DateTime", r#""2026-01-01T00:00:00.5Z""#, ""), ("DateTime", "1700000000", ""),
    ("DateTime64(9)", r#""1970-01-01T00:00:00.000000001Z""#, "0100000000000000"), ("DateTime64(3)", r#""1899-12-31T23:59:59Z""#, ""),
    ("Date", r#""1970-01-02""#, "0100"), ("Date", r#""1969-12-31""#, ""), ("Date32", r#""2300-01-01""#, ""),
    ("Enum8('a' = 1, 'b,\\' = (' = -2)", r#""b,' = (""#, "fe"), ("Enum8('a' = 1)", r#""c""#, ""),
    ("FixedString(2)", r#""ab""#, "6162"), ("FixedString(2)", r#""a""#, ""), ("IPv4", r#""1.2.3.4""#, "04030201"),
    ("Array(UInt8)", "[1,2]", "020102"), ("Array(UInt8)", "[1,null]", ""), ("Map(String, UInt8)", r#"{"a":1}"#, "01016101"),
    ("Tuple(a UInt8, `b c` Nullable(UInt8))", r#"{"a":1}"#, "0101"), ("Tuple(a UInt8)", r#"{"a":1,"b":2}"#, ""),
];

#[test]
fn a_value_is_written_exactly_or_refused() {
    for (name, json, wanted) in CASES {
        let (kind, value, mut out) = (
            Kind::parse(name).expect(name),
            read_plain(json.as_bytes()).unwrap(),
            Vec::new(),
        );
        let mut encoder = Encoder {
            has_all_years: false,
            has_emptied: false,
        };
        let written = encoder.write(
            &kind,
            Typed {
                schema: None,
                value: &value,
            },
            &mut out,
        );
        let found = written.map_or(String::new(), |()| {
            show(&Kind::Uuid, &out).unwrap().replace("\\x", "")
        });
        assert_eq!(found, *wanted, "{json} in {name}");
    }
    let deep = format!("{}Int8{}", "Array(".repeat(100), ")".repeat(100));
    assert_eq!(
        [&deep, "JSON", "Array("].map(Kind::parse),
        [None, None, None]
    );
}

#[test]
fn a_url_stands_for_the_options_of_the_server() {
    let read = |options: &str| {
        let it = Settings::read(&crate::fixtures::config(&CONNECTOR, options)).ok()?;
        Some(format!(
            "{} {} {} {}",
            it.server, it.user, it.password, it.database
        ))
    };
    for (options, wanted) in [
        (
            "hostname=a password=p",
            Some("https://a:8443/ default p default"),
        ),
        (
            "clickhouse.url=http://u:p%40@a:8123/shop",
            Some("http://a:8123/ u p@ shop"),
        ),
        ("hostname=a:8123", None),
        ("hostname=a clickhouse.url=http://a", None),
        ("hostname=a clickhouseSettings=async_insert=1", None),
    ] {
        assert_eq!(read(options).as_deref(), wanted, "{options}");
    }
}

/// Plays a server whose table has these columns. Returns the token of the first insert.
async fn serve(listener: &TcpListener, columns: &[&str]) -> String {
    loop {
        let mut stream = BufReader::new(listener.accept().await.unwrap().0);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert!(stream.read_line(&mut head).await.unwrap() > 0, "{head}");
        }
        let after = |name: &str| {
            let (_, rest) = head.split_once(name).expect(name);
            rest.split(['&', ' ', '\r']).next().unwrap().to_owned()
        };
        let mut query = vec![0_u8; after("content-length: ").parse().unwrap()];
        stream.read_exact(&mut query).await.unwrap();
        let query = String::from_utf8_lossy(&query);
        let rows = if query.contains("system.tables") {
            r#"{"engine":"MergeTree"}"#.to_owned()
        } else if query.contains("system.columns") {
            let row = |name: &&str| format!(r#"{{"name":"{name}","type":"Nullable(Int64)"}}"#);
            columns.iter().map(row).collect()
        } else {
            String::new()
        };
        let response = format!(
            "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{rows}",
            rows.len()
        );
        stream.write_all(response.as_bytes()).await.unwrap();
        if query.starts_with("INSERT") {
            return after("insert_deduplication_token=");
        }
    }
}

#[tokio::test]
async fn a_repeated_insert_keeps_its_token_after_the_table_gains_a_column() {
    let mut tokens = Vec::new();
    for columns in [vec!["a"], vec!["a", "b"]] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let options = format!("clickhouse.url=http://{}", listener.local_addr().unwrap());
        let insert = async {
            let mut sink = crate::fixtures::sink(&CONNECTOR, &options).await;
            let record = crate::fixtures::record("null", r#"{"a":1}"#);
            let refused = crate::fixtures::store(&mut *sink, [record]).await;
            assert_eq!(refused.unwrap(), "");
        };
        let ((), token) = tokio::join!(insert, serve(&listener, &columns));
        tokens.push(token);
    }
    assert_eq!(tokens[0], tokens[1]);
}
