//! Texts of PostgreSQL, and their values as plain JSON. `interop/connect/check_debezium.py` compares every type with Debezium.

use super::*;
use crate::postgres::tests::{config, plain};

/// `kind` is a type name, with `[]` for an array.
fn mapping(option: &str, kind: &str, modifier: i32) -> Mapping {
    let name = kind.trim_end_matches("[]").to_owned();
    let oid = u32::from(name != kind);
    let types = [
        TypeEntry {
            name,
            is_scalar: true,
            modifier: 2,
            ..TypeEntry::default()
        },
        TypeEntry {
            oid: 1,
            element: Some(0),
            ..TypeEntry::default()
        },
    ];
    resolve(&config(option), &types, oid, modifier, TYPE_DEPTH_MAX).unwrap()
}

const fn numeric(precision: i32, scale: i32) -> i32 {
    (precision << 16) + (scale & 0x7ff) + 4
}

#[rustfmt::skip]
const VALUES: &[(&str, &str, i32, &str, &str)] = &[
    ("", "int8", -1, "9007199254740993", "9007199254740993"),
    ("", "numeric", numeric(10, 2), "-1.28", "-1.28"),
    ("", "numeric", numeric(10, 2), "NaN", "null"),
    ("", "numeric", -1, "12.50", r#"{"scale":1,"value":"fQ=="}"#),
    ("", "numeric", -1, "100.0", r#"{"scale":0,"value":"ZA=="}"#),
    ("decimal.handling.mode=string", "numeric", -1, "-Infinity", r#""NEGATIVE_INFINITY""#),
    ("decimal.handling.mode=string", "numeric", numeric(3, -2), "1200", r#""1200""#),
    ("", "money", -1, "-1.234,50 €", "-1234.50"),
    ("money.fraction.digits=1", "money", -1, "($0.25)", "-0.3"),
    ("", "bit", 10, "1000000011", r#""AwI=""#),
    ("binary.handling.mode=base64-url-safe", "bytea", -1, r"\xfffe", r#""__4=""#),
    ("", "date", -1, "2000-03-01", "11017"),
    ("", "date", -1, "4714-11-24 BC", "-2440588"),
    ("", "date", -1, "5874897-12-31", "2145042905"),
    ("", "time", 3, "00:00:01.5", "1500"),
    ("", "timetz", -1, "00:10:00+05:30", r#""18:40:00Z""#),
    ("", "timestamp", -1, "1969-12-31 23:59:59.999999", "-1"),
    ("", "timestamp", -1, "294276-12-31 23:59:59", "9223372036854775807"),
    ("time.precision.mode=connect", "timestamp", -1, "1969-12-31 23:59:59.9999", "-1"),
    ("", "timestamptz", 2, "0001-02-03 04:05:06.7+00 BC", r#""0000-02-03T04:05:06.70Z""#),
    ("", "timestamptz", 0, "20000-01-01 00:00:00+00", r#""+20000-01-01T00:00:00Z""#),
    ("", "interval", -1, "P1DT-0.5S", "86399500000"),
    ("interval.handling.mode=string", "interval", -1, "P2MT3M", r#""P0Y2M0DT0H3M0S""#),
    ("", "int4[]", -1, "[0:1][1:2]={{1,NULL},{3,4}}", "[1,null,3,4]"),
    ("", "text[]", -1, r#"{ü,"","NULL","a\"},"}"#, r#"["ü","","NULL","a\"},"]"#),
    ("hstore.handling.mode=map", "hstore", -1, r#""a"=>NULL, "=>"=>" ""#, r#"{"a":null,"=>":" "}"#),
    ("", "line", -1, "{1,2e-1,-3}", r#"{"a":1.0,"b":0.2,"c":-3.0}"#),
    ("include.unknown.datatypes=true", "pg_lsn", -1, "1/A", r#""MS9B""#),
];

#[test]
fn texts_become_values() {
    for &(option, kind, modifier, text, expected) in VALUES {
        let mapping = mapping(option, kind, modifier);
        let value = mapping.parse(text).expect(text);
        assert_eq!(
            plain(&mapping.schema.optional(), &value),
            expected,
            "{kind} {text}"
        );
        assert!(!mapping.zero.is_null(), "{kind}");
    }
}

#[test]
fn no_text_causes_a_panic() {
    for &(option, kind, modifier, ..) in VALUES {
        let mapping = mapping(option, kind, modifier);
        for (.., text, _) in VALUES {
            for (cut, _) in text.char_indices() {
                mapping.parse(&text[..cut]);
                mapping.parse(&text[cut..]);
            }
        }
    }
}

#[test]
fn a_value_that_its_field_cannot_hold_is_named() {
    let cases = [
        ("numeric", "1.5", "NaN"),
        ("numeric[]", "{1,NULL}", "{1,-Infinity}"),
        ("int4[]", "{1,2}", "{{1},{2}}"),
        ("int4[]", "{}", "[0:1]={4,5}"),
        ("interval", "P3DT5M", "P5M"),
        ("interval", "infinity", "P2147483647D"),
        (
            "timestamp",
            "294246-12-31 00:00:00",
            "294276-12-31 00:00:00",
        ),
        ("varbit", "10", "01"),
    ];
    for (kind, kept, changed) in cases {
        let mut mapping = mapping("", kind, -1);
        assert_eq!(mapping.take_loss(kept), None, "{kept}");
        assert!(mapping.take_loss(changed).is_some(), "{changed}");
    }
}

#[test]
fn only_constants_and_calls_become_defaults() {
    let cases = [
        ("int4", "'-5'::integer", Some(Value::Int(-5))),
        ("int4", "nextval('t_id_seq'::regclass)", Some(Value::Int(0))),
        ("int4", "(1 + 2)", None),
        ("text", "'it''s (so)'::text", Some("it's (so)".into())),
        ("text", "('a'::text || 'b'::text)", None),
        ("varchar", "NULL::character varying", None),
        ("date", "CURRENT_DATE", Some(Value::Int(0))),
        ("numeric", "1.5", None),
    ];
    for (kind, sql, expected) in cases {
        assert_eq!(mapping("", kind, -1).default_value(sql), expected, "{sql}");
    }
}
