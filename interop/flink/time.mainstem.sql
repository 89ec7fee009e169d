-- The queries of time.sql as views.
CREATE SOURCE o (order_id BIGINT, amount BIGINT, ts TIMESTAMP, WATERMARK FOR ts AS ts - INTERVAL '2' MINUTE) WITH (topic='o', format='json');
CREATE SOURCE p (order_id BIGINT, status TEXT, ts TIMESTAMP, WATERMARK FOR ts AS ts - INTERVAL '2' MINUTE) WITH (topic='p', format='json');
CREATE MATERIALIZED VIEW w AS SELECT window_start, count(*) AS n, sum(amount) AS s FROM TUMBLE(o, ts, INTERVAL '1' MINUTE) GROUP BY window_start;
CREATE MATERIALIZED VIEW paid AS SELECT o.order_id, o.amount, p.status FROM o JOIN p ON o.order_id = p.order_id AND p.ts BETWEEN o.ts AND o.ts + INTERVAL '1' MINUTE;

CREATE MATERIALIZED VIEW hopping AS SELECT window_start, window_end, status, count(*) AS n
FROM HOP(p, ts, INTERVAL '1' MINUTE, INTERVAL '5' MINUTE) GROUP BY window_start, window_end, status;

CREATE MATERIALIZED VIEW changing AS SELECT window_start, count(*) AS n, sum(amount) AS s
FROM TUMBLE(o, ts, INTERVAL '1' MINUTE) GROUP BY window_start EMIT CHANGES;

CREATE MATERIALIZED VIEW left_join AS SELECT o.order_id, o.amount, p.status
FROM o LEFT JOIN p ON o.order_id = p.order_id AND p.ts BETWEEN o.ts AND o.ts + INTERVAL '1' MINUTE;

CREATE MATERIALIZED VIEW full_join AS SELECT coalesce(o.order_id, p.order_id) AS order_id, o.amount, p.status
FROM o FULL JOIN p ON o.order_id = p.order_id AND p.ts BETWEEN o.ts AND o.ts + INTERVAL '1' MINUTE;

CREATE TABLE fees (amount BIGINT PRIMARY KEY, fee BIGINT);
CREATE MATERIALIZED VIEW looked_up AS SELECT o.order_id, fees.fee FROM o LEFT JOIN fees ON o.amount = fees.amount WHERE o.order_id >= 0;

CREATE MATERIALIZED VIEW moving AS
SELECT window_start, status, avg(n) OVER (PARTITION BY status ORDER BY window_start ROWS BETWEEN 4 PRECEDING AND CURRENT ROW) AS mean
FROM (SELECT window_start, status, count(*) AS n FROM TUMBLE(p, ts, INTERVAL '1' MINUTE) GROUP BY window_start, status);

CREATE MATERIALIZED VIEW recent AS
SELECT order_id, sum(amount) OVER (ORDER BY ts RANGE BETWEEN INTERVAL '30' SECOND PRECEDING AND CURRENT ROW) AS s FROM o;

-- Flink's results.
CREATE SOURCE flink_w (window_start TIMESTAMP, n BIGINT, s BIGINT);
CREATE SOURCE flink_paid (order_id BIGINT, amount BIGINT, status TEXT);
CREATE SOURCE flink_hopping (window_start TIMESTAMP, window_end TIMESTAMP, status TEXT, n BIGINT);
CREATE TABLE flink_changing (window_start TIMESTAMP PRIMARY KEY, n BIGINT, s BIGINT);
CREATE SOURCE flink_left_join (order_id BIGINT, amount BIGINT, status TEXT);
CREATE SOURCE flink_full_join (order_id BIGINT, amount BIGINT, status TEXT);
CREATE SOURCE flink_looked_up (order_id BIGINT, fee BIGINT);
CREATE SOURCE flink_moving (window_start TIMESTAMP, status TEXT, mean DOUBLE);
CREATE SOURCE flink_recent (order_id BIGINT, s BIGINT);
