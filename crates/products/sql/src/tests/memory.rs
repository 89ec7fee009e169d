//! Statements that would exhaust the memory, and similar ones that must still run.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::execution::memory_pool::GreedyMemoryPool;
use datafusion::sql::sqlparser::ast;
use futures::StreamExt;
use mainstem_dialect::computed::parse;
use mainstem_dialect::limits::{JOIN_ROWS, SLICE_BYTES};
use mainstem_dialect::memory::{Budget, batch_bytes};
use mainstem_dialect::planner::planner;
use mainstem_jobs::background;
use mainstem_syntax::error::SqlError;
use mainstem_syntax::planner_error::explain;
use mainstem_syntax::statement::Statement;

use crate::plan;
use crate::query::execute;

const EXPANDED: &str = "parts when its names are expanded";
const PLAN: &str = "the plan of the query would have more than";
const GROWTH: &str = "would add more than 64 MiB";
const ROW: &str = "one row would need more than 256 MiB";
const CENTROIDS: &str = "must be a constant of at most 10000";
const PATTERN: &str = "a pattern has more than 16 KiB";
const REGEXES: &str = "more than 32 different regular expressions";
const WORK: &str = "million comparisons for one batch";
const POOL: &str = "that much isn't free";

/// One row with a text of a megabyte, which the optimizer doesn't know.
const WIDE: &str = "(SELECT repeat('x', 1000000 + value) AS t FROM range(1)) AS wide";
/// 8,000 rows. Only the first has a text of a megabyte.
const MIXED: &str = "(SELECT repeat('x', CASE WHEN value = 0 THEN 1000000 ELSE 1 END) AS t, value FROM range(8000)) AS mixed";

fn query(sql: &str) -> Result<Box<ast::Query>, SqlError> {
    match parse(sql)?.remove(0).statement {
        Statement::Query(query) => Ok(query),
        _ => panic!("not a query: {sql}"),
    }
}

/// Returns the number of rows.
async fn run(sql: &str) -> Result<usize, SqlError> {
    let pool = Arc::new(GreedyMemoryPool::new(512 << 20));
    let budget = Budget {
        pool,
        join_rows: JOIN_ROWS,
    };
    let query = query(sql)?;
    let count = async {
        let context = planner();
        let frame = mainstem_dialect::planner::frame(&context, &query).await?;
        let (mut batches, mut rows) = (execute(frame, &budget).await?, 0);
        while let Some(batch) = batches.next().await.transpose()? {
            assert!(batch.num_rows() == 1 || batch_bytes(&batch) <= SLICE_BYTES);
            rows += batch.num_rows();
        }
        Ok(rows)
    };
    count.await.map_err(|error| explain(&error, &[]))
}

fn check(rows: Vec<(String, Result<usize, &'static str>)>) {
    let all = move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        let mut wrong = Vec::new();
        for (sql, wanted) in rows {
            match (runtime.block_on(run(&sql)), wanted) {
                (Ok(rows), Ok(wanted)) if rows == wanted => {}
                (Err(error), Err(wanted)) if error.message.contains(wanted) => {}
                (found, _) => wrong.push(format!(
                    "{sql:.200}: {:.200}, not {wanted:?}",
                    format!("{found:?}")
                )),
            }
        }
        assert!(wrong.is_empty(), "{wrong:#?}");
    };
    background::spawn("queries", all).unwrap().join().unwrap();
}

/// `count` copies of a text, in which `#` is the number of the copy.
fn list(text: &str, count: usize) -> String {
    let copies = (0..count).map(|at| text.replace('#', &at.to_string()));
    copies.collect::<Vec<_>>().join(", ")
}

/// Puts a text into the `@` of a pattern, again and again.
fn nest(pattern: &str, depth: usize, inner: &str) -> String {
    (0..depth).fold(inner.to_owned(), |inner, _| pattern.replace('@', &inner))
}

