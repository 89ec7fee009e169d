//! The requests that a converter sends to a scripted registry, and what the tests of the formats share.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};

use mainstem_plugin::Plugin;

use super::*;
use crate::{json, json_schema};

pub fn config(plugin: &Plugin<dyn Converter>, options: &[(&str, &str)]) -> Config {
    let options = [&[("schema.registry.url", "http://registry")], options].concat();
    Config::of(plugin.options, &options).unwrap()
}

/// A change event in Debezium's format.
pub fn change() -> Datum {
    let mut converter = (json::PLUGIN.new)(&config(&json::PLUGIN, &[]), Part::Value).unwrap();
    converter
        .decode("", Some(include_bytes!("testdata/change.json")))
        .unwrap()
}

pub fn read<F: Format>(format: &F, schema: &str, payload: &[u8]) -> Result<Datum, BadRecord> {
    let schema = mainstem_schema::Schema::parse(F::TYPE, schema, &[]).unwrap();
    format.read(&mut format.reader(Arc::new(schema))?, payload)
}

/// The schema and the payload.
pub fn write(format: &impl Format, datum: &Datum) -> Result<(String, Vec<u8>), BadRecord> {
    let (derived, mut payload) = (format.writer(datum.schema.as_ref().unwrap())?, Vec::new());
    format.write(&derived.writer, &datum.value, &mut payload)?;
    Ok((derived.text, payload))
}

pub fn round_trip(format: &impl Format, datum: &Datum) -> Datum {
    let (schema, payload) = write(format, datum).unwrap();
    read(format, &schema, &payload).unwrap()
}

/// The value as plain JSON, or the error.
pub fn show(result: Result<Datum, BadRecord>) -> String {
    let mut text = Vec::new();
    match result.and_then(|datum| {
        json::write_plain(
            datum.schema.as_deref(),
            &datum.value,
            json::DecimalFormat::Numeric,
            &mut text,
        )
    }) {
        Ok(()) => String::from_utf8(text).unwrap(),
        Err(cause) => cause.cause,
    }
}

/// A converter whose registry always sends the same response, and the heads of its requests.
fn connect(
    options: &[(&str, &str)],
    status: u16,
    body: String,
) -> (Box<dyn Converter>, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (sender, requests) = channel();
    std::thread::spawn(move || {
        for socket in listener.incoming() {
            let mut socket = BufReader::new(socket.unwrap());
            let head: Vec<_> = socket
                .by_ref()
                .lines()
                .map(Result::unwrap)
                .take_while(|line| !line.is_empty())
                .collect();
            let length = head
                .iter()
                .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            socket
                .read_exact(&mut vec![0; length.unwrap_or(0)])
                .unwrap();
            sender.send(head.join("\n")).unwrap();
            write!(socket.get_mut(), "HTTP/1.0 {status} X\r\n\r\n{body}").unwrap();
        }
    });
    let config = config(
        &json_schema::PLUGIN,
        &[options, &[("schema.registry.url", &url)]].concat(),
    );
    (
        (json_schema::PLUGIN.new)(&config, Part::Key).unwrap(),
        requests,
    )
}

#[tokio::test]
async fn each_topic_and_schema_takes_one_request() {
    let strategy = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy";
    let cases: [(&[_], _); 4] = [
        (&[], "POST /subjects/TOPIC-key/versions?"),
        (
            &[("auto.register.schemas", "false")],
            "POST /subjects/TOPIC-key?",
        ),
        (
            &[("key.subject.name.strategy", strategy)],
            "/TOPIC-shop.orders.Envelope/",
        ),
        (
            &[
                ("basic.auth.credentials.source", "USER_INFO"),
                ("basic.auth.user.info", "a:b"),
            ],
            "Basic YTpi",
        ),
    ];
    for (options, expected) in cases {
        let response = r#"{"id":7,"subject":"s","version":1,"schema":""}"#;
        let (mut converter, requests) = connect(options, 200, response.into());
        let (datum, mut out) = (change(), Vec::new());
        for topic in ["a", "b"] {
            assert_eq!(
                converter.encode(topic, &datum, &mut out),
                Err(ConvertError::Unresolved)
            );
            converter.resolve().await.unwrap();
            assert!(
                requests
                    .recv()
                    .unwrap()
                    .contains(&expected.replace("TOPIC", topic))
            );
            assert_eq!(converter.encode(topic, &datum, &mut out), Ok(true));
        }
        assert_eq!(converter.encode("a", &datum, &mut out), Ok(true));
        assert!(out.starts_with(b"\0\0\0\0\x07{"));
    }
}

#[tokio::test]
async fn only_errors_of_a_schema_make_a_record_bad() {
    let cases = [
        (
            200,
            r#"{"schemaType":"JSON","schema":"{\"type\":\"integer\"}"}"#,
            "Int(5)",
        ),
        (
            200,
            r#"{"schema":"\"int\""}"#,
            "BadRecord { kind: Invalid, cause: \"schema 7 is AVRO",
        ),
        (
            404,
            r#"{"error_code":40403,"message":""}"#,
            "BadRecord { kind: Invalid, cause: \"cannot fetch schema 7",
        ),
        (404, "", "option: \"schema.registry.url"),
        (401, "", "option: \"basic.auth.user.info"),
        (503, "", "Err(Retry("),
    ];
    for (status, body, expected) in cases {
        let (mut converter, _requests) = connect(&[], status, body.into());
        let record = Some(&[0, 0, 0, 0, 7, b'5'][..]);
        assert_eq!(converter.decode("t", record), Err(ConvertError::Unresolved));
        let found = converter
            .resolve()
            .await
            .map(|()| converter.decode("t", record));
        assert!(format!("{found:?}").contains(expected), "{found:?}");
    }
}

#[test]
fn unsupported_options_are_refused() {
    for (value, is_accepted) in [("true", false), ("False", true)] {
        let config = config(&json_schema::PLUGIN, &[("use.latest.version", value)]);
        assert_eq!(options::client(&config).is_ok(), is_accepted);
    }
}
