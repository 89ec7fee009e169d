//! Compares the fast paths with the plain ones: the rows, errors and doubts of the decoder, and the bytes of the encoder.

use std::sync::Arc;

use bytes::Bytes;
use mainstem_client::Record;
use mainstem_dialect::computed::parse;
use mainstem_rows::encode::Cells;
use mainstem_rows::schema::{Format, TopicSchema};
use mainstem_schema::{Schema, SchemaType, wire};
use mainstem_stdx::SeededRng;
use mainstem_syntax::statement::Statement;
use mainstem_views::decode::RowDecoder;

use super::records::damaged;
use super::{below, drive, pick, shuffle};

/// A field's type in Avro and in Protobuf, the types of columns for it, and its values. `#` is any digit, and `~` a space.
const KINDS: [[&str; 4]; 18] = [
    [
        r#"{"type":"record","name":"N@","fields":[{"name":"x","type":["null","long"]},{"name":"y","type":{"type":"array","items":"string"}}]}"#,
        "N",
        "ROW<x~INT,y~ARRAY<TEXT>> ROW<x~DOUBLE,y~TEXT> ROW<x~BIGINT> ROW<y~ARRAY<TEXT>,x~INT> ROW<z~INT,y~ARRAY<TEXT>> MAP<TEXT,TEXT>",
        r##"{"x":#,"y":[]} {"x":214748364#,"y":["#","\n"]} {"x":null,"y":["__debezium_unavailable_value"]} {"x":#,"y":null}"##,
    ],
    [
        r#"{"type":"map","values":["null","double"]}"#,
        "map<string,double>",
        "MAP<TEXT,DOUBLE> MAP<INT,DOUBLE> MAP<TEXT,DECIMAL(4,2)> ROW<x~DOUBLE>",
        r##"{} {"x":#.#} {"1#":#,"#":-0.0,"#":null} {"\u00e#":1e#,"x":"NaN"}"##,
    ],
    [
        r#"{"type":"array","items":"string"}"#,
        "repeated string",
        "ARRAY<TEXT> ARRAY<TEXT> ARRAY<TIMESTAMP>",
        r#"[] ["2026-01-3#T00:00:00Z"] ["","é#"] ["b68a35a7-17ad-35b3-af2a-ae46edb4545a"] [null] [#]"#,
    ],
    [
        r#"{"type":"long","connect.name":"io.debezium.time.NanoTimestamp"}"#,
        "int64",
        "TIMESTAMP TIMESTAMP BIGINT",
        "0 -1### 1##############000 17#################",
    ],
    [
        r#""bytes""#,
        "bytes",
        "DECIMAL(4,2) DECIMAL(30,3) DECIMAL(9,1)",
        r#""Aw==" "/#8=" "A###" "f#########8=" "A###########" "Ax==" """#,
    ],
    [
        r#""string""#,
        "string",
        "ROW<x~INT,y~TEXT> ROW<x~BIGINT,y~TIMESTAMP> ROW<x~BOOLEAN,y~DOUBLE>",
        r#"{"x":214748364#,"y":"\u00e#"} ~{"x":-#,~"y":"2026-01-3#~00:00:00.#"~} {"x":true,"y":null} {"x":#} {"y":"","x":0#} {"x":1,"y":null,"x":2}"#,
    ],
    [
        r#""long""#,
        "int64",
        "BIGINT INT DOUBLE DECIMAL(4,2) DECIMAL(38,20) TIMESTAMP DATE BOOLEAN",
        "# -# 1## 0# 214748364# 17########### 2026013# 9############### -922337203685477580#",
    ],
    [
        r#""int""#,
        "uint64",
        "BIGINT DECIMAL(19,0)",
        "# 1######## 1844674407370955161#",
    ],
    [
        r#""double""#,
        "double",
        "DOUBLE DECIMAL(12,3) TIMESTAMP",
        r#"#.# -0.0 -#.### 0.00000############# 1#######.######## #.#e## #e-3## "NaN" 1."#,
    ],
    [
        r#""float""#,
        "float",
        "DOUBLE",
        r#"#.# 1####.#### "-Infinity""#,
    ],
    [
        r#"{"type":"bytes","logicalType":"decimal","precision":30,"scale":2}"#,
        "confluent.type.Decimal",
        "DECIMAL(4,2) DECIMAL(38,4) DECIMAL(9,1) DOUBLE BIGINT",
        "#.## -0.0# 10#.#0 99.9# -9################.## #.00",
    ],
    [
        r#""boolean""#,
        "google.protobuf.BoolValue",
        "BOOLEAN",
        "true false",
    ],
    [
        r#""string""#,
        "string",
        "TEXT BIGINT DOUBLE",
        r####""#" "0#" "" "é😀" "a\"\n\u00e#" "~###" "__debezium_unavailable_value""####,
    ],
    [
        r#"{"type":"enum","name":"E@","symbols":["A","B"]}"#,
        "E",
        "TEXT",
        r#""A" "B" 7"#,
    ],
    [
        r#"{"type":"long","logicalType":"timestamp-micros"}"#,
        "google.protobuf.Timestamp",
        "TIMESTAMP TIMESTAMP DATE",
        TIMES,
    ],
    [
        r#"{"type":"long","logicalType":"local-timestamp-nanos"}"#,
        "string",
        "TIMESTAMP",
        TIMES,
    ],
    [
        r#"{"type":"int","logicalType":"date"}"#,
        "google.type.Date",
        "DATE TIMESTAMP",
        r#""19##-0#-2#" "000#-01-01" "9999-12-3#" 293289#"#,
    ],
    [
        r#"{"type":"array","items":"long"}"#,
        "repeated int64",
        "TEXT ARRAY<INT> ARRAY<DOUBLE> ARRAY<TIMESTAMP>",
        r#"[] [#,~1#] [0#] {"a":[null]} [#,] [95,95,100,101,98,101,122,105,117,109,95,117,110,97,118,97,105,108,97,98,108,101,95,118,97,108,117,101]"#,
    ],
];
const TIMES: &str = r#""20##-0#-2#T1#:5#:0#Z" "19##-02-29~2#:00:00.###" "196#-12-31T23:59:59.######Z" "2026-01-3#T00:#0:#0.#" "000#-01-01T00:00:00Z"
    "9999-12-3#T23:59:59Z" "2026-01-01T00:00:00.00000###Z" "2026-01-01T00:00:00+0#:00" "2026-01-01T00:00:00.Z""#;