/// CTEs that each read the previous one as `@`. The last is `w`.
fn chain(first: &str, next: &str, count: usize) -> String {
    let step = |at: usize| format!("w{} AS ({})", at + 1, next.replace('@', &format!("w{at}")));
    let steps: Vec<String> = (0..count).map(step).collect();
    format!(
        "WITH w0 AS ({first}), {}, w AS (SELECT * FROM w{count})",
        steps.join(", ")
    )
}

#[test]
fn a_small_statement_cannot_become_a_huge_plan() {
    let (numbers, text) = ("SELECT (value) AS n FROM range(2)", "x".repeat(100_000));
    let union = "SELECT n FROM @ UNION ALL SELECT n FROM @";
    let double = "SELECT n / n AS n FROM @";
    let select = |expr: String| format!("SELECT {expr} FROM range(2)");
    check(vec![
        (chain(numbers, union, 3) + " SELECT * FROM w", Ok(16)),
        (
            chain(numbers, union, 40) + " SELECT * FROM w",
            Err(EXPANDED),
        ),
        (
            chain(numbers, "SELECT n | n AS n FROM @", 40) + " SELECT * FROM w",
            Ok(2),
        ),
        (
            chain(numbers, double, 40) + " SELECT * FROM w WHERE n > 0",
            Err(PLAN),
        ),
        (
            chain("SELECT 'a' AS t", "SELECT t || t AS t FROM @", 40) + " SELECT * FROM w",
            Err(PLAN),
        ),
        (
            format!(
                "SELECT concat({}) FROM (SELECT '{text}' AS t)",
                list("t", 9000)
            ),
            Err(PLAN),
        ),
        (select(nest("coalesce(@, value)", 4, "value")), Ok(2)),
        (
            select(nest("coalesce(@, value)", 30, "nullif(value, 1)")),
            Err(PLAN),
        ),
        (
            select(nest("(@ BETWEEN false AND (value > 0))", 22, "true")),
            Err(PLAN),
        ),
        (
            select(nest("(@ IN (value > 0, value > 1, value > 2))", 20, "true")),
            Err(PLAN),
        ),
        (select(format!("(value) IN ({})", list("#", 5000))), Ok(2)),
        (
            format!("SELECT * FROM range({})", nest("coalesce(@, 1)", 30, "1")),
            Err(EXPANDED),
        ),
    ]);
}

#[test]
fn groups_structs_and_references_cannot_multiply_a_statement() {
    let numbers = "SELECT (value) AS n FROM range(2)";
    let large = format!("greatest({})", list("value", 1000));
    let select = |expr: String| format!("SELECT {expr} FROM range(2)");
    check(vec![
        (select("1".into()) + " GROUP BY CUBE (value)", Ok(3)),
        (
            select("1".into()) + &format!(" GROUP BY CUBE ({})", list("value | #", 40)),
            Err(EXPANDED),
        ),
        (
            select(format!("{large} AS n")) + " GROUP BY " + &list("n", 1000),
            Err(EXPANDED),
        ),
        (
            chain(numbers, "SELECT struct(n, n) AS n FROM @", 3) + " SELECT * FROM w",
            Ok(2),
        ),
        (
            chain(numbers, "SELECT (n, n) AS n FROM @", 40) + " SELECT -n FROM w",
            Err(EXPANDED),
        ),
        (
            select(large.clone()) + " ORDER BY " + &list("1", 1000),
            Err(EXPANDED),
        ),
        (
            select(list("rank() OVER w", 1000)) + &format!(" WINDOW w AS (ORDER BY {large})"),
            Err(EXPANDED),
        ),
        (
            format!(
                "SELECT {} FROM ({})",
                list("*", 400),
                select(list("1 AS c#", 1000))
            ),
            Err(EXPANDED),
        ),
    ]);
}

