//! Records, and the rows that they leave in SQLite. `interop/connect/check_jdbc.py` covers PostgreSQL.

use mainstem_plugin::{Datum, Error, Header, Record, Sink};
use rusqlite::Connection;
use tempfile::TempDir;

use super::CONNECTOR;
use crate::fixtures::{self, claim, store};

const MIRROR: &str =
    "insert.mode=upsert pk.mode=record_key delete.enabled=true unavailable.value.placeholder=_";
const BY_A: &str =
    "insert.mode=upsert pk.mode=record_value pk.fields=a unavailable.value.placeholder=_";
const STRICT: &str = "CREATE TABLE t (id INTEGER PRIMARY KEY, a NOT NULL UNIQUE, b)";

/// Options, the existing table, records, the resulting rows, and the start of the refusals.
///
/// A record is `KEY=VALUE`. `9<1` is the key 9 that was 1 before. `|` is a commit. `@` marks a change event.
#[rustfmt::skip]
const CASES: &[(&str, &str, &str, &str, &str)] = &[
    ("", "", "1={'a':1} 1={'a':1}", "1 1", ""),
    ("", "", "1=null", "", "0: the record deletes a row; set delete.enabled"),
    ("", "", "1='text'", "", "0: the value has no fields"),
    ("", "", "1={'a':1,'A':2}", "", "0: the name \"A\" can't be used"),
    ("", "", "1={'a':1} 2={'b':2} 3={'a':3,'c':null}", "1 3", "1: table t has no column \"b\""),
    ("auto.evolve=true", "", "1={'a':1,'b':null} | 2={'a':2,'b':[0.5]}", "1,NULL 2,'[0.5]'", ""),
    ("pk.mode=kafka fields.whitelist=b", "", "1={'a':1,'b':2}", "'t',0,0,2", ""),
    ("pk.mode=record_value pk.fields=a", "", "1={'a':1} 2={'a':1}", "1", "1: SQLite: UNIQUE"),
    ("pk.mode=record_key insert.mode=update", STRICT, "1={'a':1}", "", ""),
    ("pk.mode=record_value insert.mode=upsert", "", "1={'a':18446744073709551614} 2={'a':18446744073709551615}", "'18446744073709551614' '18446744073709551615'", ""),
    ("", "", "1={'a':1} 2={'a':18446744073709551615}", "1", "1: the value 18446744073709551615 doesn't fit"),
    ("", "", "1={'a':10115} 2={'a':'01067'}", "10115", "1: the value 01067 doesn't fit"),
    ("", "CREATE TABLE t (a string)", "1={'a':'x1'} 2={'a':'1e5'} 3={'a':'7'}", "'x1' 7", "1: the value 1e5 doesn't fit a column of type string"),
    ("", "CREATE TABLE t (a json)", "1={'a':'1.10'} 2={'a':1.10}", "1.1", "0: the value 1.10 doesn't fit"),
    ("", "CREATE TABLE t (a REAL)", "1={'a':'1e12345678901'} 2={'a':'25e-1'}", "2.5", "0: the value 1e12345678901 doesn't fit"),
    ("", "CREATE TABLE t (a TEXT)", "1={'a':'1e5'} 2={'a':0.30000000000000004}", "'1e5' '0.30000000000000004'", ""),
    (MIRROR, "", "1=null | 2=null 3={'a':1} 3={'a':2}", "3,2", ""),
    (MIRROR, "CREATE TABLE t (id TEXT COLLATE NOCASE PRIMARY KEY, a)", r#""b"={'a':1} "e"={'a':2} "B"={'a':3} "E"=null"#, "'b',3", ""),
    (MIRROR, STRICT, "null={'a':1}", "", "0: field \"id\": a primary key can't be null"),
    (MIRROR, STRICT, "1={'a':1,'b':1} 1={'a':'_','b':2} | 1={'a':['_'],'b':'Xw=='}", "1,1,2", ""),
    (MIRROR, STRICT, "1={'a':'_','b':2}", "", "0: the change omits unchanged values"),
    (MIRROR, STRICT, "1={'a':1,'b':1} | 1=null 1={'a':2}", "1,2,NULL", ""),
    (MIRROR, STRICT, "1={'a':1} | 1={'a':2} 1=null 1=null 9<1={'a':'_','b':3}", "9,2,3", ""),
    (MIRROR, STRICT, "1={'a':1} 1=null 9<2={'a':'_'}", "", "2: the change omits"),
    (MIRROR, STRICT, "2={'a':1} | 2={'a':2} 1={'a':1}", "1,1,NULL 2,2,NULL", ""),
    (MIRROR, STRICT, "1={'a':1} 1={'a':null}", "1,1,NULL", "1: SQLite: NOT NULL"),
    (MIRROR, "", "1={'op':'c','after':{'a':1},'source':{'connector':'x'}} 2={'a':2} 2={'op':'d','source':{'connector':'x'}}", "1,1", ""),
    (BY_A, "", "1={'a':1,'b':7} | 1={@'op':'u','before':{'a':1},'after':{'a':2,'b':'_'}}", "2,7", ""),
    (BY_A, "", "1={'a':1,'b':7} 2={'a':2,'b':8} 1={@'op':'u','before':{'a':1},'after':{'a':2,'b':9}}", "2,9", ""),
    (BY_A, "", "1={'a':1,'b':7} 1={@'op':'u','before':{'a':1},'after':{'a':1,'b':8}} 2={@'op':'u','before':{'a':null},'after':{'a':2,'b':9}}", "1,8 2,9", ""),
    (BY_A, "CREATE TABLE t (a PRIMARY KEY, b NOT NULL)", "1={'a':1,'b':7} 1={@'op':'u','before':{'a':1},'after':{'a':2,'b':null}}", "1,7", "1: SQLite: NOT NULL"),
    ("", "", "1={'a':1} null={@'op':'t'}", "1", "1: the change event truncates the table; set truncate.enabled"),
    ("truncate.enabled=true", "", "null={@'op':'t'} | 1={'a':1} | 2={'a':2} null={@'op':'t'} 3={'a':3}", "3", ""),
];

#[tokio::test]
async fn records_become_rows() {
    for (options, table, records, expected, refusal) in CASES {
        let dir = TempDir::new().unwrap();
        connect(&dir).execute_batch(table).unwrap();
        let (mut sink, _) = open(&dir, options).await;
        let mut refused = String::new();
        for commit in records.split('|') {
            refused += &store(&mut *sink, commit.split_whitespace().map(record))
                .await
                .unwrap();
        }
        assert_eq!(
            refused.lines().count(),
            refusal.lines().count(),
            "{refused}"
        );
        assert!(refused.starts_with(refusal), "{refused}");
        assert_eq!(rows(&dir), *expected, "{records}");
    }
}

#[tokio::test]
async fn an_update_without_the_old_value_of_another_key_gives_a_warning() {
    for (field, before, warns) in [
        ("a", "null", true),
        ("a", "{'a':1}", false),
        ("id", "null", false),
    ] {
        let dir = TempDir::new().unwrap();
        let options = format!("insert.mode=upsert pk.mode=record_value pk.fields={field}");
        let (mut sink, _) = open(&dir, &options).await;
        let update = format!("1={{@'op':'u','before':{before},'after':{{'id':1,'a':2}}}}");
        store(&mut *sink, ["1={'id':1,'a':1}", &update].map(record))
            .await
            .unwrap();
        assert_eq!(sink.warning().is_some(), warns, "{field} {before}");
    }
}

#[tokio::test]
async fn a_truncate_needs_one_partition() {
    let dir = TempDir::new().unwrap();
    let (mut sink, _) = open(&dir, "truncate.enabled=true").await;
    let mut second = (*fixtures::origin(0).partition).clone();
    second.index = 1;
    sink.claim(&[second.into()]).await.unwrap();
    let refused = sink.put(fixtures::origin(0), record("null={@'op':'t'}"));
    assert!(refused.unwrap_err().cause.contains("several partitions"));
}

#[tokio::test]
async fn a_truncate_keeps_the_rows_of_another_sink() {
    for (topic, expected) in [("other", "1"), ("t", "")] {
        let dir = TempDir::new().unwrap();
        let (mut sink, _) = open(&dir, "truncate.enabled=true").await;
        store(&mut *sink, [record("1={'a':1}")]).await.unwrap();
        let second = format!(
            "INSERT INTO mainstem_connector_positions VALUES ('second', '', 't', -1, 0, NULL), ('second', '{topic}', 'id', 0, 1, 1)"
        );
        connect(&dir).execute_batch(&second).unwrap();
        let refused = store(&mut *sink, [record("null={@'op':'t'}")]).await;
        assert_eq!(refused.unwrap().contains("connector second"), topic != "t");
        assert_eq!(rows(&dir), expected);
    }
}

#[tokio::test]
async fn a_replaced_task_writes_nothing() {
    let dir = TempDir::new().unwrap();
    let (mut old, position) = open(&dir, "").await;
    assert_eq!(position, None);
    store(&mut *old, [record("1={'a':1}")]).await.unwrap();
    assert_eq!(open(&dir, "").await.1, Some(1));
    let late = store(&mut *old, [record("2={'a':2}")]).await;
    assert!(matches!(late, Err(Error::Fenced)), "{late:?}");
    assert_eq!(rows(&dir), "1");
}

#[test]
fn wrong_options_are_named_without_their_secrets() {
    for (options, expected) in [
        ("jdbc:db2://h/d?password=secret", "connection.url: only"),
        ("jdbc:mysql://h?password=secret", "connection.url: expected"),
        ("jdbc:mysql://h/d?password=a&secret", "connection.url: a "),
        ("jdbc:mariadb://h/d?sslMode=on", "connection.url: the SSL"),
        ("jdbc:sqlite::memory:", "connection.url: expected"),
        ("jdbc:postgresql://a,b/d", "connection.url: the URL must"),
        ("jdbc:postgresql:d?sslmode=on", "connection.url: sslmode"),
        ("jdbc:postgresql:d?password=a&secret", "connection.url: a "),
        ("jdbc:postgresql:d insert.mode=upsert", "pk.mode: upserts"),
        ("jdbc:sqlite:f delete.enabled=true", "pk.mode: delete"),
    ] {
        let config = fixtures::config(&CONNECTOR, &format!("connection.url={options}"));
        let problem = (CONNECTOR.check)(&config).unwrap_err().to_string();
        assert!(problem.starts_with(expected), "{problem}");
        assert!(!problem.contains("secret"));
    }
}

/// Options, records of the topic `t`, the rows of the table `t`, and a part of the refusal or warning.
#[rustfmt::skip]
const DEBEZIUM: &[(&str, &str, &str, &str)] = &[
    ("connection.pool.max_size=9", "1={'a':1} 1={@'op':'d'} 1=null", "1", "deletes are skipped"),
    ("", "1={'a':1} null={@'op':'t'}", "1", "truncates are skipped"),
    ("field.exclude.list=t:a,u:b,c", "1={'a':1,'b':2,'c':3}", "2", ""),
    ("field.include.list=t:a,u:b,c", "1={'a':1,'b':2,'c':3}", "1,3", ""),
    ("primary.key.mode=record_value primary.key.fields=b", "1={'a':1}", "", "check primary.key.fields and primary.key.mode"),
    ("table.name.format=${source.table}", "1={@'op':'c','after':{'a':1}}", "", "source.table"),
    (
        "collection.name.format=${source.connector} primary.key.mode=record_key delete.enabled=true",
        "1={@'op':'c','after':{'a':1}} 2={'source':{'connector':'t'},'op':'c','after':{'a':2}} 2=null", "2,2", "",
    ),
];

#[tokio::test]
async fn the_class_of_debezium_has_its_own_options() {
    for (options, records, expected, part) in DEBEZIUM {
        let dir = TempDir::new().unwrap();
        let url = format!("connection.url=jdbc:sqlite:{}/db", dir.path().display());
        let options = format!("{url} schema.evolution=basic {options}");
        let mut sink = fixtures::sink(&super::debezium::CONNECTOR, &options).await;
        claim(&mut *sink).await;
        let refused = store(&mut *sink, records.split(' ').map(record)).await;
        let told = refused.unwrap() + &sink.warning().unwrap_or_default();
        assert!(
            told.contains(part) && told.is_empty() == part.is_empty(),
            "{told}"
        );
        assert_eq!(rows(&dir), *expected, "{records}");
    }
}

async fn open(dir: &TempDir, options: &str) -> (Box<dyn Sink>, Option<i64>) {
    let dir = dir.path().display();
    let options = format!("connection.url=jdbc:sqlite:{dir}/db auto.create=true {options}");
    let mut sink = fixtures::sink(&CONNECTOR, &options).await;
    let position = claim(&mut *sink).await;
    (sink, position)
}

fn record(text: &str) -> Record {
    let (ids, value) = text.split_once('=').unwrap();
    let value = value.replace('@', "'source':{'connector':'x'},");
    let mut keys = ids.split('<').map(|id| format!(r#"{{"id":{id}}}"#));
    let mut record = fixtures::record(&keys.next().unwrap(), &value.replace('\'', "\""));
    record.headers.extend(keys.map(|old| Header {
        name: "__debezium.oldkey".to_owned(),
        value: Datum::schemaless(old.as_str().into()),
    }));
    record
}

fn connect(dir: &TempDir) -> Connection {
    Connection::open(dir.path().join("db")).unwrap()
}

fn rows(dir: &TempDir) -> String {
    let ask = |sql: &str| -> Option<String> {
        connect(dir).query_row(sql, [], |row| row.get(0)).unwrap()
    };
    let cells = ask("SELECT group_concat('quote(' || name || ')') FROM pragma_table_info('t')");
    let rows = |cells| {
        ask(&format!(
            "SELECT group_concat(concat_ws(',', {cells}), ' ') FROM t"
        ))
    };
    cells.and_then(rows).unwrap_or_default()
}