const EVENT: &str = r#"{"type":"record","name":"Envelope","fields":[{"name":"before","type":["null",@]},{"name":"after","type":["null","R"]},
    {"name":"source","type":{"type":"map","values":"long"}},{"name":"op","type":"string"}]}"#;
/// A header can stand in for the last one.
const NAMES: [&str; 3] = ["a", "b", "ce_x"];

#[derive(Debug)]
struct Case {
    topic: TopicSchema,
    writers: Vec<(SchemaType, String)>,
    records: Vec<Record>,
}

fn word<'a>(rng: &mut SeededRng, words: &'a str) -> &'a str {
    pick::<&str>(rng, &Vec::from_iter(words.split_whitespace()))
}

fn topic(rng: &mut SeededRng, kinds: [[&str; 4]; 3]) -> TopicSchema {
    let [a, b, c] = kinds.map(|kind| {
        if rng.is_one_in(5) {
            "TEXT".to_owned()
        } else {
            word(rng, kind[2]).replace('~', " ")
        }
    });
    let (kind, more) = match rng.below(8) {
        0 | 1 if a == "TIMESTAMP" => (
            "SOURCE",
            ", WATERMARK FOR a AS a - INTERVAL '1' DAY".to_owned(),
        ),
        0 | 1 | 5 if !a.contains('<') && a != "DOUBLE" => ("TABLE", ", PRIMARY KEY (a)".to_owned()),
        2 => ("SOURCE", format!(", b {b} NOT NULL")),
        3 | 4 => ("SOURCE", String::new()),
        _ => ("SOURCE", format!(", b {b}")),
    };
    let options = pick(
        rng,
        &[
            "",
            "",
            "",
            "WITH (null = '1')",
            "WITH (timestamp.unit = 'seconds')",
        ],
    );
    let create = format!("CREATE {kind} t (a {a}, ce_x {c}{more}) {options}");
    match parse(&create).unwrap().remove(0).statement {
        Statement::CreateTopic { schema, .. } => schema,
        other => panic!("{other:?}"),
    }
}

