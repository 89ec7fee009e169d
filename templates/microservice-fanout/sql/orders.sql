CREATE SOURCE order_events (
    event_id TEXT NOT NULL,
    event_type TEXT NOT NULL,
    amount BIGINT NOT NULL
) WITH (topic = 'raw.sales.orders');

-- A view is one more independent reader. Like the services, it drops the copies that the relay sends after a crash.
CREATE MATERIALIZED VIEW order_funnel WITH (topic = 'serving.sales.order-funnel') AS
SELECT event_type, count(*) AS orders, sum(amount) AS amount
FROM (SELECT DISTINCT ON (event_id) event_id, event_type, amount FROM order_events)
GROUP BY event_type;
