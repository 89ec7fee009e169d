//! Checks which rows or causes records give.

use std::time::Duration;

use bytes::Bytes;
use datafusion::arrow::util::pretty::pretty_format_batches;
use mainstem_client::{ClusterOptions, Record};
use mainstem_registry::Registry;
use mainstem_rows::schema::{Column, ColumnType, Fallback, Format, TimestampUnit, TopicSchema};
use mainstem_schema::{Schema, SchemaType};

use super::{DecodeErrorCause, RowDecoder};
use crate::registry::job_error;

fn schema(format: Format, columns: &[(&str, ColumnType, bool)]) -> TopicSchema {
    let column = |(name, column_type, nullable): &(&str, ColumnType, bool)| Column {
        name: (*name).to_owned(),
        column_type: column_type.clone(),
        nullable: *nullable,
    };
    TopicSchema {
        topic: "t".to_owned(),
        format,
        null: None,
        spellings: Default::default(),
        fallbacks: Default::default(),
        computed: Default::default(),
        watermark: None,
        closed: None,
        has_corrections: false,
        numerics: Vec::new(),
        follows: None,
        has_hidden_key: false,
        time_unit: TimestampUnit::Milliseconds,
        columns: columns.iter().map(column).collect(),
        primary_key: Vec::new(),
    }
}

pub(crate) fn record(offset: i64, value: &str) -> Record {
    Record {
        topic: "t".into(),
        partition: 0,
        offset,
        growths: 0,
        timestamp: 0,
        key: Some(Bytes::from_static(b"\xff\x01")),
        value: Some(Bytes::copy_from_slice(value.as_bytes())),
        headers: Vec::new(),
    }
}

fn decode(schema: TopicSchema, values: &[&str]) -> (String, Vec<DecodeErrorCause>) {
    let mut decoder = RowDecoder::new(schema);
    let mut broken = Vec::new();
    for (offset, value) in (0..).zip(values) {
        broken.extend(decoder.push(&record(offset, value)).err());
    }
    let batch = decoder.finish().expect("columns of one length").rows;
    (
        pretty_format_batches(&[batch])
            .expect("printable")
            .to_string(),
        broken,
    )
}

#[test]
fn json_objects_become_rows() {
    let columns = [
        ("orderid", ColumnType::BigInt, false),
        ("amount", ColumnType::Decimal(10, 2), true),
    ];
    let (rows, broken) = decode(
        schema(Format::Json, &columns),
        &[
            r#"{"orderId": 9007199254740993, "amount": 1.10, "other": [1]}"#,
            r#"{"orderid": "2"}"#,
            r#"{"orderid": 3, "amount": 1.005}"#,
            r#"{"amount": 1}"#,
            r#"{"ORDERID": 1, "orderId": 2}"#,
            r#"{"orderid": 1"#,
            "[1]",
        ],
    );
    let wanted = "\
+------------------+--------+--------+------------+---------+---------------------+
| orderid          | amount | _key   | _partition | _offset | _time               |
+------------------+--------+--------+------------+---------+---------------------+
| 9007199254740993 | 1.10   | \\xff01 | 0          | 0       | 1970-01-01T00:00:00 |
| 2                |        | \\xff01 | 0          | 1       | 1970-01-01T00:00:00 |
+------------------+--------+--------+------------+---------+---------------------+";
    assert_eq!(rows, wanted);
    let causes: Vec<String> = broken.iter().map(ToString::to_string).collect();
    assert_eq!(
        causes,
        [
            "\"amount\" isn't a DECIMAL(10,2)",
            "\"orderid\" is missing",
            "several fields match column \"orderid\"",
            "the value isn't valid JSON",
            "the value isn't a JSON object",
        ]
    );
}

