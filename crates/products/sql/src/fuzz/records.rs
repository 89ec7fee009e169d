//! Damages JSON records and Debezium's events. Then decodes them, and proposes columns for them.

use bytes::Bytes;
use mainstem_client::Record;
use mainstem_dialect::computed::parse;
use mainstem_rows::encode::Cells;
use mainstem_rows::schema::TopicSchema;
use mainstem_stdx::SeededRng;
use mainstem_syntax::statement::Statement;
use mainstem_views::decode::RowDecoder;

use super::{below, drive, pick, shuffle};
use crate::define::proposal;

const COLUMNS: &str = "id BIGINT, n INT, ok BOOLEAN, v DOUBLE, m DECIMAL(38,2), w NUMERIC(38,10), x TEXT, day DATE, ts TIMESTAMP";
const ROW: &str = r#"{"id":1,"n":2,"ok":true,"v":1.5,"m":"12.50","w":3,"x":{"a":[1]},"day":"2026-01-31","ts":"1970-01-01T08:00:00Z"}"#;
/// The same with the types that [`FIELDS`] name.
const TYPED_ROW: &str =
    r#"{"id":1,"m":"BOI=","w":{"scale":3,"value":"/w=="},"x":1500,"day":20000,"ts":1000}"#;
const FIELDS: &str = r#"[{"field":"id","type":"int64"},
    {"field":"m","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2","connect.decimal.precision":"9"}},
    {"field":"w","name":"io.debezium.data.VariableScaleDecimal"},{"field":"x","name":"io.debezium.time.Time"},
    {"field":"day","name":"io.debezium.time.Date"},{"field":"ts","name":"io.debezium.time.Timestamp"}]"#;

const EDGES: &str = r#"null true [] {} 0 -1 -0.0 255 2147483647 -2147483648 9223372036854775807 -9223372036854775808 1e400 1e-400
    1e2147483647 1e-2147483648 0e99999999999999999999 170141183460469231731687303715884105728 "" "é" "\ud800" "\u0000" "-" "1e" "NaN" "255"
    "2147483647" "-2147483648" "gAAAAAAAAAAAAAAAAAAAAA==" "/////////////////////////w==" "9999-12-31T23:59:60-25:59" "-009999-01-01"
    "0000-01-01T00:00:00+25:59" "d" "__debezium_unavailable_value" "io.debezium.time.NanoTimestamp" "io.debezium.time.MicroTime""#;

/// Each topic, with the key and the value of a record that fits it.
fn samples() -> Vec<(TopicSchema, [String; 2])> {
    let source = format!("SOURCE t ({COLUMNS}, WATERMARK FOR ts AS ts - INTERVAL '1' DAY)");
    let table = format!("TABLE t ({COLUMNS}, PRIMARY KEY (id))");
    let debezium = format!("{table} WITH (format = 'debezium')");
    let row = format!(r#"{{"field":"after","type":"struct","fields":{FIELDS}}}"#);
    let typed_key = format!(r#"{{"schema":{row},"payload":{{"id":1}}}}"#);
    let typed =
        format!(r#"{{"schema":{{"fields":[{row}]}},"payload":{{"op":"c","after":{TYPED_ROW}}}}}"#);
    let key = r#"{"id":1}"#;
    let samples = [
        (&source, "1", ROW.to_owned()),
        (&table, key, ROW.to_owned()),
        (
            &debezium,
            key,
            format!(r#"{{"op":"u","before":null,"after":{ROW}}}"#),
        ),
        (&debezium, key, format!(r#"{{"op":"d","before":{ROW}}}"#)),
        (&debezium, &typed_key, typed),
    ];
    let samples = samples.map(|(topic, key, value)| {
        match parse(&format!("CREATE {topic}"))
            .unwrap()
            .remove(0)
            .statement
        {
            Statement::CreateTopic { schema, .. } => (schema, [key.to_owned(), value]),
            other => panic!("{other:?}"),
        }
    });
    samples.into()
}

/// Replaces values by extreme ones. Some results are no JSON any more.
pub(super) fn damaged(rng: &mut SeededRng, json: &str) -> Bytes {
    let edges: Vec<&str> = EDGES.split_whitespace().collect();
    let mut parts: Vec<String> = json
        .split_inclusive([',', '}'])
        .map(str::to_owned)
        .collect();
    for _ in 0..rng.below(3) {
        let at = below(rng, parts.len());
        if let Some(colon) = parts[at].rfind("\":") {
            let value = colon + 2..parts[at].len() - 1;
            parts[at].replace_range(value, pick::<&str>(rng, &edges));
        }
    }
    if rng.is_one_in(5) {
        shuffle(rng, &mut parts);
    }
    let mut bytes = parts.concat().into_bytes();
    match rng.below(10) {
        0 => shuffle(rng, &mut bytes),
        1 => bytes.insert(below(rng, bytes.len()), rng.bits().to_le_bytes()[0]),
        _ => {}
    }
    bytes.into()
}

#[test]
fn no_record_makes_the_decoder_panic() {
    let samples = samples();
    let input = |rng: &mut SeededRng| {
        let sample = below(rng, samples.len());
        let [key, value] = &samples[sample].1;
        let record = Record {
            topic: "t".into(),
            partition: 0,
            offset: 0,
            growths: 0,
            timestamp: *pick(rng, &[0, -1, i64::MAX, i64::MIN]),
            key: (!rng.is_one_in(8)).then(|| damaged(rng, key)),
            value: (!rng.is_one_in(8)).then(|| damaged(rng, value)),
            headers: Vec::new(),
        };
        (sample, record)
    };
    drive(2000, input, |(sample, record)| {
        let values = record.value.as_slice();
        let changes = proposal::for_changes("t", "t", values, record.key.as_deref());
        parse(&proposal::for_values("t", "t", values, values, Default::default()).statement)
            .unwrap();
        parse(&changes.map(|table| table.statement).unwrap_or_default()).unwrap();
        let mut decoder = RowDecoder::new(samples[*sample].0.clone());
        let is_row = decoder.push(record).is_ok();
        let rows = decoder.finish().unwrap().rows;
        assert_eq!(rows.num_rows(), usize::from(is_row));
        is_row && Cells::new(&rows).and_then(|cells| cells.json(0)).is_ok()
    });
}
