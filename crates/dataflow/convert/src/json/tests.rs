//! Hostile input, and the schema cache. cases.txt covers the format.

use super::*;
use crate::limits::DEPTH_MAX;

fn converter() -> Box<dyn Converter> {
    new(&Config::of(PLUGIN.options, &[]).unwrap(), Part::Value).unwrap()
}

fn envelope(schema: &str, payload: &str) -> Vec<u8> {
    format!(r#"{{"schema":{schema},"payload":{payload}}}"#).into_bytes()
}

fn nested_arrays(depth: usize, attributes: &str) -> String {
    format!(r#"{{"type":"array",{attributes}"items":"#).repeat(depth)
        + r#"{"type":"int8","default":1}"#
        + &"}".repeat(depth)
}

#[test]
fn alternating_schemas_keep_their_pointers() {
    let mut converter = converter();
    let mut schema = |depth| {
        let datum = converter.decode("t", Some(&envelope(&nested_arrays(depth, ""), "[]")));
        datum.unwrap().schema.unwrap()
    };
    let depths = [3, 1, 4, 2];
    for (first, second) in depths.map(&mut schema).iter().zip(depths.map(schema)) {
        assert!(Arc::ptr_eq(first, &second));
    }
}

#[test]
fn depth_and_expansion_are_bounded() {
    let brackets = |depth| "[".repeat(depth) + &"]".repeat(depth);
    let cases = [
        (
            nested_arrays(DEPTH_MAX - 2, ""),
            brackets(DEPTH_MAX - 2),
            true,
        ),
        (nested_arrays(100_000, ""), brackets(1), false),
        ("null".to_owned(), brackets(100_000), false),
        (
            nested_arrays(60, r#""default":[null,null],"#),
            brackets(1),
            false,
        ),
    ];
    for (schema, payload, is_accepted) in cases {
        let datum = converter().decode("t", Some(&envelope(&schema, &payload)));
        let written = datum.and_then(|datum| converter().encode("t", &datum, &mut Vec::new()));
        assert_eq!(written.is_ok(), is_accepted);
    }
}

#[test]
fn damaged_json_gets_the_verdict_of_serde() {
    let original = r#"{"a":[-12,3.5e+1,true,null,{}],"a long name é😀":"x\n\u00e9\\", "c":false}"#;
    for position in 0..original.len() {
        assert!(read_plain(&original.as_bytes()[..position]).is_err());
        // Only serde refuses leading zeros.
        for byte in (0..=u8::MAX).filter(|byte| *byte != b'0') {
            let mut text = Vec::from(original);
            text[position] = byte;
            let parse = |text: &[u8]| serde_json::from_slice::<serde_json::Value>(text).ok();
            let ours = read_plain(&text).ok().map(|value| {
                let mut out = Vec::new();
                write_plain(None, &value, DecimalFormat::Base64, &mut out).unwrap();
                parse(&out).unwrap()
            });
            assert_eq!(ours, parse(&text), "{}", text.escape_ascii());
        }
    }
}

#[test]
fn a_key_of_plain_text_names_its_converter() {
    for (has_schemas, key, is_text) in [
        ("true", "7", true),
        ("true", "{}", false),
        ("false", "user-7", true),
        ("false", "7f3a-01", true),
        ("false", "{", false),
    ] {
        let config = Config::of(PLUGIN.options, &[("schemas.enable", has_schemas)]).unwrap();
        let result = new(&config, Part::Key)
            .unwrap()
            .decode("t", Some(key.as_bytes()));
        assert_eq!(
            format!("{:?}", result.unwrap_err()).contains("StringConverter"),
            is_text,
            "{key}"
        );
    }
}
