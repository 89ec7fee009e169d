//! The cases, hostile schemas, and verdicts beside the validator.

use super::Schema;
use crate::tests::{check_cases, nest, numbered};
use crate::{SchemaError, SchemaType};

fn parse(text: &str) -> Schema {
    Schema::parse(text, &[]).unwrap()
}

/// Definitions that each refer to the next one at `@`.
fn chain(link: &str, length: usize, last: &str) -> String {
    let link = link.replace('@', r##"{"$ref":"#/definitions/<n+1>"}"##);
    let links = numbered(&format!(r#""<n>":{link},"#), length);
    format!(r##"{{"$ref":"#/definitions/0","definitions":{{{links}"{length}":{last}}}}}"##)
}

#[test]
fn every_case_gives_its_output() {
    check_cases(SchemaType::Json, "json_schema");
}

#[test]
fn deep_schemas_work_and_deeper_ones_are_refused() {
    for (outer, value, levels) in [
        (r#"{"properties":{"f":@}}"#, r#"{"f":@}"#, 63),
        (r#"{"items":@}"#, "[@]", 127),
    ] {
        let schema = parse(&nest(outer, levels, r#"{"type":"integer"}"#));
        assert_eq!(schema.validate(nest(value, levels, "1").as_bytes()), Ok(()));
        assert!(
            schema
                .validate(nest(value, levels, "true").as_bytes())
                .is_err()
        );
        assert_eq!(schema.can_read(&schema), []);
        let refused = Schema::parse(&nest(outer, 100_000, "{}"), &[]);
        assert!(matches!(refused, Err(SchemaError::TooDeep { .. })));
    }
}

#[test]
fn references_do_not_get_around_the_depth_limit() {
    assert!(Schema::parse(&chain("@", 3000, "{}"), &[]).is_err());
    for (levels, length) in [(1, 3000), (120, 40)] {
        let schema = parse(&chain(
            &nest(r#"{"items":@}"#, levels, "@"),
            length,
            "false",
        ));
        assert_eq!(schema.can_read(&schema)[0].error_type, "SCHEMA_TOO_COMPLEX");
    }
    let schema = parse(&chain(
        r#"{"anyOf":[@,false]}"#,
        30,
        r##"{"type":"array","items":{"$ref":"#"}}"##,
    ));
    assert_eq!(schema.validate(nest("[@]", 16, "").as_bytes()), Ok(()));
    for levels in [16, 127] {
        assert!(
            schema
                .validate(nest("[@]", levels, "1").as_bytes())
                .is_err()
        );
    }
}

#[test]
fn a_long_chain_is_dropped_without_overflow() {
    let links = numbered(r##",{"items":{"$ref":"#/items/<n>"}}"##, 10_000);
    drop(parse(&format!(r#"{{"items":[false{links}]}}"#)));
}

#[test]
fn recursive_alternatives_take_little_time() {
    let branch = r##"{"type":"array","items":{"$ref":"#"}}"##;
    let schema = parse(&format!(r#"{{"anyOf":[{branch},{branch}]}}"#));
    assert!(schema.validate(nest("[@]", 100, "1").as_bytes()).is_err());
}

#[test]
fn a_schema_that_doubles_at_each_level_takes_little_time() {
    for link in [r#"{"allOf":[@,@]}"#, r#"{"anyOf":[@,@]}"#] {
        let schema = parse(&chain(link, 30, r#"{"type":"integer"}"#));
        assert_eq!(schema.can_read(&schema), []);
        assert_eq!(schema.validate(b"1"), Ok(()));
        assert!(schema.validate(b"true").is_err());
    }
}

#[test]
fn a_compatible_reader_accepts_the_values_of_the_writer() {
    let leaves = r#"true false {"type":"integer"} {"type":["number","null"],"maximum":1} {"enum":[1,"a"]} {"required":["a"]}"#;
    let shapes = r#"@ {"not":@} {"items":@} {"items":[@]} {"items":[true],"additionalItems":@} {"contains":@}
        {"properties":{"a":@}} {"additionalProperties":@} {"properties":{"a":@},"additionalProperties":false}
        {"patternProperties":{"a":@}} {"anyOf":[@,{"type":"string"}]} {"allOf":[@],"minimum":1} {"if":@,"then":false}"#;
    let fill = |shapes: &str, leaves: &str| {
        Vec::from_iter(
            shapes
                .split_whitespace()
                .flat_map(|shape| leaves.split(' ').map(|leaf| shape.replace('@', leaf))),
        )
    };
    let values = fill(r#"@ [@] [1,@] {"a":@} {"b":@}"#, r#"null 0.5 1 2 "a" {}"#);
    let schemas = Vec::from_iter(fill(shapes, leaves).iter().map(|text| parse(text)));
    for writer in &schemas {
        let written = Vec::from_iter(
            values
                .iter()
                .filter(|value| writer.validate(value.as_bytes()).is_ok()),
        );
        for reader in schemas
            .iter()
            .filter(|reader| reader.can_read(writer).is_empty())
        {
            let refused = written
                .iter()
                .find(|value| reader.validate(value.as_bytes()).is_err());
            assert_eq!(
                refused,
                None,
                "{} -> {}",
                writer.canonical(),
                reader.canonical()
            );
        }
    }
}

#[test]
fn reading_needs_json_but_not_a_valid_value() {
    let schema = parse(r#"{"format":"date-time"}"#);
    let (without_offset, mut json) = (br#""2026-01-31T12:00:00""#, Vec::new());
    assert!(schema.encode_json(without_offset, &mut json).is_err());
    schema.to_json(without_offset, &mut json).unwrap();
    assert_eq!(json, without_offset);
    for broken in [
        &b"{"[..],
        b"1\n2",
        b"\"\xff\"",
        b"\"\n\"",
        &b"[".repeat(100_000),
    ] {
        assert!(schema.to_json(broken, &mut json).is_err());
    }
}
