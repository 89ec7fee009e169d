//! Runs cases.txt, whose first lines explain its format. `UPDATE=1` rewrites the expected output.

use mainstem_plugin::Part;
use mainstem_stdx::transcript;

use super::*;
use crate::json;
use crate::registry::tests::{change, config, read, round_trip, show, write};

#[test]
fn every_case_gives_its_output() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/src/avro/cases.txt");
    let expected = std::fs::read_to_string(path).unwrap();
    let found = transcript::run(&expected, |case| {
        run(case).unwrap_or_else(|cause| format!("error: {cause}"))
    });
    if std::env::var_os("UPDATE").is_some() {
        return std::fs::write(path, found).unwrap();
    }
    for (found, expected) in transcript::parse(&found)
        .iter()
        .zip(transcript::parse(&expected))
    {
        assert_eq!(found.expected, expected.expected, "{}", found.command);
    }
}

fn run(case: &str) -> Result<String, BadRecord> {
    let (command, rest) = case.split_once('\n').unwrap();
    let (schema, value) = rest.rsplit_once('\n').unwrap();
    let options = Vec::from_iter(command.split(' ').filter_map(|word| word.split_once('=')));
    let format = Avro::new(&config(&PLUGIN, &options));
    let mut json = (json::PLUGIN.new)(&config(&json::PLUGIN, &[]), Part::Value).unwrap();
    let mut output = Vec::new();
    let datum = if command.starts_with("read") {
        let mut payload = Vec::new();
        avro::Schema::parse(schema, &[])
            .unwrap()
            .encode_json(value.as_bytes(), &mut payload)
            .unwrap();
        let datum = read(&format, schema, &payload)?;
        json.encode("", &datum, &mut output).unwrap();
        output.push(b'\n');
        datum
    } else {
        let envelope = format!(r#"{{"schema":{schema},"payload":{value}}}"#);
        json.decode("", Some(envelope.as_bytes())).unwrap()
    };
    let (text, payload) = write(&format, &datum)?;
    let written = avro::Schema::parse(&text, &[]).unwrap();
    written.check_new().unwrap();
    output.extend(text.bytes().chain(*b"\n"));
    written.to_json(&payload, &mut output).unwrap();
    Ok(String::from_utf8(output).unwrap())
}

#[test]
fn a_change_event_keeps_its_schema_and_values() {
    assert_eq!(
        round_trip(&Avro::new(&config(&PLUGIN, &[])), &change()),
        change()
    );
}

#[test]
fn a_truncated_payload_is_a_bad_record() {
    let format = Avro::new(&config(&PLUGIN, &[]));
    let (schema, payload) = write(&format, &change()).unwrap();
    for length in 0..payload.len() {
        assert!(
            show(read(&format, &schema, &payload[..length])).ends_with("the data ends too early")
        );
    }
}

#[test]
fn nesting_works_and_doubling_is_refused() {
    let format = Avro::new(&config(&PLUGIN, &[]));
    let nest = |extra: fn(usize) -> String| {
        (1..=50).fold(r#"{"type":"fixed","name":"R0","size":1}"#.to_owned(), |inner, level| {
            let extra = extra(level - 1);
            format!(r#"{{"type":"record","name":"R{level}","fields":[{{"name":"a","type":{inner}}}{extra}]}}"#)
        })
    };
    let datum = read(&format, &nest(|_| String::new()), &[7]).unwrap();
    assert_eq!(round_trip(&format, &datum), datum);
    let doubling = nest(|inner| format!(r#",{{"name":"b","type":"R{inner}"}}"#));
    assert!(show(read(&format, &doubling, &[])).contains("the schema expands"));
}

#[test]
fn a_file_has_only_decimals_that_avro_allows() {
    // Connect's scale and precision, Avro's, and what 12 becomes.
    for (ours, theirs, unscaled) in [((-1, 2), (0, 3), 120), ((5, 2), (5, 5), 12)] {
        let schema = Schema::decimal(ours.0).with_parameter(PRECISION, ours.1.to_string());
        let (encoder, mut out) = (AvroEncoder::new(&schema).unwrap(), Vec::new());
        encoder.encode(&Value::Bytes(vec![12]), &mut out).unwrap();
        let json: serde_json::Value = serde_json::from_str(encoder.schema_text()).unwrap();
        assert_eq!([&json["scale"], &json["precision"]], [theirs.0, theirs.1]);
        assert_eq!(out, [2, unscaled]);
    }
}