#[test]
fn csv_lines_match_columns_by_position() {
    let columns = [
        ("id", ColumnType::Int, true),
        ("name", ColumnType::Text, true),
    ];
    let format = Format::Csv { delimiter: b',' };
    let (rows, broken) = decode(
        schema(format, &columns),
        &["1,\"a, b\"", ",x", "1", "x,y", "1,a\n2,b"],
    );
    assert!(
        rows.contains("| 1  | a, b |") && rows.contains("|    | x    |"),
        "{rows}"
    );
    let causes: Vec<String> = broken.iter().map(ToString::to_string).collect();
    let wanted = [
        "1 fields instead of 2",
        "\"id\" isn't an INT",
        "the value has more than one line",
    ];
    assert_eq!(causes, wanted);
}

#[test]
fn text_is_one_column() {
    let (rows, broken) = decode(
        schema(Format::Text, &[("line", ColumnType::Text, true)]),
        &["a\tb", ""],
    );
    assert!(rows.contains("a\tb") && broken.is_empty(), "{rows}");
}

#[test]
fn a_record_without_a_value_deletes_the_row_of_its_key() {
    let mut schema = schema(
        Format::Json,
        &[
            ("id", ColumnType::BigInt, false),
            ("name", ColumnType::Text, false),
        ],
    );
    schema.primary_key = vec![0];
    let mut decoder = RowDecoder::new(schema);
    let mut outcomes = Vec::new();
    for key in [&b"7"[..], br#"{"id":8}"#, br#""9""#, b"seven"] {
        let key = Some(Bytes::from_static(key));
        outcomes.push(decoder.push(&Record {
            key,
            value: None,
            ..record(0, "")
        }));
    }
    let wrong = DecodeErrorCause::OtherKey {
        columns: "id".to_owned(),
    };
    assert_eq!(outcomes, [Ok(()), Ok(()), Ok(()), Err(wrong)]);
    let changes = decoder.finish().expect("columns of one length");
    let shown = pretty_format_batches(&[changes.rows])
        .expect("printable")
        .to_string();
    assert!(
        shown.contains("| 7  |      |") && shown.contains("| 8  |      |"),
        "{shown}"
    );
    assert_eq!(changes.deleted.true_count(), 3);
}

#[test]
fn debezium_events_change_a_table() {
    let columns = [
        ("id", ColumnType::BigInt, false),
        ("name", ColumnType::Text, false),
    ];
    let mut schema = schema(Format::Debezium, &columns);
    schema.primary_key = vec![0];
    let mut decoder = RowDecoder::new(schema);
    let mut outcomes = Vec::new();
    for event in [
        r#"{"op":"r","before":null,"after":{"id":1,"name":"Ada"}}"#,
        r#"{"schema":{},"payload":{"op":"u","before":{"id":1,"name":"Ada"},"after":{"id":1,"name":"Eve"}}}"#,
        r#"{"op":"d","before":{"id":1,"name":null},"after":null}"#,
        r#"{"op":"t"}"#,
        r#"{"id":1}"#,
    ] {
        outcomes.push(decoder.push(&record(0, event)));
    }
    // Debezium sends a record without a value after each deletion, so that compaction removes the key.
    let key = br#"{"schema":{},"payload":{"id":1}}"#;
    outcomes.push(decoder.push(&Record {
        key: Some(Bytes::from_static(key)),
        value: None,
        ..record(0, "")
    }));
    let (wrong, right) = (Err(DecodeErrorCause::NotChange), Ok(()));
    let truncate = Err(DecodeErrorCause::Truncate);
    let wanted = [&right, &right, &right, &truncate, &wrong, &right];
    assert_eq!(outcomes.iter().collect::<Vec<_>>(), wanted);
    let changes = decoder.finish().expect("columns of one length");
    let deleted: Vec<bool> = changes.deleted.values().iter().collect();
    assert_eq!(deleted, [false, false, true, true]);
}

