//! Row images of real servers, whole and corrupt. `interop/connect/check_mysql_values.py` lets the servers judge generated ones.

use mainstem_convert::json::{DecimalFormat, write_plain};

use super::*;
use crate::cdc::rules::Rules;
use crate::mysql::ddl::Flavor;
use crate::mysql::ddl::tests::catalog;
use crate::mysql::table::{Table, TableError};
use crate::mysql::{MYSQL, provenance};

/// A table with the column `c`, and the schema of its field.
fn table(declared: &str, option: &str) -> Result<(Table, Schema), TableError> {
    let config = crate::fixtures::config(
        &MYSQL,
        &format!(
            "topic.prefix=p database.hostname=h database.user=u database.server.id=1 {option}"
        ),
    );
    let (id, definition) = catalog(Flavor::Mysql, 0, &format!("CREATE TABLE t (c {declared})"))
        .unwrap()
        .tables
        .pop_first()
        .unwrap();
    let table = Table::new(
        &Rules::new(&config, "database").unwrap(),
        &id,
        &definition,
        &provenance::schema("mysql"),
    )?;
    Ok((table, Mapping::new(&config, &definition.columns[0]).schema))
}

fn read(table: &mut Table, map: &[u8], mut image: &[u8]) -> Result<Value, TableError> {
    table.bind(map)?;
    Ok(table.binlog_row(&mut image)?.remove(0))
}

fn hex(text: &str) -> Vec<u8> {
    (0..text.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap())
        .collect()
}

fn images() -> impl Iterator<Item = [&'static str; 5]> {
    let lines = include_str!("images.txt")
        .lines()
        .filter(|line| !line.starts_with('#'));
    lines.map(|line| std::array::from_fn(|at| line.split(" | ").nth(at).unwrap_or_default()))
}

#[test]
fn an_option_moves_a_year_before_100_and_warns() {
    let (mut table, _) = table("DATE", "enable.time.adjuster=true").unwrap();
    let value = read(&mut table, &hex("010a0001"), &hex("00228c00")).unwrap();
    assert_eq!(value, Value::Int(1));
    assert!(table.warnings.concat().contains("before 100"));
}

#[test]
fn a_value_arrives_or_warns_once() {
    for [declared, map, image, expected, warning] in images() {
        let (mut table, schema) = table(declared, "").unwrap();
        for _ in 0..2 {
            let (value, mut json) = (
                read(&mut table, &hex(map), &hex(image)).unwrap(),
                Vec::new(),
            );
            write_plain(Some(&schema), &value, DecimalFormat::Numeric, &mut json).unwrap();
            assert_eq!(str::from_utf8(&json), Ok(expected), "{declared}");
        }
        assert_eq!(
            table.warnings.len(),
            usize::from(!warning.is_empty()),
            "{declared}"
        );
        assert!(table.warnings.concat().contains(warning), "{declared}");
    }
}

#[test]
fn a_cut_image_is_refused_and_no_byte_causes_a_panic() {
    for [declared, map, image, ..] in images() {
        let (mut table, map, image) = (table(declared, "").unwrap().0, hex(map), hex(image));
        for end in 0..image.len() {
            assert!(read(&mut table, &map, &image[..end]).is_err(), "{declared}");
        }
        for (at, byte) in
            (0..map.len() + image.len()).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte)))
        {
            let mut both = [&map[..], &image[..]].concat();
            both[at] = byte;
            let _ = read(&mut table, &both[..map.len()], &both[map.len()..]);
        }
    }
}

#[test]
fn errors_name_their_cause() {
    for (declared, map, image, expected) in [
        (
            "INT",
            "02030800",
            "",
            "2 columns of d.t, but its definition has 1",
        ),
        ("INT", "010800", "", "doesn't store d.t.c as INT"),
        ("TIME(3)", "010b00", "", "format of MariaDB 5.3"),
        ("INT WITH SYSTEM VERSIONING", "", "", "system versioning"),
        ("ENUM('a')", "01fe02f701", "0002", "can't be read as ENUM"),
        (
            "TINYTEXT CHARSET hp8",
            "01fc0101",
            "0001e0",
            "CHARACTER SET hp8",
        ),
        (
            "TINYTEXT CHARSET big5",
            "01fc0101",
            "0002c6a5",
            "CHARACTER SET big5",
        ),
        // An array that contains itself.
        (
            "JSON",
            "01f50101",
            "00080201000700020000",
            "can't be read as JSON",
        ),
        ("DATE", "010a00", "00000000", "is fail, and in d.t.c"),
    ] {
        let result = table(declared, "event.converting.failure.handling.mode=fail")
            .and_then(|(mut table, _)| read(&mut table, &hex(map), &hex(image)));
        let error = result.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn literal_defaults_join_the_schema() {
    for (declared, expected) in [
        ("INT DEFAULT -1", Some(Value::Int(-1))),
        ("INT DEFAULT 0x100", Some(Value::Int(256))),
        ("INT DEFAULT (1 + 1)", None),
        ("DOUBLE DEFAULT .5e-1", Some(Value::Float(0.05))),
        (
            "CHAR(9) DEFAULT _latin1'it''s' '\\n'",
            Some("it's\n".into()),
        ),
        ("BIT(9) DEFAULT b'1'", Some(Value::Bytes(vec![1, 0]))),
        ("DATETIME DEFAULT NOW()", Some(Value::Int(0))),
        ("DATE DEFAULT '0000-00-00'", None),
    ] {
        assert_eq!(
            table(declared, "").unwrap().1.default,
            expected,
            "{declared}"
        );
    }
}
