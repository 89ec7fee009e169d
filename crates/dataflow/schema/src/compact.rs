//! The types of a compact change event, which stand for Connect's schema in a few bytes. See `docs/adr/0093-compact-change-events.md`.
//!
//! Example: `{"types":["9f3a61c2","i","n10,2"],"before":null,"after":{"id":1,"price":9.50},"op":"c"}`. The first item is the version of the
//! names. Each further one is the type of a field, in their order: a code, or else a schema of Connect.

use serde_json::{Value, json};

use crate::scanner::{Expected, Scanner};

pub const START: &str = r#"{"types":["#;
/// The fields of `source` that an event keeps, with their types.
pub const SOURCE: [(&str, &str); 8] = [
    ("ts_ms", "int64"),
    ("snapshot", "string"),
    ("table", "string"),
    ("txId", "int64"),
    ("lsn", "int64"),
    ("gtid", "string"),
    ("file", "string"),
    ("pos", "int64"),
];
/// The parameter of a field that stands for a value of this type of PostgreSQL.
pub const POSTGRES_TYPE: &str = "mainstem.postgres.type";

const DECIMAL: &str = "org.apache.kafka.connect.data.Decimal";
const PRECISION: &str = "connect.decimal.precision";
const VARIABLE: &str = "io.debezium.data.VariableScaleDecimal";
const MICRO_TIME: &str = "io.debezium.time.MicroTime";
/// Each code with its type and its logical type. Topics have them, so none may change.
const CODES: [(&str, &str, &str); 17] = [
    ("b", "boolean", ""),
    ("y", "int8", ""),
    ("h", "int16", ""),
    ("i", "int32", ""),
    ("l", "int64", ""),
    ("f", "float", ""),
    ("d", "double", ""),
    ("s", "string", ""),
    ("x", "bytes", ""),
    ("D", "int32", "io.debezium.time.Date"),
    ("t", "int64", MICRO_TIME),
    ("T", "int64", "io.debezium.time.MicroTimestamp"),
    ("M", "int64", "io.debezium.time.Timestamp"),
    ("Z", "string", "io.debezium.time.ZonedTimestamp"),
    ("u", "string", "io.debezium.data.Uuid"),
    ("j", "string", "io.debezium.data.Json"),
    ("e", "string", "io.debezium.data.Enum"),
];

/// The code of a field's schema, or the schema itself.
pub fn abbreviated(schema: Value) -> Value {
    code(&schema).map_or(schema, Value::String)
}

fn code(schema: &Value) -> Option<String> {
    let (kind, name) = (
        schema["type"].as_str()?,
        schema["name"].as_str().unwrap_or_default(),
    );
    let parameter = |name: &str| schema["parameters"][name].as_str();
    if let Some(own) = parameter(POSTGRES_TYPE) {
        if (name, own) == (MICRO_TIME, "INTERVAL") {
            return Some("H".to_owned());
        }
        return Some(format!(
            "c{}",
            own.strip_prefix("CHARACTER(")?.strip_suffix(')')?
        ));
    }
    match (kind, name) {
        ("array", "") => Some(format!("[{}", code(&schema["items"])?)),
        (_, DECIMAL) => Some(format!(
            "n{},{}",
            parameter(PRECISION)?,
            parameter("scale")?
        )),
        (_, VARIABLE) => Some("n".to_owned()),
        _ => Some(
            CODES
                .iter()
                .find(|it| (it.1, it.2) == (kind, name))?
                .0
                .to_owned(),
        ),
    }
}

