//! Which queries a view refuses, and what it suggests instead.

use std::collections::BTreeMap;

use mainstem_dialect::computed::parse;
use mainstem_dialect::now::run_now;
use mainstem_rows::schema::TopicSchema;
use mainstem_syntax::statement::Statement;

const TOPICS: &str = "
    CREATE TABLE orders (id BIGINT PRIMARY KEY, customer BIGINT, amount DOUBLE);
    CREATE TABLE payments (id BIGINT PRIMARY KEY, order_id BIGINT, status TEXT);
    CREATE TABLE lines (id BIGINT, \"No\" BIGINT, n BIGINT, PRIMARY KEY (id, \"No\"));
    CREATE SOURCE clicks (id BIGINT, customer BIGINT, url TEXT);
    CREATE SOURCE views (id BIGINT, customer BIGINT);
";

fn topics() -> BTreeMap<String, TopicSchema> {
    let statements = parse(TOPICS).expect("valid").into_iter();
    let topics = statements.map(|parsed| match parsed.statement {
        Statement::CreateTopic { name, schema } => (name.text, schema),
        other => panic!("{other:?}"),
    });
    topics.collect()
}

#[test]
fn what_isnt_served_is_refused_with_a_remedy() {
    let rows = [
        (
            "SELECT status FROM payments",
            "the rows of the result have no key, so they couldn't be changed later | add payments.id to the SELECT list",
        ),
        (
            "SELECT id, now() AS t FROM orders",
            "now() isn't allowed in a materialized view, because its result changes without new records | a view can compare a time with it in WHERE, between ANDs: at > now() - INTERVAL '1' HOUR; otherwise call it when you read the view",
        ),
        (
            "SELECT id FROM orders LIMIT 3",
            "LIMIT in a view needs ORDER BY, which says what rows to keep | add ORDER BY, or use LIMIT when you read the view",
        ),
        (
            "SELECT o.id, p.id AS payment FROM orders o JOIN payments p ON o.id > p.id",
            "a join without \"=\" between columns of both sides isn't supported in a materialized view | JOIN ... ON a.id = b.id",
        ),
        (
            "SELECT c.id, v.id AS view FROM clicks c JOIN views v ON c.customer = v.customer",
            "joining two sources would store all of their rows forever | declare v as a TABLE with a PRIMARY KEY, or add a time bound to ON: v.ts BETWEEN c.ts AND c.ts + INTERVAL '1' HOUR; or bound the state of the view: WITH (state.ttl = '30 days')",
        ),
        (
            "SELECT o.id, c.url FROM orders o LEFT JOIN clicks c ON c.customer = o.id",
            "this join would store all rows of SOURCE c | declare c as a TABLE with a PRIMARY KEY; or bound the state of the view: WITH (state.ttl = '30 days')",
        ),
        (
            "SELECT id FROM orders WHERE id > ALL (SELECT order_id FROM payments)",
            "a join without \"=\" between columns of both sides isn't supported in a materialized view | compare with one value: x > (SELECT max(y) FROM ...)",
        ),
        // The group without a customer of one side, and that of the other, would both have the key (null, null).
        (
            "SELECT l.customer, r.customer AS other, l.high FROM (SELECT customer, max(amount) AS high FROM orders GROUP BY customer HAVING max(amount) IS NOT NULL) l
             FULL JOIN (SELECT customer, max(amount) AS high FROM orders GROUP BY customer HAVING max(amount) IS NOT NULL) r ON l.high = r.high",
            "two rows of this FULL JOIN can have the same key, because l.customer and r.customer can be null | leave out nulls on one side: WHERE ... IS NOT NULL",
        ),
        (
            "SELECT id, row_number() OVER (ORDER BY id) AS n FROM orders",
            "without PARTITION BY, every change would compute the whole table again | add PARTITION BY and a column",
        ),
    ];
    for (query, wanted) in rows {
        let statement = parse(query).expect(query).remove(0).statement;
        let Statement::Query(parsed) = statement else {
            panic!("{statement:?}");
        };
        let planned = run_now(super::plan(
            &parsed,
            &topics(),
            super::Edition::PostgreSql.into(),
            true,
        ));
        // Only INSERT refuses a result for its missing key.
        let Some(error) = planned.map_or_else(Some, |plan| plan.missing_key) else {
            panic!("{query} was planned");
        };
        let hint = error
            .hint
            .map(|hint| format!(" | {hint}"))
            .unwrap_or_default();
        assert_eq!(format!("{}{hint}", error.message), wanted, "{query}");
    }
}

#[test]
fn following_the_hint_gives_a_result_its_key() {
    let plan = |sql: &str| match parse(sql).expect(sql).remove(0).statement {
        Statement::Query(query) => run_now(super::plan(
            &query,
            &topics(),
            super::Edition::PostgreSql.into(),
            true,
        ))
        .and_then(|plan| plan.missing_key.map_or(Ok(()), Err)),
        other => panic!("{other:?}"),
    };
    let (_, cases) = include_str!("../../testdata/missing-keys.txt")
        .split_once("\n\n")
        .expect("has cases");
    for case in cases.trim_end().split("\n\n") {
        let (sql, hint) = case.split_once('\n').expect(case);
        let parts = || sql.split(['{', '}']);
        let error = plan(&parts().step_by(2).collect::<String>()).expect_err(sql);
        assert_eq!(error.hint.as_deref(), Some(hint), "{sql}");
        assert_eq!(plan(&parts().collect::<String>()), Ok(()), "{sql}");
    }
}