#[test]
fn a_huge_text_fails_before_it_is_allocated() {
    let rows = "(VALUES ('ab', 40000000), ('ab', 40000000), (NULL, NULL)) AS rows (t, n)";
    let select = |calls: &str| format!("SELECT {calls} FROM {rows}");
    let copies = format!("concat({})", list("t", 300));
    let wide = |rest: &str| format!("SELECT {} FROM {WIDE}", rest.replace('@', &copies));
    let after = |rest: &str| format!("SELECT t FROM {WIDE} {}", rest.replace('@', &copies));
    check(vec![
        (
            select("repeat(t, 3), repeat(t, -1), lpad(t, 5, '0'), replace(t, 'a', 'bb')"),
            Ok(3),
        ),
        (select("repeat('ab', 5000)"), Ok(3)),
        (select("repeat('ab', 40000000)"), Err(GROWTH)),
        (select("repeat(t, n)"), Err(GROWTH)),
        (select("lpad(t, n)"), Err(GROWTH)),
        (select("rpad(t, 40000000, 'x')"), Err(GROWTH)),
        (
            select("replace(repeat(t, 9000), 'a', repeat('b', 9000))"),
            Err(GROWTH),
        ),
        (select(&list("repeat('#', 5000000)", 1000)), Err(GROWTH)),
        (wide("t || t"), Ok(1)),
        (
            chain(
                &wide("t, t || 'u' AS u"),
                "SELECT t || u AS t, u || t AS u FROM @",
                40,
            ) + " SELECT length(t) FROM w",
            Err(ROW),
        ),
        (
            chain(&wide("t"), "SELECT t || t AS t FROM @", 40) + " SELECT * FROM w",
            Err(ROW),
        ),
        (wide(&vec!["t"; 300].join(" || ")), Err(ROW)),
        (wide(&list("t || '#'", 300)), Err(ROW)),
        (wide(&list("t AS t#", 300)), Err(ROW)),
        (wide("max(@)"), Err(ROW)),
        (wide("lag(@) OVER ()"), Err(ROW)),
        (after("WHERE @ > 'a'"), Err(ROW)),
        (after("ORDER BY @"), Err(ROW)),
        (
            format!(
                "SELECT {} FROM range(1)",
                list(&format!("(SELECT t || '#' FROM {WIDE})"), 3)
            ),
            Ok(1),
        ),
        (
            format!(
                "WITH RECURSIVE r AS (SELECT t FROM {WIDE} UNION ALL SELECT {copies} FROM r) SELECT * FROM r"
            ),
            Err(ROW),
        ),
    ]);
}

#[test]
fn a_value_is_copied_into_many_rows_only_within_the_limits() {
    let text = "x".repeat(100_000);
    let mixed = |items: &str| format!("SELECT {items} FROM {MIXED}");
    let joined = |join: &str| format!("SELECT * FROM {WIDE} {join}");
    check(vec![
        (
            format!("SELECT '{text}' FROM range(8000) LIMIT 500"),
            Ok(500),
        ),
        (
            format!("SELECT (SELECT t FROM {WIDE}) FROM range(40) WHERE value > 0"),
            Ok(39),
        ),
        (
            format!("SELECT string_agg('a', '{text}') FROM range(8000)"),
            Err(POOL),
        ),
        (joined("CROSS JOIN range(20)"), Ok(20)),
        (joined("CROSS JOIN range(8000)"), Err(POOL)),
        (joined("JOIN range(8000) ON length(t) > value"), Err(POOL)),
        (
            joined("JOIN range(8000) ON length(t) % 2 = value / 8000"),
            Err(POOL),
        ),
        (
            "SELECT * FROM range(9000) AS a JOIN range(9000) AS b USING (value)".into(),
            Ok(9000),
        ),
        (mixed("max(t) OVER (PARTITION BY value / 4)"), Ok(8000)),
        (mixed("first_value(t) OVER ()"), Err(POOL)),
        (mixed("string_agg(t, '') OVER (ORDER BY value)"), Err(POOL)),
        (mixed("max(t), unnest(array_agg(value))"), Err(ROW)),
    ]);
}

