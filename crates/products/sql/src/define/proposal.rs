//! Writes the `CREATE SOURCE` or `CREATE TABLE` statement that fits some records of a topic. Pure.

mod lines;

use mainstem_rows::guess::{InferredColumn, TypeInference, column_name, retain_columns};
use mainstem_rows::schema::{TopicSchema, identifier};
use mainstem_rows::spelling::ValueFormat;
use mainstem_schema::SchemaType;
use mainstem_syntax::statement::ObjectKind;
use mainstem_views::decode::{DescribedTable, guess_changes, guess_rows, key_fields};

/// A statement that declares a topic.
pub(crate) struct Proposed {
    pub(crate) statement: String,
    /// False if the record key doesn't name the primary key. Then the statement uses the first column.
    pub(crate) is_key_known: bool,
    /// The warning for fields that have no column in the statement.
    pub(crate) left_out: Option<String>,
}

impl Proposed {
    pub(crate) fn new(statement: String, left_out: Option<String>) -> Self {
        Self {
            statement,
            is_key_known: true,
            left_out,
        }
    }

    pub(crate) fn hint(&self) -> String {
        let why = match self.is_key_known {
            true => "this fits the newest records",
            false => "the record keys don't name the PRIMARY KEY, so check it",
        };
        let left_out = self.left_out.iter().map(|it| format!("{it}; "));
        format!("{}{why}: {}", String::from_iter(left_out), self.statement)
    }
}

/// For a topic whose records have this kind of schema.
pub(crate) fn with_schema(name: &str, topic: &str, kind: SchemaType, is_debezium: bool) -> String {
    let (kind, format) = match kind {
        SchemaType::Avro if is_debezium => (ObjectKind::Table, "debezium-avro"),
        SchemaType::Avro => (ObjectKind::Source, "avro"),
        SchemaType::Protobuf => (ObjectKind::Source, "protobuf"),
        SchemaType::Json => (ObjectKind::Source, "json-schema"),
    };
    let options = [("format", format)];
    statement(kind, name, "", topic, &options)
}

/// `firsts` are the values that begin a partition. If the values are neither JSON objects nor CSV, the source shows each as a text.
pub(crate) fn for_values<V: AsRef<[u8]>>(
    name: &str,
    topic: &str,
    values: &[V],
    firsts: &[V],
    survey: TypeInference,
) -> Proposed {
    let source = |columns: &str, options: &[(&str, &str)]| {
        statement(
            ObjectKind::Source,
            name,
            &format!(" ({columns})"),
            topic,
            options,
        )
    };
    let mut fields = guess_rows(values, survey);
    let left_out = retain_columns(&mut fields);
    if !fields.is_empty() {
        return Proposed::new(source(&columns(&fields), &[]), left_out);
    }
    let statement = match lines::guess(values, firsts) {
        Some((delimiter, fields)) => {
            let plain = |(field, column_type)| InferredColumn {
                field,
                column_type,
                spelling: ValueFormat::default(),
                needs_order: false,
            };
            let fields = Vec::from_iter(fields.into_iter().map(plain));
            source(
                &columns(&fields),
                &[("format", "csv"), ("delimiter", &delimiter)],
            )
        }
        None => source("line TEXT", &[("format", "text")]),
    };
    Proposed::new(statement, None)
}

/// For Debezium's events, and the record key of one of them. `None` if no event has a row.
pub(crate) fn for_changes(
    name: &str,
    topic: &str,
    events: &[impl AsRef<[u8]>],
    key: Option<&[u8]>,
) -> Option<Proposed> {
    let mut fields = guess_changes(events);
    let left_out = retain_columns(&mut fields);
    let mut key = key.map(key_fields).unwrap_or_default();
    let is_column = |part: &String| fields.iter().any(|it| it.field == *part);
    let is_key_known = !key.is_empty() && key.iter().all(is_column);
    if !is_key_known {
        key = vec![fields.first()?.field.clone()];
    }
    let key: Vec<String> = key.iter().map(|part| column_name(part, &fields)).collect();
    let list = format!(" ({}, PRIMARY KEY ({}))", columns(&fields), key.join(", "));
    Some(Proposed {
        statement: statement(
            ObjectKind::Table,
            name,
            &list,
            topic,
            &[("format", "debezium")],
        ),
        is_key_known,
        left_out,
    })
}

/// For the description of a captured table. Its columns keep their spelling. `None` if it has no key.
pub(crate) fn for_description(topic: &str, table: &mut DescribedTable) -> Option<Proposed> {
    let (mut fields, key) = (std::mem::take(&mut table.fields), &table.key);
    let left_out = retain_columns(&mut fields);
    let column = |it: &InferredColumn| format!("{} {}", identifier(&it.field), it.column_type);
    let columns = Vec::from_iter(fields.iter().map(column)).join(", ");
    let key = key
        .iter()
        .map(|it| identifier(it))
        .reduce(|all, next| all + ", " + &next)?;
    let list = format!(" ({columns}, PRIMARY KEY ({key}))");
    let text = statement(
        ObjectKind::Table,
        topic,
        &list,
        topic,
        &[("format", "debezium")],
    );
    Some(Proposed::new(text, left_out))
}

