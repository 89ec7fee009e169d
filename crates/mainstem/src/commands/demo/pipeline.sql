CREATE TABLE "{prefix}orders" (
    order_id BIGINT PRIMARY KEY, customer TEXT, amount DECIMAL(12,2), created_at TIMESTAMP
) WITH (topic = '{prefix}orders', format = 'json');

CREATE TABLE "{prefix}payments" (
    order_id BIGINT PRIMARY KEY, payment_id TEXT, status TEXT, paid_at TIMESTAMP
) WITH (topic = '{prefix}payments', format = 'json');

CREATE MATERIALIZED VIEW "{prefix}order_payment_status"
WITH (topic = '{prefix}order_payment_status', errors.deadletterqueue.topic.name = 'dlq.{prefix}order_payment_status') AS
SELECT o.order_id, o.customer, o.amount, coalesce(p.status, 'PENDING') AS status, o.created_at, p.paid_at
FROM "{prefix}orders" o LEFT JOIN "{prefix}payments" p ON o.order_id = p.order_id;

CREATE SINK "{prefix}live" FROM "{prefix}order_payment_status"
WITH ({live});

CREATE SINK "{prefix}lake" FROM "{prefix}order_payment_status"
WITH (connector = 'iceberg', warehouse = '{dir}/lake', table = 'demo.order_payment_status', commit.interval.ms = 2000);

-- A table hides a record that is processed twice. A count shows it.
CREATE SOURCE "{prefix}payment_events" (status TEXT) WITH (topic = '{prefix}payments');

CREATE MATERIALIZED VIEW "{prefix}payment_counts" AS
SELECT status, count(*) AS events FROM "{prefix}payment_events" GROUP BY status;