#[test]
fn debezium_sends_days_and_placeholders() {
    let columns = [
        ("day", ColumnType::Date, true),
        ("note", ColumnType::Text, true),
    ];
    let mut decoder = RowDecoder::declared(schema(Format::Debezium, &columns));
    let mut push = |row| decoder.push(&record(0, &format!(r#"{{"op":"u","after":{row}}}"#)));
    assert_eq!(push(r#"{"day":20000}"#), Ok(()));
    assert!(matches!(
        push(r#"{"day":2147483647}"#),
        Err(DecodeErrorCause::Type { .. })
    ));
    let unsent = push(r#"{"note":"__debezium_unavailable_value"}"#);
    assert!(matches!(unsent, Err(DecodeErrorCause::Unsent { .. })));
    let rows = decoder.finish().expect("a batch").rows;
    let row = mainstem_rows::encode::Cells::new(&rows).and_then(|cells| cells.row(0));
    assert_eq!(row.expect("printable"), ["2024-10-04", ""]);
}

/// The row of a record, or why it has none.
fn shown(decoder: &mut RowDecoder, record: &Record) -> String {
    if let Err(cause) = decoder.push(record) {
        return cause.to_string();
    }
    let rows = decoder.finish().expect("a batch").rows;
    let row = mainstem_rows::encode::Cells::new(&rows).and_then(|cells| cells.row(0));
    row.expect("printable").join("|")
}

#[test]
fn the_schema_in_a_debezium_event_explains_its_values() {
    use ColumnType::{BigInt, Date, Decimal, Text, Timestamp};
    let (decimal, variable) = (
        "org.apache.kafka.connect.data.Decimal",
        "io.debezium.data.VariableScaleDecimal",
    );
    let time = |name| format!("io.debezium.time.{name}");
    let (second, wrong) = ("1970-01-01T00:00:01Z", "\"x\" isn't a TIMESTAMP");
    for (name, value, column_type, wanted) in [
        (decimal, r#""BOI=""#, Decimal(9, 2), "12.50"),
        (decimal, r#""1234""#, Text, "-26588.24"),
        (decimal, "12.5", Decimal(9, 2), "12.50"),
        (variable, r#"{"scale":3,"value":"/w=="}"#, Text, "-0.001"),
        (variable, r#"{"scale":-2,"value":"AQ=="}"#, BigInt, "100"),
        (&time("Date"), "1", Date, "1970-01-02"),
        (&time("Date"), "1", Timestamp, "1970-01-02T00:00:00Z"),
        (&time("Time"), "1", Timestamp, wrong),
        (&time("Timestamp"), "1000", Timestamp, second),
        (&time("MicroTimestamp"), "1000000", Timestamp, second),
        (&time("NanoTimestamp"), "1000000000", Timestamp, second),
        (
            &time("Timestamp"),
            "9223372036825200000",
            Timestamp,
            "infinity",
        ),
        (&time("MicroTime"), "86400000000", Text, "24:00:00"),
        (&time("MicroTime"), "-3020398500000", Text, "-838:59:58.5"),
        (&time("Time"), "1500", Text, "00:00:01.5"),
    ] {
        let mut table = schema(Format::Debezium, &[("x", column_type, false)]);
        table.primary_key = vec![0];
        let mut decoder = RowDecoder::declared(table);
        let row = format!(
            r#"{{"field":"after","type":"struct","fields":[{{"field":"X","name":"{name}","parameters":{{"scale":"2"}}}}]}}"#
        );
        let event = format!(
            r#"{{"schema":{{"fields":[{row}]}},"payload":{{"op":"c","after":{{"X":{value}}}}}}}"#
        );
        assert_eq!(shown(&mut decoder, &record(0, &event)), wanted);
        if wanted != wrong {
            let key = Some(format!(r#"{{"schema":{row},"payload":{{"X":{value}}}}}"#).into());
            assert_eq!(
                shown(
                    &mut decoder,
                    &Record {
                        key,
                        value: None,
                        ..record(0, "")
                    }
                ),
                wanted
            );
        }
    }
}

#[test]
fn cloudevents_headers_fill_missing_fields() {
    let columns = [
        ("event_id", ColumnType::Text, false),
        ("event_time", ColumnType::Timestamp, true),
        ("ce_type", ColumnType::Text, true),
    ];
    let mut decoder = RowDecoder::declared(schema(Format::Json, &columns));
    let headers = [
        ("ce_id", "a"),
        ("ce_time", "2026-01-31T13:00:00+01:00"),
        ("ce_type", "paid"),
    ];
    for (value, id) in [("{}", "a"), (r#"{"event_id":"b"}"#, "b")] {
        let headers = headers
            .map(|(name, value)| (name.into(), Some(value.into())))
            .into();
        let found = shown(
            &mut decoder,
            &Record {
                headers,
                ..record(0, value)
            },
        );
        assert_eq!(found, format!("{id}|2026-01-31T12:00:00Z|paid"));
    }
}

#[test]
fn each_avro_record_is_read_with_its_own_schema() {
    let mut topic = schema(Format::AVRO, &[("n", ColumnType::BigInt, true)]);
    let fallback = Fallback {
        aliases: vec!["old".to_owned()],
        default: Some("7".to_owned()),
    };
    topic.fallbacks.insert("n".to_owned(), fallback);
    let mut decoder = RowDecoder::declared(topic.clone());
    for (id, field) in (1..).zip([
        r#""name":"N","type":["null","long"]"#,
        r#""name":"old","type":"int""#,
        r#""name":"new","aliases":["n"],"type":"long""#,
        r#""name":"other","type":"long""#,
    ]) {
        let text = format!(r#"{{"type":"record","name":"R","fields":[{{{field}}}]}}"#);
        let writer = Schema::parse(SchemaType::Avro, &text, &[]).expect("a schema");
        decoder.writers.insert(&topic, i32::into(id), writer.into());
    }
    for (value, wanted) in [
        ("\0\0\0\0\x01\x02\x02", "1"),
        ("\0\0\0\0\x01\0", ""),
        ("\0\0\0\0\x02\x04", "2"),
        ("\0\0\0\0\x03\x06", "3"),
        ("\0\0\0\0\x04\x08", "7"),
        ("\0\0\0\0\x01\x02", "the value doesn't fit schema id 1"),
        (
            "\0\0\0\0\x05",
            "the registry has no usable schema with id 5",
        ),
        (
            "{}",
            "the value doesn't start with a schema id, and no header has one",
        ),
    ] {
        assert_eq!(
            shown(&mut decoder, &record(0, value)).split(':').next(),
            Some(wanted)
        );
    }
}

#[tokio::test]
async fn an_unreachable_registry_is_a_reason_to_retry() {
    let registry = Registry::new(ClusterOptions {
        bootstrap: "127.0.0.1:0".to_owned(),
        timeout: Duration::from_millis(10),
        ..ClusterOptions::default()
    });
    let mut decoder = RowDecoder::new(schema(Format::AVRO, &[]));
    let prepared = decoder
        .prepare(&registry, &[record(0, "\0\0\0\0\x01")])
        .await;
    assert!(job_error(prepared.expect_err("nothing listens")).is_retriable());
}

#[test]
fn a_value_with_a_schema_id_asks_for_another_format() {
    for format in [Format::Json, Format::Debezium] {
        let topic = schema(format, &[("id", ColumnType::Int, true)]);
        assert_eq!(
            decode(topic, &["\0\0\0\0\x01\x02"]).1,
            [DecodeErrorCause::HasSchemaId]
        );
    }
}

#[test]
fn a_field_of_a_wide_object_is_compared_with_few_columns() {
    use super::json::{COMPARISONS, Fields, Names};
    let columns: Vec<String> = (0..1000).map(|at| format!("c{at}")).collect();
    let names = Names::new(columns.iter().map(String::as_str));
    let object: Vec<String> = (0..1000)
        .rev()
        .map(|at| format!(r#""C{at}":"c{at}""#))
        .collect();
    let object = format!("{{{}}}", object.join(","));
    COMPARISONS.set(0);
    let found = Fields::parse(object.as_bytes())
        .unwrap()
        .find(&names)
        .unwrap();
    assert!((1000..=12_000).contains(&COMPARISONS.get()));
    assert_eq!(found.len(), columns.len());
    for (scalar, column) in found.iter().zip(&columns) {
        assert!(
            matches!(scalar, Some(super::Scalar::Text(text)) if text == column),
            "{column}"
        );
    }
}

mod declared;