#[test]
fn a_number_in_a_statement_reserves_no_memory() {
    let select = |rest: &str| format!("SELECT {}", rest.replace('@', "1000000000000"));
    let call = |call: &str| select(&format!("approx_percentile_cont{call} FROM range(3)"));
    check(vec![
        (call("(value, 0.5)"), Ok(1)),
        (call("(value, 0.5, 100 * 100)"), Ok(1)),
        (call("(value, 0.5, @)"), Err(CENTROIDS)),
        (call("(value, 0.5, @) OVER ()"), Err(CENTROIDS)),
        (call("(0.5, 50) WITHIN GROUP (ORDER BY value)"), Ok(1)),
        (
            call("(0.5, @) WITHIN GROUP (ORDER BY value)"),
            Err(CENTROIDS),
        ),
        (call("_with_weight(value, 1, 0.5, @)"), Err(CENTROIDS)),
        (
            select(&format!("({})", call("(value, 0.5, @)"))),
            Err(CENTROIDS),
        ),
        (
            select("value % 2, max(value) FROM range(3) GROUP BY 1 ORDER BY 2 DESC LIMIT @"),
            Ok(2),
        ),
        (
            select("DISTINCT value % 2 FROM range(3) ORDER BY 1 LIMIT @"),
            Ok(2),
        ),
        (select("DISTINCT value % 2 FROM range(3) LIMIT @"), Ok(2)),
        (select("DISTINCT value FROM range(3) LIMIT @"), Ok(3)),
        (select("value FROM range(3) ORDER BY -value LIMIT @"), Ok(3)),
    ]);
}

#[test]
fn separators_formats_and_patterns_have_limits() {
    let wide = |item: &str| format!("SELECT {item} FROM {WIDE}");
    let rows = |test: &str| format!("SELECT * FROM range(40) WHERE CAST(value AS TEXT) {test}");
    let format = "(TIMESTAMP '2020-01-01 00:00:00', replace(t || t, 'x', '%c'))";
    check(vec![
        (wide("concat_ws(t, 'a', NULL, 1)"), Ok(1)),
        (
            wide(&format!("concat_ws(t, {})", list("'a'", 100))),
            Err(GROWTH),
        ),
        (wide("to_char(now(), '%Y'), to_char(now(), NULL)"), Ok(1)),
        (wide(&format!("to_char{format}")), Err(GROWTH)),
        (wide(&format!("date_format{format}")), Err(GROWTH)),
        (
            wide("t LIKE NULL, t ILIKE 'X%', 'a' NOT LIKE left(t, 9)"),
            Ok(1),
        ),
        (wide("'a' LIKE t"), Err(PATTERN)),
        (wide("'a' SIMILAR TO t"), Err(PATTERN)),
        (wide("'a' !~* t"), Err(PATTERN)),
        (rows(&format!("~ '{}'", ".".repeat(20_000))), Err(PATTERN)),
        (rows("~ '^1'"), Ok(11)),
        (rows("LIKE CAST(value AS TEXT) || '%'"), Ok(40)),
        (rows("~ CAST(value % 10 AS TEXT)"), Ok(40)),
        (rows("~ CAST(value AS TEXT)"), Err(REGEXES)),
    ]);
}

