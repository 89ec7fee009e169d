//! Statements in, trees or errors with their place out.

use mainstem_dialect::computed::parse;
use mainstem_syntax::statement::Statement;

#[test]
fn a_source_has_columns_and_a_topic() {
    let text = "CREATE SOURCE o (id BIGINT, \"Total\" DECIMAL(10,2) NOT NULL) WITH (topic='orders', format='json');";
    let parsed = parse(text).expect("valid");
    let [Statement::CreateTopic { name, schema }] = &parsed
        .iter()
        .map(|parsed| parsed.statement.clone())
        .collect::<Vec<_>>()[..]
    else {
        panic!("{parsed:?}");
    };
    assert_eq!((name.text.as_str(), schema.topic.as_str()), ("o", "orders"));
    let columns: Vec<String> = schema
        .columns
        .iter()
        .map(|column| format!("{} {} {}", column.name, column.column_type, column.nullable))
        .collect();
    assert_eq!(columns, ["id BIGINT true", "Total DECIMAL(10,2) false"]);
}

#[test]
fn the_types_of_postgresql_stand_for_ours() {
    for (ours, theirs) in [
        ("BOOLEAN", "BOOL"),
        ("INT", "SMALLINT; INT2; INT4; INTEGER; serial; SMALLSERIAL"),
        ("BIGINT", "INT8; BIGSERIAL"),
        ("REAL", "REAL; FLOAT4"),
        ("DOUBLE", "FLOAT; FLOAT(24); FLOAT8; DOUBLE PRECISION"),
        ("DECIMAL(5,0)", "NUMERIC(5); DEC(5,0)"),
        ("BIGNUMERIC", "BIGNUMERIC; NUMERIC(39,2)"),
        ("TEXT", "VARCHAR(20); CHAR; CHARACTER VARYING(20); BPCHAR"),
        (
            "TEXT",
            "XML; INET; CIDR; MACADDR; TIME(3) WITH TIME ZONE; TIMETZ",
        ),
        ("CHAR(2)", "CHAR(2); CHARACTER(2)"),
        ("CITEXT", "citext"),
        ("UUID", "UUID"),
        ("JSON", "JSON"),
        ("JSONB", "JSONB"),
        ("BYTEA", "BYTEA"),
        ("VARBIT", "BIT(3); VARBIT; BIT VARYING(9)"),
        ("ARRAY<INT>", "INT[]"),
        ("ARRAY<ARRAY<TEXT>>", "TEXT[][]"),
        ("TIME", "TIME; TIME(3) WITHOUT TIME ZONE"),
        ("INTERVAL", "INTERVAL"),
        ("TIMESTAMP", "TIMESTAMPTZ; TIMESTAMP(2) WITH TIME ZONE"),
        (
            "TIMESTAMP WITHOUT TIME ZONE",
            "TIMESTAMP(6) WITHOUT TIME ZONE",
        ),
    ] {
        for written in theirs.split("; ") {
            let mut parsed =
                parse(&format!("CREATE SOURCE o (a {written} NOT NULL)")).expect(written);
            let Statement::CreateTopic { schema, .. } = parsed.remove(0).statement else {
                panic!("{written}");
            };
            assert_eq!(schema.columns[0].column_type.to_string(), ours, "{written}");
        }
    }
}

