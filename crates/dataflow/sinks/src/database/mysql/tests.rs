//! Literals, requests and URLs. `interop/connect/check_jdbc_mysql.py` runs them on real servers.

use super::literal::{Literals, fill};
use super::*;
use crate::DatabaseValue;
use crate::database::plan::Step;

/// The type of a column, a text, and its literal. `!` starts a part of a refusal.
#[rustfmt::skip]
const LITERALS: &[(&str, &str, &str)] = &[
    ("int(11)", "1.5e3", "1500"),
    ("int", "1.5", "!rounded"),
    ("int", "1 OR 1", "!finite number"),
    ("int", "1e999999999", "!out of range"),
    ("int", "01067", "!leading zero"),
    ("decimal(10,4) unsigned", "-12e-4", "-0.0012"),
    ("decimal(10,1)", "100.50", "100.5"),
    ("decimal(10,1)", "-0.00", "0"),
    ("float", "0.1", "1.0000000149011612e-1"),
    ("float", "16777217", "!rounded"),
    ("double(7,2)", "0.125", "!rounded"),
    ("double", "NaN", "!finite number"),
    ("year(4)", "26", "!isn't a year"),
    ("bit(10)", "0000000101", "5"),
    ("date", "2026-01-31T10:00:00Z", "!time of day"),
    ("date", "01/02/03", "!isn't a date"),
    ("datetime", "2026-01-31T00:30:00+02:00", "'2026-01-30 22:30:00'"),
    ("datetime", "2026-01-31T00:30:00.5", "!rounded"),
    ("datetime(6)", "9999-12-31 23:59:59.999999", "'9999-12-31 23:59:59.999999'"),
    ("datetime(6)", "0001-01-01T00:00:00+01:00", "!years 1 to 9999"),
    ("time(3)", "-838:00:59.5", "'-838:00:59.500'"),
    ("time", "12:00:00+02:00", "!isn't a time"),
    ("time", "1112", "!isn't a time"),
    ("varchar(9)", r"a\'b", r"'a\\''b'"),
    ("varchar(2)", "ab\n", "!spaces"),
    ("char(3)", "a ", "!spaces"),
    ("char(3)", "a  ", "'a  '"),
    ("enum('a','7')", "7", "'7'"),
    ("enum('a','7')", "1", "!position"),
    ("binary(2)", "a", "!padded"),
    ("json", r#"[true,"\"1e999",0.5]"#, r#"'[true,"\\"1e999",0.5]'"#),
    ("json", r#"["\\",0.12345678901234567891]"#, "!rounded"),
    ("point", r#"{"wkb":"AQ==","srid":4326}"#, "X'e610000001'"),
];

#[test]
fn a_literal_has_the_type_of_its_column() {
    for (data_type, text, expected) in LITERALS {
        let mut out = String::new();
        let written = Literals::new(data_type).write(&(*text).into(), &mut out);
        match (written, expected.strip_prefix('!')) {
            (Err(error), Some(why)) => assert!(error.to_string().contains(why), "{error}"),
            (written, _) => assert_eq!(out, *expected, "{data_type}: {written:?}"),
        }
    }
}

#[test]
fn a_parameter_is_filled_in_once() {
    assert_eq!(fill("$2, $1", &["$2", "'"]), "'''', '$2'");
}

#[test]
fn a_request_fits_a_packet() {
    let table = Table::own(DatabaseDialect::Mysql, "a`b", &[("k", "text")], &[]);
    let keys = [0, 1, 2].map(DatabaseValue::Int).into_iter();
    let keys = keys.chain([DatabaseValue::Text("x".repeat(40).into())]);
    let step = Step::own(&table, Action::Delete, keys.map(|key| vec![key]));
    let (requests, mut rows) = (Requests::new(&step.statement, 70), &step.rows[..]);
    for keys in ["`k` = '0' OR `k` = '1'", "`k` = '2'"] {
        let sql = requests.take(&mut rows).unwrap().sql;
        assert_eq!(sql, format!("DELETE FROM `a``b` WHERE {keys}"));
    }
    assert!(matches!(
        requests.take(&mut rows),
        Err(SinkError::LargeRow { .. })
    ));
}

#[test]
fn a_url_names_one_database() {
    for (url, expected) in [
        ("mariadb://a:p%40@db/shop", "mysql://db:3306/shop Verified"),
        (
            "mysql://localhost/shop",
            "mysql://localhost:3306/shop Preferred",
        ),
        (
            "mysql://db:1/a?ssl-mode=VERIFY_CA",
            "mysql://db:1/a Verified",
        ),
        ("mysql://db/a?sslmode=on", "UnknownMysqlSslMode"),
        ("mysql://db/a?ssl-ca=ca.pem", "RootsInUrl"),
        ("mysql://db/a?socket=a.sock", "NoMysqlUrl"),
        ("mysql://a:1/secret@db/shop", "NoMysqlUrl"),
        ("mysql://a,b/shop", "NoMysqlUrl"),
        ("mysql://db", "NoMysqlUrl"),
        ("postgres://db/shop", "NoMysqlUrl"),
    ] {
        let found = match MysqlServer::from_url(url, None) {
            Ok(server) => format!("{server:?} {:?}", server.ssl_mode),
            Err(error) => format!("{error:?}"),
        };
        assert_eq!(found, expected);
    }
}

#[tokio::test]
async fn a_panic_in_the_library_is_retried() {
    let packet = std::hint::black_box(Vec::<u8>::new());
    let read = response(Duration::MAX, async { Ok::<_, SinkError>(packet[0]) });
    assert!(read.await.unwrap_err().is_retriable());
}
