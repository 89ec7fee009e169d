CREATE TABLE all_orders (
    order_id BIGINT, customer STRING, amount DECIMAL(12,2), created_at TIMESTAMP_LTZ(6), arrival AS PROCTIME()
) WITH (
    'connector' = 'kafka', 'topic' = '{prefix}orders', 'properties.bootstrap.servers' = '{bootstrap}', 'properties.group.id' = 'flink',
    'scan.startup.mode' = 'earliest-offset',
    'format' = 'json', 'json.ignore-parse-errors' = 'true', 'json.timestamp-format.standard' = 'ISO-8601'
);

CREATE TABLE all_payments (
    order_id BIGINT, payment_id STRING, status STRING, paid_at TIMESTAMP_LTZ(6), arrival AS PROCTIME()
) WITH (
    'connector' = 'kafka', 'topic' = '{prefix}payments', 'properties.bootstrap.servers' = '{bootstrap}', 'properties.group.id' = 'flink',
    'scan.startup.mode' = 'earliest-offset',
    'format' = 'json', 'json.ignore-parse-errors' = 'true', 'json.timestamp-format.standard' = 'ISO-8601'
);

-- The last record of each order counts. A field that can't be parsed is NULL, so leave out broken records before that.
CREATE VIEW orders AS SELECT * FROM (
    SELECT *, row_number() OVER (PARTITION BY order_id ORDER BY arrival DESC) AS age
    FROM all_orders WHERE order_id IS NOT NULL AND amount IS NOT NULL
) WHERE age = 1;

CREATE VIEW payments AS SELECT * FROM (
    SELECT *, row_number() OVER (PARTITION BY order_id ORDER BY arrival DESC) AS age
    FROM all_payments WHERE order_id IS NOT NULL
) WHERE age = 1;

CREATE TABLE order_payment_status (
    order_id BIGINT, customer STRING, amount DECIMAL(12,2), status STRING, created_at TIMESTAMP_LTZ(6), paid_at TIMESTAMP_LTZ(6),
    PRIMARY KEY (order_id) NOT ENFORCED
) WITH (
    'connector' = 'upsert-kafka', 'topic' = 'flink.order_payment_status', 'properties.bootstrap.servers' = '{bootstrap}',
    'key.format' = 'json', 'value.format' = 'json', 'value.json.timestamp-format.standard' = 'ISO-8601',
    'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = 'flink.order_payment_status',
    'properties.transaction.timeout.ms' = '600000'
);

-- A copy of every payment. Here, a record that is written twice shows.
CREATE TABLE receipts (order_id BIGINT, payment_id STRING, status STRING) WITH (
    'connector' = 'kafka', 'topic' = 'flink.receipts', 'properties.bootstrap.servers' = '{bootstrap}', 'format' = 'json',
    'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = 'flink.receipts',
    'properties.transaction.timeout.ms' = '600000'
);

EXECUTE STATEMENT SET BEGIN
    INSERT INTO receipts SELECT order_id, payment_id, status FROM all_payments;
    INSERT INTO order_payment_status
    SELECT o.order_id, o.customer, o.amount, coalesce(p.status, 'PENDING') AS status, o.created_at, p.paid_at
    FROM orders o LEFT JOIN payments p ON o.order_id = p.order_id;
END;