#[test]
fn errors_point_at_their_place() {
    let rows = [
        (
            "SELCT 1",
            "1:1+5 a statement can't start with \"SELCT\" | did you mean SELECT?",
        ),
        (
            "SELECT 1 FROM",
            "1:14+1 expected identifier, but the text ends",
        ),
        (
            "CREATE SOURCE o (id BIGNT)",
            "1:21+5 type BIGNT isn't supported | types: BOOLEAN, INT, BIGINT, REAL, DOUBLE, DECIMAL(p,s), TEXT, UUID, BYTEA, JSONB, TIMESTAMP, DATE, TIME, INTERVAL, ARRAY<type>, ROW<name type, ...>, MAP<TEXT, type>",
        ),
        (
            "CREATE SOURCE o (id INT)\nWITH (topc = 'o')",
            "2:7+4 unknown option \"topc\" | did you mean \"topic\"?",
        ),
        (
            "CREATE TABLE o (id INT)",
            "1:14+1 a TABLE needs a PRIMARY KEY | for example: CREATE TABLE t (id BIGINT PRIMARY KEY, ...); a topic without a key is a SOURCE",
        ),
        (
            "CREATE SOURCE o (_offset INT)",
            "1:18+7 every source has the column \"_offset\" already",
        ),
        (
            "CREATE SOURCE o (a INT) WITH (format = 'xml')",
            "1:31+6 format = 'xml' isn't supported | use json, csv, text, debezium, debezium-avro, avro, protobuf, json-schema",
        ),
        (
            "MERGE INTO o",
            "1:1+5 MERGE isn't supported yet | to replace a row of a TABLE, INSERT one with its key",
        ),
        (
            "ALTER SOURCE o DROP COLUMN n",
            "1:1+5 ALTER can only RENAME TO another name, or ADD a COLUMN | use CREATE OR REPLACE",
        ),
        (
            "VACUUM",
            "1:1+6 a statement can't start with \"VACUUM\" | statements start with CREATE, INSERT, SELECT, SHOW, DESCRIBE, EXPLAIN, PAUSE, RESUME, RESTART, DROP, WITH, DELETE, ALTER, CANCEL, TRUNCATE, REBUILD, UPDATE",
        ),
        ("SELECT 'a", "1:8+1 unterminated string literal"),
    ];
    for (text, wanted) in rows {
        let error = parse(text).expect_err(text);
        let place = error
            .place
            .map(|place| format!("{}:{}+{}", place.line, place.column, place.width));
        let hint = error
            .hint
            .map(|hint| format!(" | {hint}"))
            .unwrap_or_default();
        assert_eq!(
            format!("{} {}{hint}", place.unwrap_or_default(), error.message),
            wanted,
            "{text}"
        );
    }
}

#[test]
fn a_statement_keeps_its_text() {
    let parsed = parse("SELECT 'ä;'\n  ;\n-- a comment\nSHOW JOBS ; DROP\nSINK x").expect("valid");
    let texts: Vec<&str> = parsed.iter().map(|parsed| parsed.text.as_str()).collect();
    assert_eq!(texts, ["SELECT 'ä;'", "SHOW JOBS", "DROP\nSINK x"]);
}

#[test]
fn a_watermark_has_a_column_and_a_delay() {
    let rows = [
        ("ts AS ts", "column 1, delay 0"),
        (
            "ts AS ts - INTERVAL '2' MINUTE",
            "column 1, delay 120000000",
        ),
        ("TS AS ts - interval '1 day 1 second'", "delay 86401000000"),
        ("ts AS ts - INTERVAL '0.5' SECOND", "delay 500000"),
        (
            "_time AS _time - INTERVAL 5 SECONDS",
            "column 5, delay 5000000",
        ),
        ("ts AS ts - INTERVAL '1' MONTH", "isn't a fixed length"),
        ("ts AS ts - INTERVAL '-1' HOUR", "isn't a fixed length"),
        (
            "ts AS ts - INTERVAL '999999999' DAY",
            "isn't a fixed length",
        ),
        ("ts AS ts + INTERVAL '1' HOUR", "expected \"-\""),
        ("ts AS now()", "its own column minus an interval"),
        ("t AS t", "there is no column"),
        ("watermark AS watermark", "isn't a TIMESTAMP"),
        ("ts AS ts, WATERMARK FOR ts AS ts", "only one WATERMARK"),
    ];
    for (clause, wanted) in rows {
        let text = format!("CREATE SOURCE o (watermark INT, ts TIMESTAMP, WATERMARK FOR {clause})");
        let found = match parse(&text).map(|mut parsed| parsed.remove(0).statement) {
            Ok(Statement::CreateTopic { schema, .. }) => {
                let found = schema.watermark.expect("declared");
                format!("column {}, delay {}", found.column, found.delay)
            }
            other => other.expect_err(clause).message,
        };
        assert!(found.contains(wanted), "{clause}: {found}");
    }
}

