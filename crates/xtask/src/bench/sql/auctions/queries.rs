//! The queries over the auction house. Each has the number of the Nexmark query that is most like it.

use super::{FEE_EVERY, LOT_EVERY, MEMBER_EVERY};
use crate::bench::sql::queries::Query;

/// Events for each offer.
const LOTS: f64 = 1.0 / LOT_EVERY as f64;
const MEMBERS: f64 = 1.0 / MEMBER_EVERY as f64;
const FEES: f64 = 1.0 / FEE_EVERY as f64;

pub const QUERIES: [Query; 19] = [
    Query {
        name: "q0 nested rows",
        sql: "SELECT f.offer.lot AS lot, f.offer.cents AS cents, f.offer.note AS note, ts FROM feed f WHERE kind = 1",
        columns: "lot BIGINT, cents BIGINT, note STRING, ts TIMESTAMP(3)",
        ..Query::DEFAULT
    },
    Query {
        name: "q1 conversion",
        sql: "SELECT lot, buyer, CAST(cents * 1.19 AS DECIMAL(20,2)) AS gross, note, ts FROM offers",
        columns: "lot BIGINT, buyer BIGINT, gross DECIMAL(20,2), note STRING, ts TIMESTAMP(3)",
        ..Query::DEFAULT
    },
    Query {
        name: "q2 selection",
        sql: "SELECT lot, cents FROM offers WHERE MOD(lot, 97) = 1",
        columns: "lot BIGINT, cents BIGINT",
        ..Query::DEFAULT
    },
    Query {
        name: "q3 filtered join",
        sql: "SELECT m.nick, m.land, o.lot, o.cents FROM offers o JOIN members m ON o.buyer = m.id
            WHERE o.app = 'Desk' AND m.land IN ('DE', 'NL', 'SE')",
        columns: "nick STRING, land STRING, lot BIGINT, cents BIGINT",
        needs_ttl: true,
        events: 1.0 + MEMBERS,
        ..Query::DEFAULT
    },
    Query {
        name: "q4 mean of maxima",
        sql: "SELECT shelf, avg(CAST(best AS DOUBLE)) AS mean FROM (
            SELECT l.shelf, max(o.cents) AS best FROM lots l JOIN offers o ON o.lot = l.id AND o.ts >= l.ts AND o.ts <= l.closes GROUP BY l.id, l.shelf
            ) GROUP BY shelf",
        columns: "shelf BIGINT, mean DOUBLE",
        needs_ttl: true,
        key: Some("shelf"),
        events: 1.0 + LOTS,
        ..Query::DEFAULT
    },
    Query {
        name: "q5 hot lots",
        sql: "WITH counts AS (SELECT window_start, window_end, lot, count(*) AS n
            FROM TABLE(HOP(TABLE offers, DESCRIPTOR(ts), INTERVAL '2' SECOND, INTERVAL '10' SECOND)) GROUP BY window_start, window_end, lot),
            peaks AS (SELECT window_start, window_end, max(n) AS peak FROM counts GROUP BY window_start, window_end)
            SELECT c.window_end, c.lot, c.n FROM counts c JOIN peaks p ON c.window_start = p.window_start AND c.window_end = p.window_end AND c.n >= p.peak",
        columns: "window_end TIMESTAMP(3), lot BIGINT, n BIGINT",
        key: Some("window_end, lot"),
        closes_by: Some("window_end"),
        ..Query::DEFAULT
    },
    Query {
        name: "q7 highest offer",
        sql: "WITH peaks AS (SELECT window_end, max(cents) AS peak
            FROM TABLE(TUMBLE(TABLE offers, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY window_start, window_end)
            SELECT o.lot, o.buyer, o.cents, o.note, o.ts FROM offers o JOIN peaks p
            ON o.cents = p.peak AND o.ts BETWEEN p.window_end - INTERVAL '10' SECOND AND p.window_end",
        columns: "lot BIGINT, buyer BIGINT, cents BIGINT, note STRING, ts TIMESTAMP(3)",
        closes_by: Some("ts"),
        ..Query::DEFAULT
    },
    Query {
        name: "q8 window join",
        sql: "WITH joined AS (SELECT window_start, window_end, id, nick
            FROM TABLE(TUMBLE(TABLE members, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY window_start, window_end, id, nick),
            active AS (SELECT window_start, window_end, buyer
            FROM TABLE(TUMBLE(TABLE offers, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY window_start, window_end, buyer)
            SELECT j.window_end, j.id, j.nick FROM joined j JOIN active a ON j.id = a.buyer AND j.window_start = a.window_start AND j.window_end = a.window_end",
        columns: "window_end TIMESTAMP(3), id BIGINT, nick STRING",
        closes_by: Some("window_end"),
        events: 1.0 + MEMBERS,
        ..Query::DEFAULT
    },
    Query {
        name: "q9 winners",
        sql: "SELECT id, title, vendor, buyer, cents, note FROM (
            SELECT l.id, l.title, l.vendor, o.buyer, o.cents, o.note, row_number() OVER (PARTITION BY l.id ORDER BY o.cents DESC) AS place
            FROM lots l JOIN offers o ON o.lot = l.id AND o.ts >= l.ts AND o.ts <= l.closes
            ) WHERE place = 1",
        columns: "id BIGINT, title STRING, vendor BIGINT, buyer BIGINT, cents BIGINT, note STRING",
        needs_ttl: true,
        key: Some("id"),
        events: 1.0 + LOTS,
        ..Query::DEFAULT
    },
    Query {
        name: "q11 sessions",
        sql: "SELECT buyer, window_start, window_end, count(*) AS n
            FROM TABLE(SESSION(TABLE offers PARTITION BY buyer, DESCRIPTOR(ts), INTERVAL '10' SECOND)) GROUP BY buyer, window_start, window_end",
        columns: "buyer BIGINT, window_start TIMESTAMP(3), window_end TIMESTAMP(3), n BIGINT",
        closes_by: Some("window_end"),
        ..Query::DEFAULT
    },
    Query {
        name: "q12 cumulating windows",
        sql: "SELECT buyer, window_start, window_end, count(*) AS n
            FROM TABLE(CUMULATE(TABLE offers, DESCRIPTOR(ts), INTERVAL '10' SECOND, INTERVAL '30' SECOND)) GROUP BY buyer, window_start, window_end",
        columns: "buyer BIGINT, window_start TIMESTAMP(3), window_end TIMESTAMP(3), n BIGINT",
        closes_by: Some("window_end"),
        ..Query::DEFAULT
    },
    Query {
        name: "q13 join as of a time",
        sql: "SELECT o.lot, o.cents, f.fee, o.ts FROM (SELECT *, MOD(lot, CAST(100 AS BIGINT)) AS tariff FROM offers) o
            JOIN fees FOR SYSTEM_TIME AS OF o.ts AS f ON f.id = o.tariff",
        columns: "lot BIGINT, cents BIGINT, fee BIGINT, ts TIMESTAMP(3)",
        closes_by: Some("ts"),
        events: 1.0 + FEES,
        ..Query::DEFAULT
    },
    Query {
        name: "q16 distinct counts",
        sql: "SELECT app, DATE_FORMAT(ts, 'dd.MM.yyyy') AS dated, max(DATE_FORMAT(ts, 'HHmm')) AS latest, count(*) AS n,
            count(DISTINCT buyer) AS buyers, count(DISTINCT buyer) FILTER (WHERE cents < 500000) AS low_buyers,
            count(DISTINCT buyer) FILTER (WHERE cents > 9000000) AS high_buyers,
            count(DISTINCT lot) AS lots, count(DISTINCT lot) FILTER (WHERE cents < 500000) AS low_lots,
            count(DISTINCT lot) FILTER (WHERE cents > 9000000) AS high_lots
            FROM offers GROUP BY app, DATE_FORMAT(ts, 'dd.MM.yyyy')",
        columns: "app STRING, dated STRING, latest STRING, n BIGINT, buyers BIGINT, low_buyers BIGINT, high_buyers BIGINT, lots BIGINT, low_lots BIGINT, high_lots BIGINT",
        needs_ttl: true,
        key: Some("app, dated"),
        ..Query::DEFAULT
    },
    Query {
        name: "q17 totals",
        sql: "SELECT lot, DATE_FORMAT(ts, 'dd.MM.yyyy') AS dated, count(*) AS n, count(*) FILTER (WHERE cents > 9000000) AS high,
            min(cents) AS lowest, max(cents) AS highest, sum(cents) AS total FROM offers GROUP BY lot, DATE_FORMAT(ts, 'dd.MM.yyyy')",
        columns: "lot BIGINT, dated STRING, n BIGINT, high BIGINT, lowest BIGINT, highest BIGINT, total BIGINT",
        key: Some("lot, dated"),
        ..Query::DEFAULT
    },
    Query {
        name: "q18 latest row",
        sql: "SELECT lot, buyer, cents, link, ts FROM (
            SELECT *, row_number() OVER (PARTITION BY lot, buyer ORDER BY ts DESC) AS age FROM offers
            ) WHERE age = 1",
        columns: "lot BIGINT, buyer BIGINT, cents BIGINT, link STRING, ts TIMESTAMP(3)",
        key: Some("lot, buyer"),
        ..Query::DEFAULT
    },
    Query {
        name: "q19 top ten",
        sql: "SELECT lot, place, buyer, cents, link FROM (
            SELECT *, row_number() OVER (PARTITION BY lot ORDER BY cents DESC) AS place FROM offers
            ) WHERE place < 11",
        columns: "lot BIGINT, place BIGINT, buyer BIGINT, cents BIGINT, link STRING",
        key: Some("lot, place"),
        ..Query::DEFAULT
    },
    Query {
        name: "q20 wide join",
        sql: "SELECT o.lot, o.buyer, o.cents, o.app, o.link, o.note, l.title, l.vendor, l.closes FROM offers o JOIN lots l ON o.lot = l.id WHERE l.shelf = 3",
        columns: "lot BIGINT, buyer BIGINT, cents BIGINT, app STRING, link STRING, note STRING, title STRING, vendor BIGINT, closes TIMESTAMP(3)",
        needs_ttl: true,
        events: 1.0 + LOTS,
        ..Query::DEFAULT
    },
    Query {
        name: "q21 regular expression",
        sql: "SELECT lot, cents, CASE WHEN upper(app) = 'AGENT' THEN 'own' ELSE REGEXP_EXTRACT(link, '[?&]campaign=([0-9]+)', 1) END AS campaign
            FROM offers WHERE upper(app) = 'AGENT' OR REGEXP_EXTRACT(link, '[?&]campaign=([0-9]+)', 1) IS NOT NULL",
        columns: "lot BIGINT, cents BIGINT, campaign STRING",
        ..Query::DEFAULT
    },
    Query {
        name: "q22 split",
        sql: "SELECT lot, cents, SPLIT_INDEX(link, '/', 2) AS site, SPLIT_INDEX(link, '/', 3) AS aisle, SPLIT_INDEX(link, '/', 4) AS page FROM offers",
        columns: "lot BIGINT, cents BIGINT, site STRING, aisle STRING, page STRING",
        ..Query::DEFAULT
    },
];
