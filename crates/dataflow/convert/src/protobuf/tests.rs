//! Connect data through Protobuf and back, and messages from other producers.

use mainstem_plugin::{Field, Kind};

use super::*;
use crate::registry::tests::{change, config, read, round_trip, show, write};

/// Turns the options on.
fn format(options: &[&str]) -> Protobuf {
    let options: Vec<_> = options.iter().map(|name| (*name, "true")).collect();
    Protobuf::new(&config(&PLUGIN, &options))
}

fn read_json(format: &Protobuf, body: &str, json: &str) -> Result<Datum, BadRecord> {
    let (source, mut payload) = (format!("syntax = 'proto3'; {body}"), Vec::new());
    protobuf::Schema::parse(&source, &[])
        .unwrap()
        .encode_json(json.as_bytes(), &mut payload)
        .unwrap();
    read(format, &source, &payload)
}

#[test]
fn a_change_event_keeps_its_values_and_logical_types() {
    let types = |datum: &Datum| -> Vec<_> {
        let columns = datum.schema.as_ref().unwrap().fields()[1]
            .schema
            .fields()
            .iter();
        let scalars = columns.map(|field| (field.schema.kind.clone(), field.schema.name.clone()));
        scalars
            .filter(|(kind, _)| !matches!(kind, Kind::Array(_) | Kind::Map(..)))
            .collect()
    };
    for option in ["optional.for.nullables", "wrapper.for.nullables"] {
        let copy = round_trip(&format(&[option]), &change());
        assert_eq!(show(Ok(copy.clone())), show(Ok(change())));
        assert_eq!(types(&copy), types(&change()));
    }
    let (schema, _) = write(&format(&["optional.for.nullables"]), &change()).unwrap();
    assert_eq!(schema, include_str!("../registry/testdata/change.proto"));
}

#[test]
fn a_scalar_travels_in_a_wrapper() {
    for (kind, value) in [(Kind::String, "".into()), (Kind::Int32, Value::Int(-5))] {
        let datum = Datum::new(Schema::new(kind), value);
        assert_eq!(round_trip(&format(&[]), &datum), datum);
    }
}

#[test]
fn enums_oneofs_and_maps_keep_their_shape() {
    let source = "message A { E e = 4; oneof pay { string card = 7; sint32 cash = 2; }
        map<string, uint32> unit_prices = 9; } enum E { X = 0; Y = 5; }";
    let json = r#"{"e":"Y","cash":0,"unit_prices":{"a":4294967295}}"#;
    let cases: [(&[_], _); 2] = [
        (
            &[],
            r#"{"pay_0":{"card":null,"cash":0},"e":"Y","unit_prices":{"a":4294967295}}"#,
        ),
        (
            &["flatten.unions", "int.for.enums"],
            r#"{"card":null,"cash":0,"e":5,"#,
        ),
    ];
    for (options, expected) in cases {
        let found = show(read_json(&format(options), source, json));
        assert!(found.starts_with(expected), "{found}");
    }
    let datum = read_json(&format(&[]), source, json).unwrap();
    assert_eq!(round_trip(&format(&[]), &datum), datum);
}

#[test]
fn a_message_inside_its_own_type_is_json() {
    let cases = [
        (
            "A a = 1;",
            r#"{"a":{"a":{}}}"#,
            r#"{"a":"{\"a\":{\"a\":null}}"}"#,
        ),
        (
            "repeated A a = 1;",
            r#"{"a":[{}]}"#,
            r#"{"a":["{\"a\":[]}"]}"#,
        ),
        (
            "map<string, A> a = 1;",
            r#"{"a":{"k":{}}}"#,
            r#"{"a":{"k":"{\"a\":{}}"}}"#,
        ),
    ];
    for (field, json, expected) in cases {
        let datum = read_json(&format(&[]), &format!("message A {{ {field} }}"), json).unwrap();
        assert_eq!(show(Ok(round_trip(&format(&[]), &datum))), expected);
        assert_eq!(show(Ok(datum)), expected);
    }
}

#[test]
fn a_decimal_gets_the_scale_of_its_field() {
    let source = "import 'confluent/type/decimal.proto'; message A {
        repeated confluent.type.Decimal d = 1 [(confluent.field_meta).params = {key: 'scale' value: '2'}]; }";
    let json = r#"{"d":[{"value":"9g==","scale":3},{"value":"AQ==","scale":-1},{}]}"#;
    assert_eq!(
        show(read_json(&format(&[]), source, json)),
        r#"{"d":[-0.01,10.00,0.00]}"#
    );
}

#[test]
fn a_time_keeps_its_digits_unless_the_user_drops_them() {
    let source =
        "import 'google/protobuf/timestamp.proto'; message A { google.protobuf.Timestamp t = 1; }";
    let cases: [(&[_], _); 4] = [
        (&[], "finer than a millisecond"),
        (&[("time.precision", "milliseconds")], r#"{"t":-877}"#),
        (&[("time.precision", "microseconds")], r#"{"t":-876544}"#),
        (&[("time.precision", "nanoseconds")], r#"{"t":-876543211}"#),
    ];
    for (options, expected) in cases {
        let format = Protobuf::new(&config(&PLUGIN, options));
        let json = r#"{"t":"1969-12-31T23:59:59.123456789Z"}"#;
        let found = show(read_json(&format, source, json));
        assert!(found.contains(expected), "{found}");
    }
}

#[test]
fn an_unsigned_number_never_becomes_negative() {
    let json = r#"{"a":18446744073709551615,"b":[9223372036854775808],"c":-1}"#;
    let source = "message A { uint64 a = 1; repeated fixed64 b = 2; sint64 c = 3; }";
    let datum = read_json(&format(&[]), source, json).unwrap();
    assert_eq!(show(Ok(datum.clone())), json);
    let avro = crate::avro::AvroEncoder::new(datum.schema.as_ref().unwrap()).unwrap();
    let refusal = avro.encode(&datum.value, &mut Vec::new()).unwrap_err();
    assert!(refusal.cause.contains("18446744073709551615 is beyond"));
}

#[test]
fn invalid_names_are_refused_or_scrubbed() {
    let fields = vec![Field::new("1st price$", Schema::new(Kind::Int8))];
    let datum = Datum::new(
        Schema::new(Kind::Struct(fields)),
        Value::Struct(vec![Value::Int(1)]),
    );
    assert!(
        write(&format(&[]), &datum)
            .unwrap_err()
            .cause
            .contains("scrub.invalid.names")
    );
    let copy = round_trip(&format(&["scrub.invalid.names"]), &datum);
    assert_eq!(show(Ok(copy)), r#"{"x1st_price_24":1}"#);
}

#[test]
fn data_that_connect_cannot_hold_is_refused() {
    let doubling: String = (0..40)
        .map(|n| format!("message M{n} {{ M{0} a = 1; M{0} b = 2; }}", n + 1))
        .collect();
    let decimal =
        "import 'confluent/type/decimal.proto'; message A { confluent.type.Decimal d = 1; }";
    let cases = [
        (&*(doubling + "message M40 {}"), "{}", "expands to more"),
        (decimal, r#"{"d":1.5}"#, "field d: the decimal has scale 1"),
    ];
    for (source, json, expected) in cases {
        let found = show(read_json(&format(&[]), source, json));
        assert!(found.contains(expected), "{found}");
    }
}
