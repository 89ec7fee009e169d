-- A source reads each event of a topic as a row. Declare only the fields that you need.
CREATE SOURCE placed_orders (
    event_id TEXT NOT NULL,
    event_time TIMESTAMP,
    customer TEXT NOT NULL,
    amount DECIMAL(10,2)
) WITH (topic = 'raw.shop.orders');

-- A view keeps its result up to date, and writes each change to a topic.
-- An application may send an event twice. DISTINCT ON keeps the first copy.
CREATE MATERIALIZED VIEW customer_totals WITH (topic = 'serving.shop.customer-totals') AS
SELECT customer, count(*) AS orders, sum(amount) AS total
FROM (SELECT DISTINCT ON (event_id) event_id, customer, amount FROM placed_orders)
GROUP BY customer;
