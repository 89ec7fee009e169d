-- A table has the last record of each key. So a copy changes nothing, and a second payment replaces a failed one.
CREATE TABLE "${prefix}orders" (
    order_id BIGINT PRIMARY KEY, customer TEXT, amount DECIMAL(12,2), created_at TIMESTAMP
) WITH (topic = '${prefix}orders', format = 'json');

CREATE TABLE "${prefix}payments" (
    order_id BIGINT PRIMARY KEY, payment_id TEXT, status TEXT, paid_at TIMESTAMP
) WITH (topic = '${prefix}payments', format = 'json');

CREATE MATERIALIZED VIEW "${prefix}order_payment_status"
WITH (topic = '${prefix}order_payment_status', errors.deadletterqueue.topic.name = 'dlq.${prefix}order_payment_status') AS
SELECT o.order_id, o.customer, o.amount, coalesce(p.status, 'PENDING') AS status, o.created_at, p.paid_at
FROM "${prefix}orders" o LEFT JOIN "${prefix}payments" p ON o.order_id = p.order_id;
