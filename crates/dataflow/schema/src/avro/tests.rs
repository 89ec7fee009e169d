//! The cases, hostile schemas, and the binary encoding beside the `apache-avro` crate.

use apache_avro::types::Value;
use proptest::prelude::*;

use super::Schema;
use crate::tests::{check_cases, nest, numbered};
use crate::{SchemaError, SchemaType};

fn parse(text: &str) -> Schema {
    Schema::parse(text, &[]).unwrap()
}

#[test]
fn every_case_gives_its_output() {
    check_cases(SchemaType::Avro, "avro");
}

#[test]
fn deep_schemas_work_and_deeper_ones_are_refused() {
    let record = r#"{"type":"record","name":"R<n>","fields":[{"name":"f","type":["null",@]}]}"#;
    for (outer, value, levels) in [
        (record, r#"{"f":@}"#, 64),
        (r#"{"type":"array","items":["null",@]}"#, "[@]", 128),
    ] {
        let (text, value) = (nest(outer, levels, r#""int""#), nest(value, levels, "1"));
        let (schema, mut payload, mut json) = (parse(&text), Vec::new(), Vec::new());
        assert_eq!(schema.normalized(), text);
        schema.encode_json(value.as_bytes(), &mut payload).unwrap();
        schema.to_json(&payload, &mut json).unwrap();
        assert_eq!(json, value.as_bytes());
        assert_eq!(schema.can_read(&schema), []);
        let refused = Schema::parse(&nest(outer, 100_000, r#""int""#), &[]);
        assert!(matches!(refused, Err(SchemaError::TooDeep { .. })));
    }
}

#[test]
fn names_do_not_get_around_the_depth_limit() {
    let forward = numbered(
        r#"{"type":"record","name":"R<n>","fields":[{"name":"f","type":"R<n+1>"}]},"#,
        3000,
    );
    let chain = format!(r#"[{forward}{{"type":"fixed","name":"R3000","size":1}}]"#);
    assert!(matches!(
        Schema::parse(&chain, &[]),
        Err(SchemaError::TooDeep { .. })
    ));
    let schema = Schema::parse(r#""R0""#, &[("chain".into(), chain)]).unwrap();
    assert_eq!(schema.can_read(&schema)[0].error_type, "SCHEMA_TOO_COMPLEX");
    assert_eq!(
        schema.validate(&[0]).unwrap_err().rule,
        "the value has more than 128 levels"
    );
}

#[test]
fn a_schema_that_doubles_at_each_level_takes_little_time() {
    let doubling = |leaf: &str| {
        let level = r#"{"type":"record","name":"R<n>","fields":[{"name":"a","type":"R<n+1>","default":{}},{"name":"b","type":@,"default":{}}]}"#;
        parse(&nest(
            level,
            60,
            &format!(r#"{{"type":"record","name":"R60","fields":[{leaf}]}}"#),
        ))
    };
    let schema = doubling("");
    assert!(schema.validate(&[]).is_err());
    assert!(schema.to_json(&[], &mut Vec::new()).is_err());
    assert!(schema.encode_json(b"{}", &mut Vec::new()).is_err());
    assert_eq!(schema.can_read(&schema), []);
    assert_eq!(
        doubling(r#"{"name":"x","type":"int"}"#)
            .can_read(&schema)
            .len(),
        crate::limits::REASONS_MAX
    );
}

/// Every kind that plain JSON can tell apart, inside itself.
const TREE: &str = r#"{"type":"record","name":"T","fields":[{"name":"v","type":[
    "null","boolean","long","double","string",{"type":"array","items":"T"},{"type":"map","values":"T"}]}]}"#;

fn tree() -> impl Strategy<Value = Value> {
    let node =
        |(index, value)| Value::Record(vec![("v".into(), Value::Union(index, Box::new(value)))]);
    let leaf = prop_oneof![
        Just((0, Value::Null)),
        any::<bool>().prop_map(|flag| (1, flag.into())),
        (any::<i64>(), 0..64).prop_map(|(number, shift)| (2, Value::Long(number >> shift))),
        any::<f64>().prop_map(|number| (3, number.into())),
        "(?s).{0,9}".prop_map(|text| (4, text.into())),
    ];
    leaf.prop_map(node).prop_recursive(3, 20, 4, move |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(|items| (5, Value::Array(items))),
            prop::collection::hash_map("[a-c]", inner, 0..3)
                .prop_map(|entries| (6, Value::Map(entries))),
        ]
        .prop_map(node)
    })
}

proptest! {
    #[test]
    fn payloads_of_apache_avro_survive_json(value in tree(), damage: (usize, u8)) {
        let oracle = apache_avro::Schema::parse_str(TREE).unwrap();
        let expected = apache_avro::to_avro_datum(&oracle, value).unwrap();
        let (schema, mut json, mut payload) = (parse(TREE), Vec::new(), Vec::new());
        schema.to_json(&expected, &mut json).unwrap();
        schema.encode_json(&json, &mut payload).unwrap();
        prop_assert_eq!(&payload, &expected);

        let position = damage.0 % payload.len();
        prop_assert!(schema.validate(&payload[..position]).is_err());
        payload[position] = damage.1;
        prop_assert_eq!(schema.validate(&payload), schema.to_json(&payload, &mut json));
    }

    #[test]
    fn the_json_parser_agrees_with_serde_json(text in r#"([\[\]{}:,"\\ é01.-]|null|"a"){0,8}"#) {
        let ours = crate::json_text::Json::parse(&text, 9);
        prop_assert_eq!(ours.is_ok(), text.parse::<serde_json::Value>().is_ok());
    }
}