#[test]
fn a_call_that_would_run_for_hours_fails_before_it_starts() {
    let wide = |item: &str| format!("SELECT {item} FROM {WIDE}");
    let many = |item: &str| {
        format!("SELECT {item} FROM (SELECT repeat('x', 2000 + value % 2) AS t FROM range(4000))")
    };
    check(vec![
        (
            wide("levenshtein(t, 'abc'), levenshtein(NULL, t), levenshtein('a', 'b')"),
            Ok(1),
        ),
        (wide("levenshtein(t, upper(t))"), Err(WORK)),
        (
            wide("levenshtein(repeat('a', 900000), repeat('b', 900000))"),
            Err(WORK),
        ),
        (many("levenshtein(t, upper(t))"), Err(WORK)),
        (
            wide("trim(t), ltrim(t, 'ab'), strpos(t, 'y'), position('z' IN t)"),
            Ok(1),
        ),
        (wide("ltrim(t, upper(t) || 'x')"), Err(WORK)),
        (wide("rtrim(t, upper(t) || 'x')"), Err(WORK)),
        (wide("trim(BOTH upper(t) || 'x' FROM t)"), Err(WORK)),
        (wide("position(t || 'y' IN t || t)"), Err(WORK)),
        (wide("instr(t || t, t || 'y')"), Err(WORK)),
        (
            wide("t LIKE '%' || repeat('y', 9000) || '%', t ~ '^[a-z]{200}'"),
            Ok(1),
        ),
        (wide("t LIKE '%' || repeat('x_', 8000) || 'y%'"), Err(WORK)),
        (wide("t ~ '(x{1,200}){200}y'"), Err(WORK)),
        (wide("t SIMILAR TO '(x{1,200}){200}y'"), Err(WORK)),
        (wide("'a' LIKE (SELECT 'a%')"), Ok(1)),
        (
            wide(&nest("CAST('true' LIKE @ AS TEXT)", 4, "left(t, 1)")),
            Ok(1),
        ),
        (
            wide(&nest("CAST('true' LIKE @ AS TEXT)", 20, "left(t, 1)")),
            Err(PLAN),
        ),
    ]);
}

#[test]
fn an_error_does_not_keep_the_huge_value_that_it_quotes() {
    let failed = || {
        let sql = format!("SELECT CAST(replace(t, 'x', 'é') AS INT) FROM {WIDE}");
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        runtime.unwrap().block_on(run(&sql)).unwrap_err().message
    };
    let message = background::spawn("query", failed).unwrap().join().unwrap();
    assert!(message.len() < 2000, "{}", message.len());
    assert!(message.contains("Cannot cast") && message.contains("INT"));
}

#[test]
fn a_cancelled_plan_ends_at_its_next_batch() {
    let cancelled = || {
        let batches = std::sync::atomic::AtomicUsize::new(0);
        mainstem_dialect::memory::cancel_when(move || {
            batches.fetch_add(1, std::sync::atomic::Ordering::Relaxed) > 3
        });
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        runtime
            .unwrap()
            .block_on(run("SELECT max(value % 7) FROM range(100000)"))
    };
    let ended = background::spawn("query", cancelled)
        .unwrap()
        .join()
        .unwrap();
    assert!(ended.unwrap_err().message.contains("cancelled"));
}

#[test]
fn the_states_of_new_groups_and_partitions_count_before_they_exist() {
    let sketches = |count| {
        let (calls, sets) = (
            list("approx_distinct(value | #)", count),
            list("value | #", 7),
        );
        format!("SELECT {calls} FROM range(1) GROUP BY CUBE ({sets})")
    };
    let windows = |count| {
        let call = "approx_distinct(value | #) OVER (PARTITION BY value ORDER BY value ROWS UNBOUNDED PRECEDING)";
        format!("SELECT {} FROM range(400)", list(call, count))
    };
    check(vec![
        (sketches(1), Ok(128)),
        (sketches(150), Err(ROW)),
        (windows(1), Ok(400)),
        (windows(90), Err(POOL)),
    ]);
}

#[test]
fn the_plan_of_a_view_has_the_same_limit() {
    let sql = chain("SELECT 'a' AS t", "SELECT t || t AS t FROM @", 40) + " SELECT * FROM w";
    let plan = move || plan::view(&query(&sql).unwrap(), &BTreeMap::new(), "v").err();
    let refusal = background::spawn("view", plan).unwrap().join().unwrap();
    assert!(refusal.unwrap().message.contains(PLAN));
}
