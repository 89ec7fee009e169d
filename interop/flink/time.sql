-- The queries of time.mainstem.sql in Flink's SQL. The first two tables only hold options for the others.
CREATE TABLE appended WITH (
    'connector' = 'kafka', 'properties.bootstrap.servers' = '{bootstrap}', 'properties.group.id' = 'flink-time',
    'scan.startup.mode' = 'earliest-offset', 'format' = 'json'
);

CREATE TABLE upserted WITH (
    'connector' = 'upsert-kafka', 'properties.bootstrap.servers' = '{bootstrap}', 'properties.group.id' = 'flink-time',
    'key.format' = 'json', 'value.format' = 'json'
);

CREATE TABLE o (order_id BIGINT, amount BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '2' MINUTE) WITH ('topic' = 'o') LIKE appended;

CREATE TABLE p (order_id BIGINT, status STRING, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '2' MINUTE) WITH ('topic' = 'p') LIKE appended;

-- Flink looks up a topic only by event time. All fees are older than the first order, so that gives their latest rows.
CREATE TABLE fees (amount BIGINT, fee BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts, PRIMARY KEY (amount) NOT ENFORCED)
WITH ('topic' = 'fees') LIKE upserted;

CREATE TABLE w (window_start TIMESTAMP(3), n BIGINT, s BIGINT) WITH ('topic' = 'flink_w') LIKE appended;

CREATE TABLE paid (order_id BIGINT, amount BIGINT, status STRING) WITH ('topic' = 'flink_paid') LIKE appended;

CREATE TABLE hopping (window_start TIMESTAMP(3), window_end TIMESTAMP(3), status STRING, n BIGINT) WITH ('topic' = 'flink_hopping') LIKE appended;

CREATE TABLE changing (window_start TIMESTAMP(3), n BIGINT, s BIGINT, PRIMARY KEY (window_start) NOT ENFORCED)
WITH ('topic' = 'flink_changing') LIKE upserted;

CREATE TABLE left_join WITH ('topic' = 'flink_left_join') LIKE paid;

CREATE TABLE full_join WITH ('topic' = 'flink_full_join') LIKE paid;

CREATE TABLE looked_up (order_id BIGINT, fee BIGINT) WITH ('topic' = 'flink_looked_up') LIKE appended;

CREATE TABLE moving (window_start TIMESTAMP(3), status STRING, mean DOUBLE) WITH ('topic' = 'flink_moving') LIKE appended;

CREATE TABLE recent (order_id BIGINT, s BIGINT) WITH ('topic' = 'flink_recent') LIKE appended;

EXECUTE STATEMENT SET BEGIN
    INSERT INTO w SELECT window_start, count(*), sum(amount)
        FROM TABLE(TUMBLE(TABLE o, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end;
    INSERT INTO paid SELECT o.order_id, o.amount, p.status
        FROM o JOIN p ON o.order_id = p.order_id AND p.ts BETWEEN o.ts AND o.ts + INTERVAL '1' MINUTE;
    INSERT INTO hopping SELECT window_start, window_end, status, count(*)
        FROM TABLE(HOP(TABLE p, DESCRIPTOR(ts), INTERVAL '1' MINUTE, INTERVAL '5' MINUTE)) GROUP BY window_start, window_end, status;
    -- Without window_end, Flink emits every change.
    INSERT INTO changing SELECT window_start, count(*), sum(amount)
        FROM TABLE(TUMBLE(TABLE o, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY window_start;
    INSERT INTO left_join SELECT o.order_id, o.amount, p.status
        FROM o LEFT JOIN p ON o.order_id = p.order_id AND p.ts BETWEEN o.ts AND o.ts + INTERVAL '1' MINUTE;
    INSERT INTO full_join SELECT coalesce(o.order_id, p.order_id), o.amount, p.status
        FROM o FULL JOIN p ON o.order_id = p.order_id AND p.ts BETWEEN o.ts AND o.ts + INTERVAL '1' MINUTE;
    INSERT INTO looked_up SELECT o.order_id, fees.fee
        FROM o LEFT JOIN fees FOR SYSTEM_TIME AS OF o.ts ON o.amount = fees.amount WHERE o.order_id >= 0;
    INSERT INTO moving
        SELECT window_start, status, avg(CAST(n AS DOUBLE)) OVER (PARTITION BY status ORDER BY window_time ROWS BETWEEN 4 PRECEDING AND CURRENT ROW)
        FROM (
            SELECT window_start, window_time, status, count(*) AS n
            FROM TABLE(TUMBLE(TABLE p, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end, window_time, status
        );
    INSERT INTO recent SELECT order_id, sum(amount) OVER (ORDER BY ts RANGE BETWEEN INTERVAL '30' SECOND PRECEDING AND CURRENT ROW) FROM o;
END;
