//! The queries over orders and payments. Views and Flink run the same text.

use anyhow::Result;

use super::Case;
use crate::interop::Mainstem;

/// The rows of a topic.
pub(super) struct Table<'a> {
    pub(super) name: &'a str,
    pub(super) topic: &'a str,
    pub(super) columns: &'a str,
    pub(super) key: Option<&'a str>,
}

impl<'a> Table<'a> {
    pub(super) const fn new(name: &'a str, key: Option<&'a str>, columns: &'a str) -> Self {
        Self {
            name,
            topic: name,
            columns,
            key,
        }
    }

    pub(super) fn declare(&self, mainstem: &Mainstem) -> Result<()> {
        let Self {
            name,
            topic,
            columns,
            key,
        } = self;
        let create = match key {
            Some(key) => format!("CREATE TABLE {name} ({columns}, PRIMARY KEY ({key}))"),
            None => format!("CREATE SOURCE {name} ({columns})"),
        };
        mainstem
            .run(&["sql", "-e", &format!("{create} WITH (topic = '{topic}')")])
            .map(drop)
    }
}

/// A query that both systems keep up to date, from topic to topic.
pub struct Query {
    pub(super) case: Case,
    pub name: &'static str,
    pub sql: &'static str,
    pub(super) needs_ttl: bool,
    /// The columns of the result, and its key if rows change.
    pub(super) columns: &'static str,
    pub(super) key: Option<&'static str>,
    /// The result's event time, if rows wait for the watermark. Only Flink writes the rows of the closing events, because its input ends.
    pub(super) closes_by: Option<&'static str>,
    /// How many events it reads for each order or offer.
    pub(super) events: f64,
}

impl Query {
    pub(super) const DEFAULT: Self = Self {
        case: Case::Auctions,
        name: "",
        sql: "",
        needs_ttl: false,
        columns: "",
        key: None,
        closes_by: None,
        events: 1.0,
    };

    pub(super) const fn result<'a>(&self, topic: &'a str) -> Table<'a> {
        Table::new(topic, self.key, self.columns)
    }
}

const ORDERS: Table<'_> = Table::new(
    "orders",
    Some("order_id"),
    "order_id BIGINT, customer STRING, amount DECIMAL(12,2)",
);

pub(super) const TABLES: [Table<'_>; 5] = [
    ORDERS,
    Table {
        name: "all_orders",
        key: None,
        ..ORDERS
    },
    Table::new(
        "payments",
        Some("order_id"),
        "order_id BIGINT, status STRING",
    ),
    Table::new(
        "timed_orders",
        None,
        "order_id BIGINT, customer STRING, amount BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND",
    ),
    Table::new(
        "timed_payments",
        None,
        "order_id BIGINT, status STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND",
    ),
];

pub const QUERIES: [Query; 4] = [
    Query {
        case: Case::Join,
        name: "orders ⋈ payments",
        sql: "SELECT o.order_id, o.customer, o.amount, coalesce(p.status, 'PENDING') AS status
            FROM orders o LEFT JOIN payments p ON o.order_id = p.order_id",
        columns: "order_id BIGINT, customer STRING, amount DECIMAL(12,2), status STRING",
        key: Some("order_id"),
        events: 2.0,
        ..Query::DEFAULT
    },
    Query {
        case: Case::Filter,
        name: "filter",
        sql: "SELECT order_id, amount FROM all_orders WHERE amount > 50",
        columns: "order_id BIGINT, amount DECIMAL(12,2)",
        ..Query::DEFAULT
    },
    Query {
        case: Case::Window,
        name: "windowed count",
        sql: "SELECT window_start, customer, count(*) AS n
            FROM TABLE(TUMBLE(TABLE timed_orders, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end, customer",
        columns: "window_start TIMESTAMP(3), customer STRING, n BIGINT",
        closes_by: Some("window_start"),
        ..Query::DEFAULT
    },
    Query {
        case: Case::TimeJoin,
        name: "time-bounded join",
        sql: "SELECT o.order_id, o.amount, p.status FROM timed_orders o JOIN timed_payments p
            ON o.order_id = p.order_id AND p.ts BETWEEN o.ts AND o.ts + INTERVAL '10' SECOND",
        columns: "order_id BIGINT, amount BIGINT, status STRING",
        events: 2.0,
        ..Query::DEFAULT
    },
];
