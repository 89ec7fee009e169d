//! Files without a real store. `interop/connect/check_s3.py` uploads them, and other programs read them.

use std::collections::BTreeMap;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use mainstem_plugin::{Datum, Field, Guarantee, Kind, Schema, Value, logical};
use parquet::arrow::arrow_reader::ParquetRecordBatchReader;

use super::format::{AVRO, JSON, PARQUET};
use super::partitioner::{DAILY, DEFAULT, FIELD, HOURLY, Partitioner, TIME};
use super::*;
use crate::fixtures::{self, origin, record};

/// The ids in each file, by directory and base offset.
type Bucket = BTreeMap<(String, i64), Vec<i64>>;

const RECORDS: i64 = 30;
/// Parquet can't hold the timestamp of this record.
const MISFIT: i64 = 8;

fn configure(partitioner: &str, options: &str) -> Config {
    fixtures::config(
        &CONNECTOR,
        &format!(
            "s3.bucket.name=b flush.size=5 format.class={JSON} partitioner.class={partitioner} {options}"
        ),
    )
}

/// The schema changes twice, the time goes back and forth, and every eleventh record is a tombstone.
fn event(id: i64) -> Record {
    let int = |name| Field::new(name, Schema::new(Kind::Int64));
    let at = Field::new("at", Schema::logical(Kind::Int64, logical::TIMESTAMP));
    let schema =
        Schema::new(Kind::Struct(vec![int("id"), int("group"), at])).named(format!("V{}", id / 14));
    let fields = [id, id * id % 3, if id == MISFIT { i64::MAX / 2 } else { 0 }];
    let value = if id % 11 == 10 {
        Value::Null
    } else {
        Value::Struct(fields.map(Value::Int).into())
    };
    Record {
        topic: "t".into(),
        timestamp: Some(id * 7 % 13),
        value: Datum::new(schema, value),
        ..Record::default()
    }
}

fn read_ids(format: &str, bytes: Vec<u8>) -> Vec<i64> {
    let id = |row: serde_json::Value| row["id"].as_i64().unwrap();
    match format {
        JSON => serde_json::Deserializer::from_slice(&bytes)
            .into_iter()
            .map(|row| id(row.unwrap()))
            .collect(),
        AVRO => apache_avro::Reader::new(&bytes[..])
            .unwrap()
            .map(|row| id(row.unwrap().try_into().unwrap()))
            .collect(),
        _ => ParquetRecordBatchReader::try_new(bytes::Bytes::from(bytes), 100)
            .unwrap()
            .flat_map(|batch| {
                batch.unwrap()["id"]
                    .as_primitive::<Int64Type>()
                    .values()
                    .to_vec()
            })
            .collect(),
    }
}

/// Commits after every `step` records, and crashes after `uploads`. Returns the committed position.
fn run(config: &Config, bucket: &mut Bucket, start: i64, step: i64, mut uploads: usize) -> i64 {
    let (mut spans, mut position) = (Spans::new(config).unwrap(), start);
    for offset in start..RECORDS {
        assert_eq!(
            spans.put(&origin(offset), event(offset), 0).is_err(),
            offset % 11 == 10
        );
        if (offset + 1) % step != 0 {
            continue;
        }
        assert!(
            spans
                .settle()
                .iter()
                .all(|(origin, _)| origin.offset == MISFIT)
        );
        for (directory, file) in spans.take_complete(0) {
            let ids = read_ids(config.text("format.class"), file.content.finish().unwrap());
            bucket.insert((directory, file.base_offset), ids);
            uploads -= 1;
            if uploads == 0 {
                return position;
            }
        }
        spans.spill(0).unwrap();
        position = spans.held().first().map_or(offset + 1, |held| held.next);
    }
    position
}

#[test]
fn a_crash_after_any_upload_gives_the_same_files() {
    for format in [JSON, AVRO, PARQUET] {
        let config = configure(
            FIELD,
            &format!(
                "format.class={format} avro.codec=deflate partition.field.name=group rotate.interval.ms=8"
            ),
        );
        let mut expected = Bucket::new();
        let end = run(&config, &mut expected, 0, RECORDS, usize::MAX);
        let mut ids = Vec::from_iter(expected.values().flatten().copied());
        ids.sort_unstable();
        assert!(end >= 28);
        assert_eq!(
            ids,
            Vec::from_iter(
                (0..end).filter(|id| id % 11 != 10 && (format, *id) != (PARQUET, MISFIT))
            )
        );
        for uploads in 1..=expected.len() {
            let mut bucket = Bucket::new();
            let position = run(&config, &mut bucket, 0, 1, uploads);
            run(&config, &mut bucket, position, 3, usize::MAX);
            assert_eq!(bucket, expected, "{format}, crash after {uploads}");
        }
    }
}

