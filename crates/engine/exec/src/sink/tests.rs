//! What `CREATE SINK` tells connectors, and what it refuses.

use std::collections::BTreeMap;

use mainstem_plugin::Direction;
use mainstem_rows::schema::{Column, ColumnType, Format, TimestampUnit};
use mainstem_security::redact::Secrets;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::Statement;

use super::options::CONNECTORS;
use super::*;
use crate::secret::hide_passwords;

pub(super) const REDIS: &str = "connector = 'redis', url = 'redis://127.0.0.1:1'";
const SEARCH: &str = "connector = 'elasticsearch', url = 'http://127.0.0.1:1'";
const S3: &str = "connector = 's3', bucket = 'lake', url = 'http://127.0.0.1:1'";
const REST: &str = "connector = 'iceberg', url = 'http://127.0.0.1:1'";
const LAKE: &str = "connector = 'iceberg', warehouse = 'lake'";
const FILE: &str = "connector = 'file', path = 'changes.jsonl'";

pub(super) fn rows(column: &str, primary_key: &[usize]) -> TopicSchema {
    TopicSchema {
        null: None,
        topic: "t".to_owned(),
        format: Format::Json,
        time_unit: TimestampUnit::Milliseconds,
        columns: vec![Column {
            name: column.to_owned(),
            column_type: ColumnType::Int,
            nullable: false,
        }],
        primary_key: primary_key.to_vec(),
        spellings: BTreeMap::new(),
        fallbacks: BTreeMap::new(),
        computed: BTreeMap::new(),
        closed: None,
        has_corrections: false,
        numerics: Vec::new(),
        follows: None,
        has_hidden_key: false,
        watermark: None,
    }
}

fn sink_of(from: TopicSchema, options: &str) -> Result<SinkJob, SqlError> {
    let mut parsed =
        mainstem_dialect::computed::parse(&format!("CREATE SINK s FROM t WITH ({options})"))?;
    let Statement::CreateSink { name, options, .. } = parsed.remove(0).statement else {
        panic!("not a sink");
    };
    SinkJob::new(&name, from, options, ("/srv".as_ref(), true))
}

pub(super) fn sink(options: &str) -> SinkJob {
    sink_of(rows("id", &[0]), options).expect(options)
}

pub(super) fn plan(options: &str) -> Plan {
    match sink(options).target {
        Target::Other(plan) => *plan,
        other => panic!("{other:?}"),
    }
}

#[test]
fn every_sink_of_connect_has_a_name_in_sql() {
    for connector in mainstem_connectors::CONNECTORS {
        let name = match connector.alias.strip_suffix("-sink") {
            Some("jdbc" | "debezium-jdbc") => "postgres",
            Some(name) => name,
            None if matches!(connector.direction, Direction::Source(_)) => continue,
            None => connector.alias,
        };
        assert!(CONNECTORS.iter().any(|(known, _)| *known == name), "{name}");
    }
}

#[test]
fn each_sink_states_its_guarantee() {
    use Guarantee::{AtLeastOnce, EffectivelyOnce, ExactlyOnce};
    for (start, more, wanted) in [
        (REDIS, "", EffectivelyOnce),
        (SEARCH, "", EffectivelyOnce),
        (REST, "", ExactlyOnce),
        (FILE, "", AtLeastOnce),
        (S3, "", AtLeastOnce),
        (S3, "flush.size = 9", ExactlyOnce),
        (S3, "flush.size = 9, commit.interval.ms = 0", AtLeastOnce),
    ] {
        let options = format!("{start}, {more}");
        assert_eq!(sink(&options).guarantee(), wanted, "{options}");
    }
}

#[test]
fn what_would_lose_a_change_is_refused() {
    let fixed = "is set by the sink";
    for (start, more, wanted) in [
        (SEARCH, "behavior.on.null.values = 'ignore'", fixed),
        (SEARCH, "behavior.on.malformed.documents = 'warn'", fixed),
        (SEARCH, "key.ignore = true", fixed),
        (SEARCH, "table = 'Orders'", "the name of an index"),
        (REST, "'iceberg.tables.route-field' = 'id'", fixed),
        (REST, "'iceberg.tables.default-id-columns' = 'a'", fixed),
        (REST, "partition.by = 'week(id)'", "expected columns"),
        (LAKE, "partition.by = 'missing'", "missing"),
        (LAKE, "partition.by = 'day(id)'", "can't create the table"),
        (LAKE, "mode = 'append', keys.max = 9", "unknown option"),
        (FILE, "mode = 'upsert'", "unknown option"),
        (REST, "table = 'a.b,a.c'", "table: name one table"),
        (REDIS, "redis.host = 'cache'", "has another name in SQL"),
        (REDIS, "redis.type = 'LIST'", "one of STRING, HASH, JSON"),
        (REDIS, "redis.key.tll = 5", "unknown option"),
        (REDIS, "redis.key.ttl = '${env:A}'", "can't be a secret"),
        (REDIS, "refill = true", "unknown option"),
        (S3, "table = 'a/../b'", "the name of a directory"),
        (S3, "aws.access.key.id = 'id'", "set it together with"),
        (FILE, "table = 'a'", "unknown option"),
        ("connector = 'redis'", "", "option \"url\" is missing"),
        ("connector = 'redis'", "url = ''", "url is empty"),
        (
            "connector = 'redis'",
            "url = 'cache'",
            "url: expected redis://",
        ),
    ] {
        let error = sink_of(rows("id", &[0]), &format!("{start}, {more}")).expect_err(more);
        assert!(error.message.contains(wanted), "{more}: {}", error.message);
    }
    let error = sink_of(rows("id", &[]), REDIS).expect_err("no key");
    assert!(error.message.contains("these rows have none"));
    let error = sink_of(rows("_deleted", &[]), S3).expect_err("two columns");
    assert!(error.message.contains("adds the column _deleted"));
}

