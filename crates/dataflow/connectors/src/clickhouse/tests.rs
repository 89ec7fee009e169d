//! Values, their bytes and their tokens, without a real server. `interop/connect/check_clickhouse.py` lets ClickHouse read them.

use mainstem_convert::json::read_plain;
use serde_json::{Value, json};

use super::encode::show;
use super::kind::Kind;
use super::*;
use crate::columns::Typed;
use crate::fixtures::{self, Request};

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
            show(&Kind::Bool, &out).unwrap().replace("\\x", "")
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

const WINDOW: &str = "MergeTree ORDER BY id SETTINGS non_replicated_deduplication_window = 9";

/// A server with the table `t`.
#[derive(Clone, Default)]
struct Mock {
    engine: &'static str,
    /// Such as `id Int8, n Int8`.
    columns: &'static str,
    /// The engine of the table of a materialized view. Empty if the user can't see it.
    view: Option<&'static str>,
    /// The code and the text of the error for each insert, unless it raises the limit on partitions.
    error: Option<(u32, &'static str)>,
}

impl Mock {
    fn new(engine: &'static str, columns: &'static str) -> Self {
        Self {
            engine,
            columns,
            ..Self::default()
        }
    }

    fn rows(&self, query: &str) -> Vec<Value> {
        let table = |engine: &str, views: &[&str]| json!({"engine": engine.split([' ', '(']).next(), "engine_full": engine, "sorting_key": "id", "dependencies_database": ["d"], "dependencies_table": views});
        let column =
            |text: &str| json!({"name": text.split(' ').next(), "type": text.split(' ').nth(1)});
        match query {
            _ if query.contains("system.columns") => self.columns.split(", ").map(column).collect(),
            _ if query.contains("name = 't'") => {
                vec![table(self.engine, self.view.map(|_| "v").as_slice())]
            }
            _ if query.contains("name = 'v'") => vec![
                json!({"create_table_query": "CREATE MATERIALIZED VIEW d.v TO d.`s s` (`n` Int8) AS SELECT"}),
            ],
            _ if query.contains("name = 's s'") => Vec::from_iter(
                self.view
                    .filter(|it| !it.is_empty())
                    .map(|it| table(it, &[])),
            ),
            _ if query.contains("max(") => vec![json!({"last": "0"})],
            _ if query.contains("mainstem_passed") => {
                vec![json!({"mainstem_passed": u8::from(query.contains("toDateTime64(86400, 0)"))})]
            }
            _ => Vec::new(),
        }
    }

    async fn start(self) -> (String, Arc<std::sync::Mutex<Vec<Request>>>) {
        fixtures::serve(move |request| {
            let query = String::from_utf8_lossy(&request.body);
            match self.error.filter(|_| {
                query.starts_with("INSERT") && !request.head.contains(PARTITIONS_SETTING)
            }) {
                Some((code, text)) => (
                    format!("500 X\r\nx-clickhouse-exception-code: {code}"),
                    text.to_owned(),
                ),
                None => (
                    "200 X".to_owned(),
                    self.rows(&query).iter().map(Value::to_string).collect(),
                ),
            }
        })
        .await
    }