#[test]
fn seconds_in_the_time_field_give_a_warning() {
    let options = "timestamp.extractor=RecordField timestamp.field=at";
    let daily = "io.confluent.connect.storage.partitioner.DailyPartitioner";
    let mut spans = Spans::new(&configure(daily, options)).unwrap();
    for (offset, at, warns) in [(0, 1_769_860_800_000_i64, false), (1, 1_769_860_800, true)] {
        let record = fixtures::record("null", &format!(r#"{{"at":{at}}}"#));
        spans.put(&origin(offset), record, 0).unwrap();
        assert_eq!(spans.doubts.warning(None).is_some(), warns);
    }
}

#[test]
fn directories() {
    let cases = [
        (DEFAULT, "", "1", Some("partition=3")),
        (FIELD, "", r#""../é 5%""#, Some("a.b=..%2Fé 5%25")),
        (FIELD, "", "null", Some("a.b=null")),
        (FIELD, "", "[]", None),
        (HOURLY, "", "-1", Some("year=1969/month=12/day=31/hour=23")),
        (
            HOURLY,
            "timezone=Asia/Kolkata",
            "1800000",
            Some("year=1970/month=01/day=01/hour=06"),
        ),
        // Summer time starts on this day.
        (
            DAILY,
            "timezone=Europe/Berlin",
            r#""2026-03-29T12:00:00Z""#,
            Some("year=2026/month=03/day=29"),
        ),
        (DAILY, "", "9223372036854775807", None),
        (DAILY, "", r#""yesterday""#, None),
        (
            TIME,
            "path.format=YYYY/HHmm/ partition.duration.ms=900000",
            r#""2025-12-31T10:29:59""#,
            Some("2025/1015"),
        ),
    ];
    for (class, options, value, expected) in cases {
        let options = format!(
            "partition.field.name=a.b timestamp.extractor=RecordField timestamp.field=a.b {options}"
        );
        let partitioner = Partitioner::new(&configure(class, &options)).unwrap();
        let (record, mut path) = (
            record("null", &format!(r#"{{"a":{{"b":{value}}}}}"#)),
            String::new(),
        );
        let result = partitioner
            .time(&record, 0)
            .and_then(|time| partitioner.directory(&record, 3, time, &mut path));
        assert_eq!(
            result.ok().map(|()| path),
            expected.map(|path| format!("topics/t/{path}"))
        );
    }
}

#[test]
fn the_clock_weakens_the_guarantee() {
    let cases = [
        (DEFAULT, "rotate.interval.ms=1", Guarantee::ExactlyOnce),
        (
            DEFAULT,
            "rotate.interval.ms=1 timestamp.extractor=Wallclock",
            Guarantee::AtLeastOnce,
        ),
        (
            DEFAULT,
            "rotate.schedule.interval.ms=1",
            Guarantee::AtLeastOnce,
        ),
        (HOURLY, "", Guarantee::AtLeastOnce),
        (HOURLY, "timestamp.extractor=Record", Guarantee::ExactlyOnce),
    ];
    for (class, options, expected) in cases {
        assert_eq!(
            config::guarantee(&configure(class, options)),
            expected,
            "{class} {options}"
        );
    }
}

#[test]
fn the_schedule_ends_a_quiet_span() {
    let mut spans = Spans::new(&configure(DEFAULT, "rotate.schedule.interval.ms=1000")).unwrap();
    spans.put(&origin(0), event(0), 1700).unwrap();
    assert_eq!(
        [1999, 2000].map(|now| spans.take_complete(now).len()),
        [0, 1]
    );
    assert_eq!(spans.held(), []);
}

#[test]
fn parquet_infers_the_columns_of_a_whole_file() {
    let wide = Vec::from_iter((0..1000).map(|at| format!("'{at}':1"))).join(",");
    let wide = format!("{{'a':1}} {{{wide}}} {{'a':2}}");
    let cases: [(&str, &str, &[i64]); 7] = [
        (
            "{'a':1,'b':0.5,'c':1} {'a':'007','b':'1.10','c':'7'}",
            "{a: 1, b: 0.5, c: 1} {a: 007, b: 1.10, c: 7}",
            &[],
        ),
        (
            "{'a':9007199254740993} {'a':0.5}",
            "{a: 9007199254740993} {a: 0.5}",
            &[],
        ),
        (
            "{'a':1,'b':null} {'a':0.5,'b':{'c':['\\n']}}",
            "{a: 1.0, b: } {a: 0.5, b: {c: [\n]}}",
            &[],
        ),
        (
            "{'a':1,'b':1} {'a':'x','b':0.5} {'a':[2]}",
            "{a: 1, b: 1.0} {a: x, b: 0.5} {a: [2], b: }",
            &[],
        ),
        (
            "{'a':{},'b':1} {'a':true}",
            "{b: 1, a: {}} {b: , a: true}",
            &[],
        ),
        ("7 {'a':null} {'a':1} {}", "{a: 1} {a: }", &[0, 1]),
        (&wide, "{a: 1} {a: 2}", &[1]),
    ];
    let options = format!("format.class={PARQUET} rotate.schedule.interval.ms=1");
    for (values, expected, expected_refused) in cases {
        let mut spans = Spans::new(&configure(DEFAULT, &options)).unwrap();
        let mut refused = Vec::new();
        for (offset, value) in (0..).zip(values.replace('\'', "\"").split(' ')) {
            if spans
                .put(&origin(offset), record("null", value), 0)
                .is_err()
                || !spans.settle().is_empty()
            {
                refused.push(offset);
            }
            spans.spill(0).unwrap();
        }
        let file = spans.take_complete(1).remove(0).1.content.finish().unwrap();
        let mut batches = ParquetRecordBatchReader::try_new(bytes::Bytes::from(file), 100).unwrap();
        let rows = fixtures::show(&batches.next().unwrap().unwrap()).join(" ");
        assert_eq!((&*rows, &*refused), (expected, expected_refused));
    }
}

#[tokio::test]
async fn an_upload_replaces_only_its_own_object() {
    const USUAL: &str = "0000000000.json";
    const WITH_ID: &str = "0000000000%2Bid.json";
    // The response about the usual name, and the name of the upload.
    for (found, wanted) in [
        ("404 X", Some(USUAL)),
        ("200 X\r\nx-amz-meta-topic-id: id", Some(USUAL)),
        (
            "200 X\r\nx-amz-meta-topic-id: id\r\nx-amz-meta-last-offset: 9",
            None,
        ),
        ("200 X\r\nx-amz-meta-topic-id: earlier", Some(WITH_ID)),
        ("200 X", Some(WITH_ID)),
        ("403 X", None),
    ] {
        let (url, requests) = fixtures::serve(move |request| {
            let (status, body) = match request.head.split(' ').next() {
                Some("HEAD") if request.head.contains(USUAL) => (found, ""),
                Some("HEAD") => ("404 X", ""),
                _ => ("200 X", "<ListBucketResult></ListBucketResult>"),
            };
            let headers = "etag: 1\r\nlast-modified: Thu, 01 Jan 2026 00:00:00 GMT";
            (format!("{status}\r\n{headers}"), body.to_owned())
        })
        .await;
        let options = format!(
            "s3.bucket.name=b flush.size=1 format.class={JSON} store.url={url} s3.region=us-east-1 aws.access.key.id=id aws.secret.access.key=secret"
        );
        let mut sink = fixtures::sink(&CONNECTOR, &options).await;
        let stored = fixtures::store(&mut *sink, [record("null", "1")]).await;
        assert_eq!(stored.is_err(), found == "403 X", "{found}: {stored:?}");
        let requests = requests.lock().unwrap();
        let upload = requests.iter().find(|it| it.head.starts_with("PUT"));
        let name = upload.map(|it| {
            [USUAL, WITH_ID]
                .into_iter()
                .find(|name| it.head.contains(name))
                .expect(&it.head)
        });
        assert_eq!(name, wanted, "{found}");
    }
}
