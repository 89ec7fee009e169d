//! Connect data through JSON Schema and back, and schemas from other producers.

use super::*;
use crate::registry::tests::{change, config, read, round_trip, show};

fn format(options: &[(&str, &str)]) -> JsonSchema {
    JsonSchema::new(&config(&PLUGIN, options))
}

#[test]
fn a_change_event_matches_its_json_schema_and_survives_unchanged() {
    for option in [
        ("decimal.format", "NUMERIC"),
        ("object.additional.properties", "false"),
    ] {
        let format = format(&[option, ("json.fail.invalid.schema", "true")]);
        assert_eq!(round_trip(&format, &change()), change());
    }
}

#[test]
fn other_producers_schemas_are_read_and_written_again() {
    for row in include_str!("cases.txt").lines().skip(1) {
        let cells: Vec<_> = row.split(" | ").collect();
        let datum = read(&format(&[]), cells[0], cells[1].as_bytes());
        let found = show(datum.clone()).replace(ONE_OF, "");
        assert!(found.starts_with(cells[2]), "{row}\n{found}");
        if let Ok(datum) = datum {
            assert_eq!(round_trip(&format(&[]), &datum), datum, "{row}");
        }
    }
}

#[test]
fn constraints_are_checked_on_request() {
    for (validates, is_accepted) in [("false", true), ("true", false)] {
        let format = format(&[("json.fail.invalid.schema", validates)]);
        assert_eq!(
            read(&format, r#"{"type":"integer","minimum":1}"#, b"0").is_ok(),
            is_accepted
        );
    }
}

#[test]
fn a_pointer_in_a_reference_stays_in_its_document() {
    let import = r##"{"$ref":"#/definitions/a","definitions":{"a":{"type":"boolean"}}}"##;
    let imports = [("flag.json".to_owned(), import.to_owned())];
    let schema =
        mainstem_schema::Schema::parse(SchemaType::Json, r#"{"$ref":"flag.json"}"#, &imports);
    assert_eq!(
        format(&[])
            .reader(schema.unwrap().into())
            .unwrap()
            .connect
            .kind,
        Kind::Boolean
    );
}