    /// Commits records, given as key and value. Returns the sink's warning, and its inserts.
    async fn store(
        self,
        options: &str,
        records: &[(&str, &str)],
    ) -> Result<(Option<String>, Vec<Request>), Error> {
        let (url, requests) = self.start().await;
        let mut sink = fixtures::sink(&CONNECTOR, &format!("clickhouse.url={url} {options}")).await;
        let records = records
            .iter()
            .map(|(key, value)| fixtures::record(key, value));
        assert_eq!(fixtures::store(&mut *sink, records).await?, "");
        let mut inserts = requests.lock().unwrap().clone();
        inserts.retain(|it| it.body.starts_with(b"INSERT"));
        Ok((sink.warning(), inserts))
    }
}

const ONE: &[(&str, &str)] = &[("null", r#"{"id":1}"#)];

#[tokio::test]
async fn a_repeated_insert_keeps_its_token_after_the_table_gains_a_column() {
    let mut tokens = Vec::new();
    for columns in [
        "id Nullable(Int64)",
        "id Nullable(Int64), b Nullable(Int64)",
    ] {
        let (_, inserts) = Mock::new(WINDOW, columns).store("", ONE).await.unwrap();
        let (_, rest) = inserts[0]
            .head
            .split_once("insert_deduplication_token=")
            .unwrap();
        tokens.extend(rest.split(['&', ' ']).next().map(str::to_owned));
    }
    assert_eq!(tokens[0], tokens[1]);
}

#[tokio::test]
async fn rows_with_different_fields_are_one_insert_in_their_order() {
    let records = [r#"{"id":1,"n":7}"#, r#"{"id":2}"#, r#"{"id":3,"n":9}"#].map(|it| ("null", it));
    let (_, inserts) = Mock::new(WINDOW, "id Int8, n Int8")
        .store("", &records)
        .await
        .unwrap();
    let bodies = Vec::from_iter(inserts.iter().map(|it| String::from_utf8_lossy(&it.body)));
    assert_eq!(
        bodies,
        [
            "INSERT INTO `t` (`id`, `n`) FORMAT RowBinaryWithDefaults\n\0\x01\0\x07\0\x02\x01\0\x03\0\x09"
        ]
    );
}

#[tokio::test]
async fn a_delete_copies_the_columns_of_the_ttl_and_the_partition() {
    let records = [
        ("1", "null"),
        ("2", "null"),
        ("3", "null"),
        ("2", r#"{"id":2}"#),
    ];
    for (engine, wanted) in [
        (
            "ReplacingMergeTree(v, d) PARTITION BY intDiv(id, 9) ORDER BY id",
            None,
        ),
        (
            "ReplacingMergeTree(v, d) PARTITION BY toYYYYMM(at) ORDER BY id",
            Some("(`id`, `at`, `v`, `d`)"),
        ),
        (
            "ReplacingMergeTree(v, d) ORDER BY id TTL `at` + toIntervalYear(1) WHERE n != 'secret'",
            Some("(`id`, `at`, `n`, `v`, `d`)"),
        ),
    ] {
        let mock = Mock::new(
            engine,
            "id Int8, at DateTime, n String, secret String, v UInt64, d UInt8",
        );
        let (_, inserts) = mock
            .store("insert.mode=upsert pk.fields=id", &records)
            .await
            .unwrap();
        let mut bodies = inserts.iter().map(|it| String::from_utf8_lossy(&it.body));
        let copy = bodies.find(|it| it.contains(" SELECT "));
        assert_eq!(copy.is_some(), wanted.is_some(), "{engine}");
        for (copy, columns) in copy.iter().zip(wanted) {
            assert!(
                copy.contains(columns) && copy.contains(" IN ((1),(3)) "),
                "{copy}"
            );
        }
    }
}

#[tokio::test]
async fn the_table_of_a_view_must_drop_repeats_too() {
    for (view, wanted) in [
        (WINDOW, "Ok(None)"),
        ("Null", "Ok(None)"),
        (
            "SummingMergeTree ORDER BY id",
            "Err(Fatal(\"table `d`.`s s` gets",
        ),
        (
            "",
            "Ok(Some(\"the sink can't check the materialized view `d`.`v`",
        ),
    ] {
        let mock = Mock {
            view: Some(view),
            ..Mock::new(WINDOW, "id Int8")
        };
        let found = format!(
            "{:?}",
            mock.store("exactlyOnce=true", ONE).await.map(|it| it.0)
        );
        assert!(found.starts_with(wanted), "{view}: {found}");
    }
}

#[tokio::test]
async fn only_an_error_that_can_pass_is_retried() {
    let passing = [201, 252, 279, 425, 499, 745].map(|code| ((code, "later"), "Err(Retry"));
    let others = [
        ((497, "Not enough privileges"), "Err(Fatal"),
        (
            (252, "Too many partitions for single INSERT block"),
            "Ok(2)",
        ),
    ];
    for (error, wanted) in passing.into_iter().chain(others) {
        let mock = Mock {
            error: Some(error),
            ..Mock::new(WINDOW, "id Int8")
        };
        let found = format!("{:?}", mock.store("", ONE).await.map(|it| it.1.len()));
        assert!(found.starts_with(wanted), "{error:?}: {found}");
    }
}

#[tokio::test]
async fn reconcile_cannot_tell_once_a_row_may_have_expired() {
    for (time, has_expired) in [
        ("1970-01-02T00:00:00Z", true),
        ("2100-01-01T00:00:00Z", false),
    ] {
        let mock = Mock::new(
            "MergeTree ORDER BY id TTL at + toIntervalDay(1)",
            "at DateTime",
        );
        let config = fixtures::config(
            &CONNECTOR,
            &format!("clickhouse.url={}", mock.start().await.0),
        );
        let mut tables = copied::open(Context::single("test", config)).await.unwrap();
        let record = fixtures::record("null", &json!({ "at": time }).to_string());
        let prints = tables
            .expect(vec![(fixtures::origin(0), record)])
            .await
            .unwrap();
        while tables.scan().await.unwrap().is_some() {}
        let found = (
            &*prints[0].1.as_ref().unwrap().key,
            tables.unchecked().contains_key("t"),
        );
        assert_eq!(found, (&*format!("at={time}"), has_expired));
    }
}
