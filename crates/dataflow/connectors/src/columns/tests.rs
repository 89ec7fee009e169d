//! Values, and the columns that they become.

use std::sync::Arc;

use mainstem_plugin::{Datum, Field, Kind, Schema, Value};

use super::{Meaning, Typed, batch, schema};
use crate::fixtures::{record, show};

#[rustfmt::skip]
const CONVERSIONS: &[(&str, &str, Option<&str>)] = &[
    ("Int32", r#""7""#, Some("7")),
    ("Int32", "2147483648", None),
    ("Int64", "2.0", Some("2")),
    ("Int64", "2.5", None),
    ("Decimal128(4, 2)", "-0.5", Some("-0.50")),
    ("Decimal128(4, 2)", "0.125", None),
    ("Decimal128(4, 2)", "100", None),
    ("Decimal128(4, 2)", r#""BOI=""#, None),
    ("Date32", r#""2026-01-31""#, Some("2026-01-31")),
    ("Timestamp(µs)", "1500", Some("1970-01-01T00:00:01.500")),
    ("Timestamp(µs)", r#""2026-01-31T01:00:00+01:00""#, Some("2026-01-31T00:00:00")),
    ("Time64(µs)", "86400000", None),
    ("Utf8", r#"{"b":[1]}"#, Some(r#"{"b":[1]}"#)),
    ("List(Int64)", "[1,true]", None),
    ("List(Int64)", "1", None),
    ("Boolean", "null", None),
];

#[test]
fn a_value_fits_its_column_or_is_refused() {
    for (data_type, value, expected) in CONVERSIONS {
        let field = arrow_schema::Field::new("a", data_type.parse().unwrap(), false);
        let row = record("null", &format!(r#"{{"a":{value}}}"#)).value;
        let rows = batch(&Arc::new(arrow_schema::Schema::new(vec![field])), &[&row]);
        let expected = expected.map(|text| vec![format!("{{a: {text}}}")]);
        assert_eq!(rows.as_ref().map(show).ok(), expected, "{value}");
    }
}

#[test]
fn columns_are_inferred_from_all_rows() {
    let rows = [
        r#"{"a":1,"b":null,"c":[]}"#,
        r#"{"c":[{"x":1},null,{"y":"z"}],"a":0.5}"#,
    ];
    let rows = rows.map(|row| record("null", row).value);
    let found = batch(&schema(&rows.each_ref()), &rows.each_ref()).unwrap();
    assert_eq!(
        show(&found),
        [
            "{a: 1.0, c: []}",
            "{a: 0.5, c: [{x: 1, y: }, , {x: , y: z}]}"
        ]
    );
}

#[test]
fn a_logical_type_of_avro_keeps_its_unit_unless_the_column_is_a_number() {
    #[rustfmt::skip]
    let cases = [
        ("timestamp-micros", "Timestamp(µs)", "1970-01-01T00:00:01.000001Z"),
        ("local-timestamp-millis", "Timestamp(µs)", "1970-01-01T00:16:40.001Z"),
        ("time-micros", "Time64(µs)", "00:00:01.000001"),
        ("timestamp-micros", "Int64", "1000001"),
    ];
    for (name, column, expected) in cases {
        let schema = Schema::new(Kind::Int64).with_parameter("logicalType", name);
        let datum = Datum::new(schema, Value::Int(1_000_001));
        let column = arrow_schema::Field::new("a", column.parse().unwrap(), true);
        let cell = Meaning::in_column(datum.schema.as_deref(), &column).cell(Typed::of(&datum));
        assert_eq!(cell.unwrap().to_string(), expected);
    }
}

#[test]
fn a_schema_gives_maps_and_decimals() {
    let map = Kind::Map(Schema::new(Kind::Int8).into(), Schema::decimal(2).into());
    let prices = Value::Map(vec![(Value::Int(1), Value::Bytes(vec![4, 226]))]);
    let fields = vec![Field::new("prices", Schema::new(map))];
    let row = Datum::new(
        Schema::new(Kind::Struct(fields)),
        Value::Struct(vec![prices]),
    );
    let found = batch(&schema(&[&row]), &[&row]).unwrap();
    assert_eq!(show(&found), ["{prices: {1: 12.50}}"]);
}

#[test]
fn the_edges_of_debeziums_times_are_kept() {
    #[rustfmt::skip]
    let cases = [
        ("Date", Value::Int(2_146_033_979), "infinity"),
        ("Date", Value::Int(2_932_897), "10000-01-01"),
        ("MicroTime", Value::Int(86_400_000_000), "24:00:00"),
        ("Timestamp", Value::Int(-1), "1969-12-31T23:59:59.999Z"),
        ("MicroTimestamp", Value::Int(i64::MIN), "-infinity"),
        ("ZonedTimestamp", "-0043-03-15T12:00:00Z".into(), "0044-03-15T12:00:00Z BC"),
        ("ZonedTimestamp", "9999-12-31T23:00:00Z".into(), "9999-12-31T23:00:00Z"),
        ("ZonedTimestamp", "+20000-02-29T01:00:00+01:00".into(), "20000-02-29T00:00:00Z"),
    ];
    for (name, value, expected) in cases {
        let datum = Datum::new(
            Schema::logical(Kind::Int64, &format!("io.debezium.time.{name}")),
            value,
        );
        let cell = Meaning::of(datum.schema.as_deref()).cell(Typed::of(&datum));
        assert_eq!(cell.unwrap().to_string(), expected);
    }
}
