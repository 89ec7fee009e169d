//! Text against golden files, verdicts against a table, and payloads against `prost-reflect`.

use prost::Message as _;
use prost_reflect::DynamicMessage;

use super::*;

const ORDER: &str = include_str!("testdata/order.proto");
const LEGACY: &str = include_str!("testdata/legacy.proto");
const FULL_ORDER: &str = concat!(
    r#"{"order_id":18446744073709551615,"note":"","lines":{"-7":{"sku":"é","parent":null}},"#,
    r#""cash":false,"card":null,"state":"PAID","total":-12.50,"at":"1969-12-31T23:59:59.25Z","#,
    r#""day":"2024-02-29","time":"23:00:01","rank":0,"deltas":[-1,2147483647],"raw":"AP8=","#,
    r#""weight":0.1,"tags":["a",""],"big":-2,"small":4294967295,"count":-1}"#
);

fn parse(text: &str) -> Schema {
    Schema::parse(text, &[]).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn source(body: &str) -> String {
    let version = if body.contains("required") { 2 } else { 3 };
    format!("syntax = 'proto{version}'; {body}")
}

fn encode(schema: &Schema, json: &str) -> Result<Vec<u8>, Violation> {
    let mut payload = Vec::new();
    schema
        .encode_json(json.as_bytes(), &mut payload)
        .map(|()| payload)
}

fn print(schema: &Schema, payload: &[u8]) -> String {
    let mut json = Vec::new();
    match schema.to_json(payload, &mut json) {
        Ok(()) => String::from_utf8(json).unwrap(),
        Err(violation) => violation.to_string(),
    }
}

#[test]
fn text_has_confluents_layout() {
    assert_eq!(
        parse(ORDER).canonical(),
        include_str!("testdata/order.canonical.proto")
    );
    assert_eq!(
        parse(ORDER).normalized(),
        include_str!("testdata/order.normalized.proto")
    );
    assert_eq!(
        parse(LEGACY).canonical(),
        include_str!("testdata/legacy.canonical.proto")
    );
}

#[test]
fn all_forms_of_a_schema_are_stable_and_equivalent() {
    for schema in [ORDER, LEGACY].map(parse) {
        for form in [
            schema.canonical(),
            &schema.normalized(),
            schema.serialized(),
        ]
        .map(parse)
        {
            assert_eq!(form.normalized(), schema.normalized());
            assert_eq!(parse(form.canonical()).canonical(), form.canonical());
            assert_eq!(form.can_read(&schema), []);
        }
    }
}

#[test]
fn every_built_in_file_can_be_imported() {
    let imports: String = builtin::FILES
        .iter()
        .map(|(path, _)| format!("import '{path}';"))
        .collect();
    parse(&imports);
}

#[test]
fn changes_get_their_verdicts() {
    for row in include_str!("testdata/changes.txt").lines().skip(1) {
        let cells: Vec<_> = row.split('|').map(str::trim).collect();
        let found = parse(&source(cells[1])).can_read(&parse(&source(cells[0])));
        let found: Vec<_> = found
            .iter()
            .map(|reason| format!("{} {}", reason.error_type, reason.path))
            .collect();
        assert_eq!(found.join(", "), cells[2], "{row}");
    }
}

#[test]
fn a_change_in_a_reference_counts() {
    let [old, new] = ["int32", "string"].map(|kind| {
        let import = parse(&source(&format!(
            "package p; message B {{ {kind} x = 1; }}"
        )));
        let imports = [("b.proto".to_owned(), import.serialized)];
        Schema::parse(
            &source("import 'b.proto'; message A { p.B b = 1; }"),
            &imports,
        )
        .unwrap()
    });
    assert_eq!(new.can_read(&old)[0].path, "#/B/1");
}

#[test]
fn a_file_without_a_normalized_form_cannot_be_registered() {
    let check = |text| Schema::parse(text, &[]).unwrap().check_new();
    assert!(check("syntax = 'proto2';").is_err());
    assert!(check("syntax = 'proto2'; package a;").is_ok());
}

#[test]
fn invalid_schemas_are_refused() {
    let cases = [
        ("", "empty"),
        (&format!("message {} {{}}", "A".repeat(1000)), "Shorten"),
        ("not a schema", "line 1:1"),
        ("AAAA", "neither"),
        ("edition = '2023';", "edition"),
        ("import 'x.proto';", "\"x.proto\" isn't defined"),
        ("message A { optional B b = 1; }", "'B' is not defined"),
        ("message A { optional group G = 1 {} }", "groups"),
        ("message A { option map_entry = true; }", "map entry"),
        (
            "package google.protobuf; message FileOptions {}",
            "built in",
        ),
        (&"message A {".repeat(100_000), "levels"),
        (
            &format!("option (a) = {{ {}", "a < '>' ".repeat(100_000)),
            "levels",
        ),
        (
            &format!("option {}a = 1;", "(a) . ".repeat(100_000)),
            "levels",
        ),
    ];
    for (text, expected) in cases {
        let error = Schema::parse(text, &[]).unwrap_err().to_string();
        assert!(error.contains(expected), "{text:.50}: {error}");
    }
}

#[test]
fn json_survives_and_another_encoder_writes_the_same_bytes() {
    let schema = parse(ORDER);
    let payload = encode(&schema, FULL_ORDER).unwrap();
    assert_eq!(print(&schema, &payload), FULL_ORDER);
    let file = link::link(ORDER, &[]).unwrap().resolved;
    let theirs = DynamicMessage::decode(file.messages().next().unwrap(), &payload[1..]).unwrap();
    assert_eq!(theirs.encode_to_vec(), payload[1..]);
    assert!(theirs.to_string().contains("deltas:[-1,2147483647]"));
}

#[test]
fn invalid_json_names_its_field() {
    let schema = parse(ORDER);
    let cases = [
        (r#"{"colour":1}"#, "colour"),
        (r#"{"orderId":-1}"#, "orderId"),
        (r#"{"deltas":[1,2147483648]}"#, "deltas[1]"),
        (r#"{"total":1.234}"#, "total"),
        (r#"{"state":"LOST"}"#, "state"),
        (r#"{"card":"x","cash":true}"#, "payment"),
        (&"[".repeat(100_000), ""),
    ];
    for (json, field) in cases {
        assert_eq!(encode(&schema, json).unwrap_err().field, field);
    }
    assert_eq!(encode(&parse(LEGACY), "{}").unwrap_err().field, "id");
}

#[test]
fn payloads_follow_the_wire_rules() {
    let schema = parse(&source(
        "message A { repeated int32 n = 1; oneof o { string s = 2; A a = 3; } }
        message B { map<bool, bool> m = 1; message C { bool c = 1; } }",
    ));
    let cases: &[(&[u8], &str)] = &[
        (
            &[0, 8, 1, 10, 2, 2, 3, 72, 1],
            r#"{"n":[1,2,3],"s":null,"a":null}"#,
        ),
        (
            &[0, 18, 0, 26, 2, 8, 1, 26, 2, 8, 2],
            r#"{"n":[],"s":null,"a":{"n":[1,2],"#,
        ),
        (&[2, 2, 10, 0], r#"{"m":{"false":false}}"#),
        (&[4, 2, 0], r#"{"c":false}"#),
        (&[2, 4], "the message indexes"),
        (&[], "the data ends"),
        (&[0, 0], "a field number"),
        (&[0, 16, 1], "field s: expected string"),
        (&[0, 26, 3, 18, 1, 255], "field a.s: the string isn't UTF-8"),
    ];
    for (payload, expected) in cases {
        let found = print(&schema, payload);
        assert!(found.starts_with(expected), "{found}");
    }
    let deep = (0..2000).fold(Vec::new(), |inner, _| {
        let mut outer = Vec::new();
        prost::encoding::bytes::encode(3, &inner, &mut outer);
        outer
    });
    assert!(print(&schema, &[vec![0], deep].concat()).ends_with("levels"));
}

#[test]
fn damaged_payloads_and_descriptors_never_panic() {
    fn damaged(bytes: &[u8]) -> impl Iterator<Item = Vec<u8>> {
        (0..bytes.len() * 8).map(|bit| {
            let mut bytes = bytes.to_vec();
            bytes[bit / 8] ^= 1 << (bit % 8);
            bytes
        })
    }
    let schema = parse(ORDER);
    for payload in damaged(&encode(&schema, FULL_ORDER).unwrap()) {
        print(&schema, &payload);
    }
    let small = parse(&source(
        "message A { map<bool, E> m = 1; optional A a = 2; enum E { X = 0; } }",
    ));
    for descriptor in damaged(&BASE64_STANDARD.decode(small.serialized).unwrap()) {
        if let Ok(schema) = Schema::parse(&BASE64_STANDARD.encode(descriptor), &[]) {
            print(&parse(schema.canonical()), &[0, 10, 0, 18, 0]);
        }
    }
}
