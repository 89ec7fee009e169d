//! Writes the `CREATE SOURCE` statement that fits some records of a topic. Pure.

use mainstem_schema::SchemaType;

use crate::decode::guess_fields;
use crate::limits::PROPOSED_NAME_BYTES_MAX;
use crate::query::quoted;
use crate::schema::SYSTEM_COLUMNS;

/// For a topic whose records have this kind of schema.
pub(crate) fn with_schema(name: &str, topic: &str, kind: SchemaType) -> String {
    let format = match kind {
        SchemaType::Avro => "avro",
        SchemaType::Protobuf => "protobuf",
        SchemaType::Json => "json-schema",
    };
    statement(name, "", topic, Some(format))
}

/// For these values. If they aren't JSON objects, the source shows each as a text.
pub(crate) fn for_values(name: &str, topic: &str, values: &[impl AsRef<[u8]>]) -> String {
    let mut fields = guess_fields(values);
    fields.retain(|(field, _)| can_be_column(field));
    let columns = fields.iter().map(|(field, column_type)| {
        // Names without quotes are lower case, and fit a field in any case.
        let spellings = fields
            .iter()
            .filter(|(other, _)| other.eq_ignore_ascii_case(field));
        let lower = field.to_ascii_lowercase();
        let name = if spellings.count() == 1 {
            &lower
        } else {
            field
        };
        format!("{} {column_type}", identifier(name))
    });
    match columns.collect::<Vec<_>>().join(", ").as_str() {
        "" => statement(name, " (line TEXT)", topic, Some("text")),
        columns => statement(name, &format!(" ({columns})"), topic, None),
    }
}

/// Whoever writes the topic chooses the names, and a terminal shows them.
fn can_be_column(field: &str) -> bool {
    (1..=PROPOSED_NAME_BYTES_MAX).contains(&field.len())
        && !field.contains(char::is_control)
        && !SYSTEM_COLUMNS
            .iter()
            .any(|(system, _)| system.eq_ignore_ascii_case(field))
}

fn statement(name: &str, columns: &str, topic: &str, format: Option<&str>) -> String {
    let options = [
        (name != topic).then(|| format!("topic = '{topic}'")),
        format.map(|format| format!("format = '{format}'")),
    ];
    let options: Vec<String> = options.into_iter().flatten().collect();
    let name = identifier(name);
    match options.join(", ").as_str() {
        "" => format!("CREATE SOURCE {name}{columns};"),
        options => format!("CREATE SOURCE {name}{columns} WITH ({options});"),
    }
}

fn identifier(name: &str) -> String {
    let is_plain = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_');
    let starts_well = !name.starts_with(|first: char| first.is_ascii_digit());
    match name.bytes().all(is_plain) && starts_well && !matches!(name, "primary" | "if") {
        true => name.to_owned(),
        false => quoted(name),
    }
}

#[cfg(test)]
mod tests {
    use super::for_values;
    use crate::statement::{Statement, parse};

    #[test]
    fn a_proposal_fits_all_values_and_parses() {
        for (values, columns) in [
            (
                r#"{"a":1,"b":true} {"a":1.5,"c":{}}"#,
                "(a DOUBLE, b BOOLEAN, c TEXT)",
            ),
            (
                r#"{"a":null,"b":null,"c":1} broken {"a":1,"c":"x"}"#,
                "(a BIGINT, b TEXT, c TEXT)",
            ),
            (
                r#"{"a":"2026-01-31","b":"2026-01-31"} {"b":"2026-01-31T08:00:00Z"}"#,
                "(a DATE, b TIMESTAMP)",
            ),
            (
                r#"{"a":"20260131","b":"1234-5","c":99999999999999999999}"#,
                "(a TEXT, b TEXT, c TEXT)",
            ),
            (
                r#"{"orderId":1,"a":1,"A":1}"#,
                r#"(orderid BIGINT, a BIGINT, "A" BIGINT)"#,
            ),
            (
                r#"{"primary":1,"1st":1,"a\"b":1,"watermark":1}"#,
                r#"("primary" BIGINT, "1st" BIGINT, "a""b" BIGINT, watermark BIGINT)"#,
            ),
            (r#"{"_offset":1,"":1,"\u001b[2J":1,"a":1}"#, "(a BIGINT)"),
            ("1,2 [3]", "(line TEXT) WITH (format = 'text')"),
        ] {
            let values: Vec<&str> = values.split(' ').collect();
            let proposed = for_values("t", "t", &values);
            assert_eq!(proposed, format!("CREATE SOURCE t {columns};"));
            let parsed = parse(&proposed).unwrap().remove(0).statement;
            assert!(
                matches!(parsed, Statement::CreateTopic { .. }),
                "{proposed}"
            );
        }
    }
}
