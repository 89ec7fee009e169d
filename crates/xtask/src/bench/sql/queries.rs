//! The queries that run both as views and in Flink.

use super::Case;

pub(super) const TABLES: &str = "
    CREATE TABLE orders (order_id BIGINT PRIMARY KEY, customer TEXT, amount DECIMAL(12,2));
    CREATE TABLE payments (order_id BIGINT PRIMARY KEY, status TEXT);
    CREATE SOURCE all_orders (order_id BIGINT, customer TEXT, amount DECIMAL(12,2)) WITH (topic = 'orders');
    CREATE SOURCE timed_orders (order_id BIGINT, customer TEXT, amount BIGINT, ts TIMESTAMP, WATERMARK FOR ts AS ts - INTERVAL '5' SECOND);
    CREATE SOURCE timed_payments (order_id BIGINT, status TEXT, ts TIMESTAMP, WATERMARK FOR ts AS ts - INTERVAL '5' SECOND);";

/// The same for Flink. Blank lines separate the statements.
pub(super) const FLINK_TABLES: &str = "
CREATE TABLE orders (order_id BIGINT, customer STRING, amount DECIMAL(12,2), PRIMARY KEY (order_id) NOT ENFORCED)
WITH ('connector' = 'upsert-kafka', 'topic' = 'orders', 'key.format' = 'json', 'value.format' = 'json', {common});

CREATE TABLE payments (order_id BIGINT, status STRING, PRIMARY KEY (order_id) NOT ENFORCED)
WITH ('connector' = 'upsert-kafka', 'topic' = 'payments', 'key.format' = 'json', 'value.format' = 'json', {common});

CREATE TABLE all_orders (order_id BIGINT, customer STRING, amount DECIMAL(12,2))
WITH ('connector' = 'kafka', 'topic' = 'orders', 'format' = 'json', 'scan.startup.mode' = 'earliest-offset', {common});

CREATE TABLE timed_orders (order_id BIGINT, customer STRING, amount BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND)
WITH ('connector' = 'kafka', 'topic' = 'timed_orders', 'format' = 'json', 'scan.startup.mode' = 'earliest-offset', {common});

CREATE TABLE timed_payments (order_id BIGINT, status STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND)
WITH ('connector' = 'kafka', 'topic' = 'timed_payments', 'format' = 'json', 'scan.startup.mode' = 'earliest-offset', {common});
";

/// A query that both systems keep up to date, from topic to topic.
pub struct Query {
    pub(super) case: Case,
    pub name: &'static str,
    pub sql: &'static str,
    /// The query in Flink's spelling, if that differs.
    pub(super) flink_sql: Option<&'static str>,
    /// The statement that lets us read the result of either system.
    pub(super) result: &'static str,
    /// Flink's table for the result.
    pub(super) flink_result: &'static str,
    /// How many events it reads for each order.
    pub(super) events: i64,
}

pub const QUERIES: [Query; 4] = [
    Query {
        case: Case::Join,
        name: "orders ⋈ payments",
        sql: "SELECT o.order_id, o.customer, o.amount, coalesce(p.status, 'PENDING') AS status
            FROM orders o LEFT JOIN payments p ON o.order_id = p.order_id",
        flink_sql: None,
        result: "CREATE TABLE {result} (order_id BIGINT PRIMARY KEY, customer TEXT, amount DECIMAL(12,2), status TEXT)",
        flink_result: "(order_id BIGINT, customer STRING, amount DECIMAL(12,2), status STRING, PRIMARY KEY (order_id) NOT ENFORCED)
            WITH ('connector' = 'upsert-kafka', 'key.format' = 'json', 'value.format' = 'json'",
        events: 2,
    },
    Query {
        case: Case::Filter,
        name: "filter",
        sql: "SELECT order_id, amount FROM all_orders WHERE amount > 50",
        flink_sql: None,
        result: "CREATE SOURCE {result} (order_id BIGINT, amount DECIMAL(12,2))",
        flink_result: "(order_id BIGINT, amount DECIMAL(12,2)) WITH ('connector' = 'kafka', 'format' = 'json'",
        events: 1,
    },
    Query {
        case: Case::Window,
        name: "windowed count",
        sql: "SELECT window_start, customer, count(*) AS n
            FROM TUMBLE(timed_orders, ts, INTERVAL '1' MINUTE) GROUP BY window_start, customer",
        flink_sql: Some("SELECT window_start, customer, count(*) AS n
            FROM TABLE(TUMBLE(TABLE timed_orders, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end, customer"),
        result: "CREATE SOURCE {result} (window_start TIMESTAMP, customer TEXT, n BIGINT)",
        flink_result: "(window_start TIMESTAMP(3), customer STRING, n BIGINT) WITH ('connector' = 'kafka', 'format' = 'json'",
        events: 1,
    },
    Query {
        case: Case::TimeJoin,
        name: "time-bounded join",
        sql: "SELECT o.order_id, o.amount, p.status FROM timed_orders o JOIN timed_payments p
            ON o.order_id = p.order_id AND p.ts BETWEEN o.ts AND o.ts + INTERVAL '10' SECOND",
        flink_sql: None,
        result: "CREATE SOURCE {result} (order_id BIGINT, amount BIGINT, status TEXT)",
        flink_result: "(order_id BIGINT, amount BIGINT, status STRING) WITH ('connector' = 'kafka', 'format' = 'json'",
        events: 2,
    },
];