#[test]
fn a_lake_upserts_corrected_windows_unless_it_is_told_to_append() {
    let windows = TopicSchema {
        has_corrections: true,
        ..rows("window_start", &[0])
    };
    for (option, appends) in [("", false), (", mode = 'append'", true)] {
        let sink = sink_of(windows.clone(), &format!("{LAKE}{option}")).unwrap();
        assert_eq!(
            sink.lake_form.mode == mainstem_sinks::LakeMode::Append,
            appends
        );
    }
}

#[test]
fn the_login_does_not_make_a_target_another_one() {
    let redis = |rest: &str| format!("connector = 'redis', url = 'redis://{rest}");
    for (one, other, is_same) in [
        (redis("a:${env:A}@cache/'"), redis("cache'"), true),
        (redis("cache/1'"), redis("cache/2'"), false),
        (redis("cache', table = 'a'"), redis("cache'"), false),
        (S3.to_owned(), S3.replace("lake", "pond"), false),
        (FILE.to_owned(), FILE.replace("'ch", "'./ch"), true),
    ] {
        assert_eq!(sink(&one).has_same_table(&sink(&other)), is_same, "{one}");
    }
}

#[test]
fn secrets_and_files_follow_the_rules_of_the_worker() {
    let token = "'iceberg.catalog.header.x-token' = 'Bearer ${env:CARGO_PKG_DESCRIPTION}'";
    let mut secrets = Secrets::default();
    let config = plan(&format!("{REST}, {token}")).resolve(&Files::Anywhere, &mut secrets);
    let config = config.expect("valid");
    let header = config.text("iceberg.catalog.header.x-token");
    assert_eq!(header, concat!("Bearer ", env!("CARGO_PKG_DESCRIPTION")));
    assert!(!secrets.hide(header, 100).contains("topics"));

    let secret = sink("connector = 'redis', url = '${file:/run/url}'");
    assert_eq!(secret.secrets(), [Reference::File("/run/url".into())]);
    assert_eq!(secret.file(), Some("/run/url".into()));
    assert_eq!(sink(FILE).file(), Some("/srv/changes.jsonl".into()));

    let shared = Files::Below(Vec::new());
    let keys = "aws.access.key.id = 'id', aws.secret.access.key = '${env:MAINSTEM_KEY}'";
    for (options, files, is_allowed) in [
        (S3, &Files::Anywhere, true),
        (S3, &shared, false),
        (REST, &shared, false),
        (&format!("{S3}, {keys}"), &shared, true),
    ] {
        let checked = plan(options).check_aws_keys(files, true);
        assert_eq!(checked.is_ok(), is_allowed, "{options}");
    }
}

#[test]
fn the_tokens_of_an_http_sink_are_hidden() {
    for (given, wanted) in [
        (
            "url='https://a/b?api_key=abc&x'",
            "url='https://a/*?api_key=***&*'",
        ),
        (
            "url='https://tok@a/T0/01234567890123456789'",
            "url='https://***@a/**/********************'",
        ),
        (
            "url='https://a/${env:A}?k=${file:/b?c}'",
            "url='https://a/${env:A}?k=${file:/b?c}'",
        ),
        ("url='https://a/hook/abc'", "url='https://a/****/***'"),
        ("url='${env:A}/abc'", "url='${env:A}/***'"),
        ("url='${env:A}?k=ä'", "url='${env:A}?k=*'"),
        (
            "HEADERS = 'A: b''c|D:${env:E}'",
            "HEADERS = '**********${env:E}'",
        ),
        (
            "url = 'postgres://a/b?sslmode=require'",
            "url = 'postgres://a/b?sslmode=require'",
        ),
    ] {
        let sink = |option| format!("CREATE SINK s FROM t WITH (connector = 'http', {option})");
        assert_eq!(hide_passwords(&sink(given)), sink(wanted));
        let query = format!("SELECT * FROM t WHERE {given}");
        assert_eq!(hide_passwords(&query), query);
    }
}

#[test]
fn the_passwords_of_connectors_are_hidden() {
    for (text, wanted) in [
        (
            "(redis.password = 'a''=ö', a = 'b')",
            "(redis.password = '*****', a = 'b')",
        ),
        ("(REDIS.\"password\"=abc)", "(REDIS.\"password\"=***)"),
        (
            "'iceberg.catalog.token' = 'open",
            "'iceberg.catalog.token' = '****",
        ),
        ("redis.password = '${env:A}'", "redis.password = '${env:A}'"),
        ("url = 'redis://:abc@cache'", "url = 'redis://:***@cache'"),
        ("WHERE password = 'abc'", "WHERE password = 'abc'"),
        ("api.key /* ä */ = 'abc'", "api.key /* ä */ = '***'"),
        ("api.key = -- it's\n 'a b'", "api.key = -- it's\n '***'"),
        ("api . \"key\" = /**/ 'open", "api . \"key\" = /**/ '****"),
        ("-- api.key = 'old'", "-- api.key = '***'"),
        ("can't use api.key = 'abc'", "can't use api.key = '***'"),
        ("url = 'redis://a:b c@d'", "url = 'redis://a:***@d'"),
    ] {
        assert_eq!(hide_passwords(text), wanted);
    }
}
