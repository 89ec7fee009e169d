//! Checks which rows or causes records give.

use bytes::Bytes;
use datafusion::arrow::util::pretty::pretty_format_batches;
use mainstem_client::Record;

use super::{Cause, Decoder};
use crate::schema::{Column, ColumnType, Format, TimestampUnit, TopicSchema};

fn schema(format: Format, columns: &[(&str, ColumnType, bool)]) -> TopicSchema {
    let column = |(name, column_type, nullable): &(&str, ColumnType, bool)| Column {
        name: (*name).to_owned(),
        column_type: *column_type,
        nullable: *nullable,
    };
    TopicSchema {
        topic: "t".to_owned(),
        format,
        time_unit: TimestampUnit::Milliseconds,
        columns: columns.iter().map(column).collect(),
        primary_key: Vec::new(),
    }
}

fn record(offset: i64, value: &str) -> Record {
    Record {
        topic: "t".into(),
        partition: 0,
        offset,
        timestamp: 0,
        key: Some(Bytes::from_static(b"\xff\x01")),
        value: Some(Bytes::copy_from_slice(value.as_bytes())),
        headers: Vec::new(),
    }
}

fn decode(schema: TopicSchema, values: &[&str]) -> (String, Vec<Cause>) {
    let mut decoder = Decoder::new(schema);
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
    let mut decoder = Decoder::new(schema);
    let mut outcomes = Vec::new();
    for key in [&b"7"[..], br#"{"id":8}"#, br#""9""#, b"seven"] {
        let key = Some(Bytes::from_static(key));
        outcomes.push(decoder.push(&Record {
            key,
            value: None,
            ..record(0, "")
        }));
    }
    let wrong = Cause::OtherKey {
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
    let mut decoder = Decoder::new(schema);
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
    let (wrong, right) = (Err(Cause::NotChange), Ok(()));
    let wanted = [&right, &right, &right, &wrong, &wrong, &right];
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
    let mut decoder = Decoder::declared(schema(Format::Debezium, &columns));
    let mut push = |row| decoder.push(&record(0, &format!(r#"{{"op":"u","after":{row}}}"#)));
    assert_eq!(push(r#"{"day":20000}"#), Ok(()));
    assert!(matches!(
        push(r#"{"day":2147483647}"#),
        Err(Cause::Type { .. })
    ));
    let unsent = push(r#"{"note":"__debezium_unavailable_value"}"#);
    assert!(matches!(unsent, Err(Cause::Unsent { .. })));
    let rows = decoder.finish().expect("a batch").rows;
    let row = crate::encode::Cells::new(&rows).and_then(|cells| cells.row(0));
    assert_eq!(row.expect("printable"), ["2024-10-04", ""]);
}