#[test]
fn no_nesting_overflows_the_stack() {
    for (start, nested) in [
        ("SELECT CAST(1 AS ", "Nullable("),
        ("CREATE SOURCE s (a ", "TABLE(a "),
        ("SELECT ", "INTERVAL /**/ "),
        (
            "SELECT 1 FROM JSON_TABLE(a, '$' COLUMNS(",
            "NESTED '$' COLUMNS(",
        ),
    ] {
        let error = parse(&(start.to_owned() + &nested.repeat(20_000))).unwrap_err();
        assert_eq!(
            error.message, "the statement is nested too deeply",
            "{nested}"
        );
    }
}

/// The deepest statements need the stack that SQL's own threads have.
fn on_sql_thread(check: fn()) {
    let thread = mainstem_jobs::background::spawn("sql", check);
    thread.unwrap().join().unwrap();
}

#[test]
fn a_keyword_that_can_be_a_name_hides_no_deep_nesting() {
    on_sql_thread(check_deep_keywords);
}

fn check_deep_keywords() {
    for (open, close) in [("CASE WHEN a THEN 1 ELSE ", " END"), ("NOT ", "")] {
        let nested = |depth| {
            parse(&format!(
                "SELECT {}b{}",
                open.repeat(depth),
                close.repeat(depth)
            ))
        };
        assert!(nested(40).is_ok(), "{open}");
        for depth in [49, 50, 300] {
            let error = nested(depth).unwrap_err();
            assert_eq!(
                error.message, "the statement is nested too deeply",
                "{open}"
            );
        }
    }
    assert!(parse("SELECT max(case) FROM t").is_ok());
}

#[test]
fn operators_count_by_depth_and_not_by_width() {
    on_sql_thread(check_operators);
}

fn check_operators() {
    let (sum, all) = (" + 1".repeat(200), " AND a".repeat(200));
    for (start, item, end, times, fits) in [
        ("SELECT a", ", a + 1", " FROM t", 1000, true),
        ("SELECT a", ", a IS DISTINCT FROM b", "", 1000, true),
        (
            "SELECT a",
            ", sum(a) FILTER (WHERE a > 1 AND b)",
            "",
            1000,
            true,
        ),
        ("SELECT a IN (1", ", -1", ")", 1000, true),
        ("VALUES (1, 1)", ", (1 + 1, -1)", "", 1000, true),
        ("SELECT a", &format!(", a{sum}"), "", 3, true),
        ("SELECT a", " + 1", "", 501, false),
        ("SELECT a", " + f(1, 2)", "", 501, false),
        ("SELECT a", "[1]", "", 501, false),
        ("SELECT a", "::STRUCT<a INT, b INT>", "", 501, false),
        ("SELECT 1, 2", " UNION SELECT 1, 2", "", 501, false),
        ("SELECT a", &format!(" AND (a{all})"), "", 3, false),
        ("SELECT true IN (a", &format!(", a{all}"), ")", 3, false),
        (
            "SELECT 1 FROM t",
            &format!(", (t JOIN u ON a{all})"),
            "",
            3,
            false,
        ),
        (
            "WITH t AS (SELECT 1)",
            &format!(", t AS (SELECT a{sum}, b FROM t)"),
            " SELECT 1",
            3,
            false,
        ),
    ] {
        let error = parse(&format!("{start}{}{end}", item.repeat(times))).err();
        let wanted = (!fits).then_some("the statement has more than 500 operators in a chain");
        assert_eq!(
            error.map(|error| error.message).as_deref(),
            wanted,
            "{start}{item}"
        );
    }
}
