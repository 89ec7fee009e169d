-- Each table follows the inserts, updates and deletes of its table in the database.
CREATE TABLE customers (
    customer_id BIGINT PRIMARY KEY,
    country TEXT
) WITH (topic = 'raw.store.customers', format = 'debezium');

CREATE TABLE purchases (
    purchase_id BIGINT PRIMARY KEY,
    customer_id BIGINT,
    amount DECIMAL(10,2),
    status TEXT
) WITH (topic = 'raw.store.purchases', format = 'debezium');

-- Two topics have no common order, so a purchase may arrive before its customer. The join corrects the row later.
CREATE MATERIALIZED VIEW purchase_facts WITH (topic = 'curated.store.purchases') AS
SELECT p.purchase_id, coalesce(c.country, 'unknown') AS country, p.amount, p.status
FROM purchases p LEFT JOIN customers c ON c.customer_id = p.customer_id;

-- A refund or a delete takes its amount out of the sum again.
CREATE MATERIALIZED VIEW revenue_by_country WITH (topic = 'serving.store.revenue-by-country') AS
SELECT country, count(*) AS purchases, sum(amount) AS revenue
FROM purchase_facts
WHERE status = 'PAID'
GROUP BY country;