fn writer(format: SchemaType, fields: &[(&str, [&str; 4])]) -> String {
    if format == SchemaType::Avro {
        let fields = fields.iter().map(|(name, [avro, ..])| {
            format!(r#"{{"name":"@","type":["null",{avro}]}}"#).replace('@', name)
        });
        return format!(
            r#"{{"type":"record","name":"R","fields":[{}]}}"#,
            Vec::from_iter(fields).join(",")
        );
    }
    let imports = [
        "confluent/type/decimal",
        "google/protobuf/timestamp",
        "google/protobuf/wrappers",
        "google/type/date",
    ];
    let imports = imports
        .map(|file| format!("import '{file}.proto';"))
        .concat();
    let fields = fields
        .iter()
        .zip(1..)
        .map(|((name, kind), at)| format!("{} {name} = {at};", kind[1]));
    let fields = String::from_iter(fields);
    format!(
        "syntax = 'proto3'; {imports} message M {{ {fields} }} message N {{ int64 x = 1; repeated string y = 2; }} enum E {{ A = 0; B = 1; }}"
    )
}

fn object(rng: &mut SeededRng, fields: &[(&str, [&str; 4])]) -> String {
    let member = |(name, kind): &(&str, [&str; 4])| {
        let name = if rng.is_one_in(30) {
            word(rng, r"A \u0061 payload other")
        } else {
            name
        };
        let value = if rng.is_one_in(8) {
            "null"
        } else {
            word(rng, kind[3])
        };
        format!("\"{name}\"{}{value}", word(rng, ": : : :~ ~:"))
    };
    let mut members = Vec::from_iter(fields.iter().map(member));
    if rng.is_one_in(6) {
        shuffle(rng, &mut members);
    }
    filled(rng, &format!("{{{}}}", members.join(",")))
}

fn filled(rng: &mut SeededRng, text: &str) -> String {
    let fill = |letter| match letter {
        '#' => char::from_digit(rng.below(10), 10).unwrap(),
        '~' => ' ',
        other => other,
    };
    text.chars().map(fill).collect()
}

/// Puts a row into a change event if the format has them, and then into an envelope if there is a schema.
fn wrapped(
    rng: &mut SeededRng,
    fields: &[(&str, [&str; 4])],
    format: Format,
    schema: Option<&str>,
) -> String {
    let mut json = object(rng, fields);
    if format.is_debezium() {
        let before = [object(rng, fields), json.clone(), "null".to_owned()];
        let (before, op) = (
            pick(rng, &before),
            word(rng, "c c c c c r r r r u u u u u d d d t"),
        );
        let odd = rng.is_one_in(20).then(|| {
            word(
                rng,
                r#","op":"d" ,"after":null ,"payload":{} ,"schema":{} ,"#,
            )
        });
        json = format!(
            r#"{{"before":{before},"after":{json},"source":{{"ts_ms":1}},"op":"{op}"{}}}"#,
            odd.unwrap_or_default()
        );
    }
    match schema {
        Some(schema) => {
            let more = if rng.is_one_in(20) { r#","b":{}"# } else { "" };
            format!(r#"{{"schema":{schema},"payload":{json}{more}}}"#)
        }
        None => json,
    }
}

/// The schemas of two versions of the value, and that of the key.
fn writers(
    format: Format,
    [first, second]: [&[(&str, [&str; 4])]; 2],
) -> Vec<(SchemaType, String)> {
    let Some(kind) = format.schema_type() else {
        return Vec::new();
    };
    let value = |fields| match format.is_debezium() {
        true => EVENT.replace('@', &writer(kind, fields)),
        false => writer(kind, fields),
    };
    [value(first), value(second), writer(kind, &first[..1])]
        .map(|it| (kind, it))
        .into()
}

fn key(
    rng: &mut SeededRng,
    fields: &[(&str, [&str; 4])],
    schema: Option<&Arc<Schema>>,
    inline: Option<&str>,
) -> Bytes {
    let (json, mut bytes) = (wrapped(rng, fields, Format::Json, inline), Vec::new());
    wire::write_header(3, &mut bytes);
    match schema {
        _ if rng.is_one_in(6) => "1".into(),
        Some(it) if it.encode_json(json.as_bytes(), &mut bytes).is_ok() => bytes.into(),
        _ => json.into(),
    }
}

fn load(writers: &[(SchemaType, String)]) -> Vec<Arc<Schema>> {
    writers
        .iter()
        .map(|(format, text)| Schema::parse(*format, text, &[]).unwrap().into())
        .collect()
}

fn case(rng: &mut SeededRng, format: Format, has_envelopes: bool) -> Case {
    let inline = [(); 2].map(|()| {
        has_envelopes.then(|| {
            let name = word(
                rng,
                "None None None Date MicroTimestamp MicroTime ZonedTimestamp Decimal",
            );
            format!(r#"{{"fields":[{{"field":"b","name":"io.debezium.time.{name}","parameters":{{"scale":"2"}}}}]}}"#)
        })
    });
    let kinds = NAMES.map(|_| *pick(rng, &KINDS));
    let fields = Vec::from_iter(NAMES.into_iter().zip(kinds));
    let versions = [&fields[..], &fields[1..]];
    let writers = writers(format, versions);
    let schemas = load(&writers);
    let record = |offset| {
        let version = usize::from(rng.is_one_in(8));
        let json = wrapped(rng, versions[version], format, inline[version].as_deref());
        let value = match schemas.get(version) {
            Some(schema) => {
                let mut bytes = Vec::new();
                wire::write_header(version as i32 + 1, &mut bytes);
                schema.encode_json(json.as_bytes(), &mut bytes).ok()?;
                let at = below(rng, bytes.len());
                match rng.below(8) {
                    0 => shuffle(rng, &mut bytes),
                    1 => bytes[at] ^= 1 << rng.below(8),
                    _ => {}
                }
                bytes.into()
            }
            None if has_envelopes && rng.is_one_in(8) => damaged(rng, &json),
            None if !has_envelopes && rng.is_one_in(4) => {
                damaged(rng, &format!(r#"{{"p":0,"q":0,"r":0,"s":0,{}"#, &json[1..]))
            }
            None => Bytes::from(json),
        };
        Some(Record {
            topic: "t".into(),
            partition: rng.below(2).cast_signed(),
            offset,
            growths: 0,
            timestamp: 3_000_000_000_000,
            key: Some(key(rng, &fields[..1], schemas.get(2), inline[0].as_deref())),
            value: (!rng.is_one_in(15)).then_some(value),
            headers: Vec::from_iter(rng.is_one_in(4).then(|| ("ce_x".into(), Some("01".into())))),
        })
    };
    let records = (0..60).filter_map(record).collect();
    Case {
        topic: TopicSchema {
            format,
            ..topic(rng, kinds)
        },
        writers,
        records,
    }
}

/// Returns how many records took the fast path.
fn compare(case: &Case) -> usize {
    let schemas = load(&case.writers);
    let [mut fast, mut plain, narrow, mut wide] = [(); 4].map(|()| {
        let new = RowDecoder::new(case.topic.clone());
        (1..)
            .zip(&schemas)
            .fold(new, |decoder, (id, it)| decoder.with_writer(id, it.clone()))
    });
    let used = Vec::from_iter((0..case.topic.columns.len()).step_by(3));
    let mut narrow = narrow.reading(&used);
    wide.set_used(&used);
    let (mut taken, seen) = (0, |it: &RowDecoder| {
        (it.all_doubts(true), it.watermark(), it.bytes())
    });
    for record in &case.records {
        let pushed = fast
            .push_directly(&record.borrowed())
            .inspect(|_| taken += 1);
        let pushed = pushed.unwrap_or_else(|| fast.push_plainly(&record.borrowed()));
        assert_eq!(pushed, plain.push_plainly(&record.borrowed()), "{record:?}");
        assert_eq!(
            (narrow.push(record), seen(&narrow)),
            (wide.push_plainly(&record.borrowed()), seen(&wide)),
            "{record:?}"
        );
        assert_eq!(seen(&fast), seen(&plain), "{record:?}");
    }
    let (fast, plain) = (fast.finish().unwrap(), plain.finish().unwrap());
    let cells = (
        Cells::new(&fast.rows).unwrap(),
        Cells::new(&plain.rows).unwrap().plain(),
    );
    for row in 0..plain.rows.num_rows() {
        assert_eq!(cells.0.json(row).unwrap(), cells.1.json(row).unwrap());
    }
    assert_eq!((&fast.rows, &fast.deleted), (&plain.rows, &plain.deleted));
    assert_eq!(
        narrow.finish().unwrap().rows.project(&used).unwrap(),
        wide.finish().unwrap().rows.project(&used).unwrap()
    );
    taken
}

/// A case counts as accepted if most of it takes the fast path, so the test fails if that path is never taken.
fn check(format: Format, has_envelopes: bool, rounds: u64) {
    drive(
        rounds,
        |rng| case(rng, format, has_envelopes),
        |case| 2 * compare(case) > case.records.len(),
    );
}

#[test]
fn both_paths_agree_on_json() {
    check(Format::Json, false, 300);
}

/// Most records have the layout of the previous one, and their columns have plain types.
#[test]
fn both_paths_agree_on_json_that_is_spelled_alike() {
    let alike = |rng: &mut SeededRng| {
        let kinds = NAMES.map(|_| *pick(rng, &[6, 7, 8, 10, 11, 12, 14].map(|at| KINDS[at])));
        let fields = Vec::from_iter(NAMES.into_iter().zip(kinds));
        let (mut case, separator) = (case(rng, Format::Json, false), word(rng, ", ,~"));
        case.topic = topic(rng, kinds);
        for at in 0..600 {
            let members = fields.iter().take(2 + at / 300).map(|(name, kind)| {
                let value = if rng.is_one_in(9) {
                    "null"
                } else {
                    word(rng, kind[3])
                };
                format!("\"{name}\":{value}")
            });
            let members = Vec::from_iter(members).join(separator);
            let json = filled(rng, &format!(r#"{{"other":[#],{members}}}"#));
            let value = if rng.is_one_in(10) {
                damaged(rng, &json)
            } else {
                json.into()
            };
            let like = pick(rng, &case.records[..60]).clone();
            case.records.push(Record {
                value: Some(value),
                ..like
            });
        }
        case
    };
    drive(40, alike, |case| 4 * compare(case) > case.records.len());
}

#[test]
fn both_paths_agree_on_envelopes_and_change_events() {
    check(Format::Json, true, 150);
    check(Format::Debezium, false, 150);
    check(Format::Debezium, true, 150);
}

#[test]
fn both_paths_agree_on_avro() {
    check(Format::AVRO, false, 200);
    check(Format::DebeziumAvro, false, 200);
}

#[test]
fn both_paths_agree_on_protobuf() {
    check(Format::Registry(SchemaType::Protobuf), false, 60);
}