fn of_code(code: &str) -> Option<Value> {
    let mut schema = match code.split_at_checked(1)? {
        ("[", items) if !items.starts_with('[') => {
            json!({"type": "array", "items": of_code(items)?})
        }
        ("c", length) => {
            json!({"type": "string", "parameters": {POSTGRES_TYPE: format!("CHARACTER({length})")}})
        }
        ("H", "") => {
            json!({"type": "int64", "name": MICRO_TIME, "parameters": {POSTGRES_TYPE: "INTERVAL"}})
        }
        ("n", "") => json!({"type": "struct", "name": VARIABLE, "fields": [
            {"type": "int32", "field": "scale"}, {"type": "bytes", "field": "value"}
        ]}),
        ("n", digits) => {
            let (precision, scale) = digits.split_once(',')?;
            json!({"type": "bytes", "name": DECIMAL, "parameters": {"scale": scale, PRECISION: precision}})
        }
        _ => match CODES.iter().find(|it| it.0 == code)? {
            (_, kind, "") => json!({"type": kind}),
            (_, kind, name) => json!({"type": kind, "name": name}),
        },
    };
    schema["optional"] = true.into();
    Some(schema)
}

/// The start of a compact event, up to the end of its types. Events of a table with the same start have the same schema.
pub fn start(event: &[u8]) -> Option<&[u8]> {
    event.starts_with(START.as_bytes()).then_some(())?;
    let mut json = Scanner::<Expected>::new(&event[START.len() - 1..]);
    json.skip().ok()?;
    Some(&event[..event.len() - json.rest().len()])
}

/// The names of the fields of an event's row. Empty for an event without one.
fn names(event: &[u8]) -> Option<Vec<String>> {
    let mut names = Vec::new();
    let read = Scanner::<Expected>::whole(event, |json| {
        json.object(|json, part| {
            if !matches!(&*part, "before" | "after") || json.peek() != Some(b'{') {
                return json.skip().map(drop);
            }
            names.clear();
            json.object(|json, name| {
                names.push(name.into_owned());
                json.skip().map(drop)
            })
        })
    });
    read.ok().map(|()| names)
}

/// Connect's schema of a compact event. It begins with the event's [`start`] if the event has a row. `None` for any other JSON.
pub fn schema(event: &[u8]) -> Option<String> {
    let (start, names) = (str::from_utf8(start(event)?).ok()?, names(event)?);
    let types: Vec<Value> = serde_json::from_str(&start[START.len() - 1..]).ok()?;
    (names.is_empty() || names.len() + 1 == types.len()).then_some(())?;
    let start = if names.is_empty() {
        r#"{"types":null"#
    } else {
        start
    };
    let fields = types.into_iter().skip(1).zip(names).map(|(own, name)| {
        let mut field = match own {
            Value::String(code) => of_code(&code)?,
            own => own,
        };
        field
            .as_object_mut()?
            .insert("field".to_owned(), name.into());
        Some(field)
    });
    let fields = fields.collect::<Option<Vec<_>>>()?;
    let part = |name: &str, fields: &[Value]| json!({"type": "struct", "fields": fields, "optional": true, "field": name});
    let plain = |(name, kind): (&str, &str)| json!({"type": kind, "optional": true, "field": name});
    let parts = json!([
        part("before", &fields),
        part("after", &fields),
        part("source", &SOURCE.map(plain)),
        plain(("op", "string")),
        plain(("ts_ms", "int64")),
    ]);
    Some(format!(
        r#"{start},"type":"struct","name":"mainstem.Envelope","fields":{parts}}}"#
    ))
}

#[cfg(test)]
mod tests {
    use super::{CODES, code, of_code, schema};

    #[test]
    fn each_code_stands_for_one_schema() {
        for own in CODES
            .map(|it| it.0)
            .into_iter()
            .chain(["n", "n10,-2", "c5", "[n3,1"])
        {
            assert_eq!(code(&of_code(own).unwrap()).as_deref(), Some(own));
        }
    }

    #[test]
    fn an_event_whose_types_do_not_fit_has_no_schema() {
        for types in [
            r#""v""#,
            r#""v","i","i""#,
            r#""v","?""#,
            r#""v","[[i""#,
            r#""v",7"#,
        ] {
            let event = format!(r#"{{"types":[{types}],"after":{{"id":1}},"op":"c"}}"#);
            assert_eq!(schema(event.as_bytes()), None, "{types}");
        }
    }
}