/// For rows that [`for_values`] or [`for_changes`] has found in JSON, under the name of their topic.
pub(crate) fn for_rows(rows: &TopicSchema) -> String {
    let (name, columns) = (&rows.topic, rows.declarations().join(", "));
    let key = rows
        .primary_key
        .iter()
        .map(|at| identifier(&rows.columns[*at].name));
    match Vec::from_iter(key).join(", ").as_str() {
        "" => statement(
            ObjectKind::Source,
            name,
            &format!(" ({columns})"),
            name,
            &[],
        ),
        key => {
            let list = format!(" ({columns}, PRIMARY KEY ({key}))");
            statement(
                ObjectKind::Table,
                name,
                &list,
                name,
                &[("format", "debezium")],
            )
        }
    }
}

fn columns(fields: &[InferredColumn]) -> String {
    let columns = fields.iter().map(|it| {
        format!(
            "{} {}{}",
            column_name(&it.field, fields),
            it.column_type,
            it.spelling
        )
    });
    columns.collect::<Vec<_>>().join(", ")
}

fn statement(
    kind: ObjectKind,
    name: &str,
    columns: &str,
    topic: &str,
    options: &[(&str, &str)],
) -> String {
    let topic = (name != topic).then_some(("topic", topic));
    let options = topic
        .iter()
        .chain(options)
        .map(|(name, value)| format!("{name} = '{value}'"));
    let options: Vec<String> = options.collect();
    let name = identifier(name);
    match options.join(", ").as_str() {
        "" => format!("CREATE {kind} {name}{columns};"),
        options => format!("CREATE {kind} {name}{columns} WITH ({options});"),
    }
}

#[cfg(test)]
mod tests {
    use super::{TypeInference, for_changes, for_values};
    use mainstem_dialect::computed::parse;
    use mainstem_syntax::statement::Statement;

    #[test]
    fn a_proposal_for_changes_has_their_rows_and_their_key() {
        let typed = r#"{"schema":{"fields":[{"field":"after","type":"struct","fields":[{"field":"id","type":"int16"},
            {"field":"m","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2","connect.decimal.precision":"9"}},
            {"field":"at","type":"int64","name":"io.debezium.time.MicroTimestamp"},{"field":"v","type":"double"}]}]},
            "payload":{"op":"c","after":{"id":1,"m":"BOI=","at":5,"v":null}}}"#;
        for (events, key, columns, is_key_known) in [
            (
                r#"{"op":"d","before":{"a":1,"Id":2}} {"op":"t"} {"op":"c","after":{"a":1.5,"b":"x"}}"#,
                r#"{"Id":2,"a":1}"#,
                "a DOUBLE, id BIGINT, b TEXT, PRIMARY KEY (id, a)",
                true,
            ),
            (
                r#"{"op":"r","after":{"a":1}}"#,
                r#"{"b":1}"#,
                "a BIGINT, PRIMARY KEY (a)",
                false,
            ),
            (
                &typed.replace(' ', ""),
                r#"{"schema":{},"payload":{"id":1}}"#,
                "id INT, m DECIMAL(9,2), at TIMESTAMP, v DOUBLE, PRIMARY KEY (id)",
                true,
            ),
        ] {
            let events: Vec<&str> = events.split(' ').collect();
            let found = for_changes("t", "t", &events, Some(key.as_bytes())).unwrap();
            let wanted = format!("CREATE TABLE t ({columns}) WITH (format = 'debezium');");
            assert_eq!(
                (&found.statement, found.is_key_known),
                (&wanted, is_key_known)
            );
            parse(&wanted).unwrap();
        }
        assert!(for_changes("t", "t", &[r#"{"id":1}"#], None).is_none());
    }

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
            (
                r#"{"schema":{"fields":[{"field":"m","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},{"field":"id","type":"int32"}]},"payload":{"id":1,"m":"BOI="}}"#,
                "(id INT, m DECIMAL(38,2))",
            ),
            (
                r#"{"schema":{},"payload":"a"}"#,
                "(schema TEXT, payload TEXT)",
            ),
            (
                "Id;zip;day 1;01067;2026-01-31 2.5;;",
                "(id DOUBLE, zip TEXT, day DATE) WITH (format = 'csv', delimiter = ';')",
            ),
            (
                "1,\"a,b\" 2,c",
                "(column1 BIGINT, column2 TEXT) WITH (format = 'csv', delimiter = ',')",
            ),
            ("hi,you hi,all", "(line TEXT) WITH (format = 'text')"),
            ("1,2 [3]", "(line TEXT) WITH (format = 'text')"),
        ] {
            let values: Vec<&str> = values.split(' ').collect();
            let proposed =
                for_values("t", "t", &values, &values[..1], TypeInference::default()).statement;
            assert_eq!(proposed, format!("CREATE SOURCE t {columns};"));
            let parsed = parse(&proposed).unwrap().remove(0).statement;
            assert!(
                matches!(parsed, Statement::CreateTopic { .. }),
                "{proposed}"
            );
        }
    }
}
