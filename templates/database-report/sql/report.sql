-- Each table with a primary key gets the topic shop.TABLE, also a later one.
CREATE SOURCE shop WITH (connector = '${connector}', url = '${url}');

-- A pipeline is checked and tested without its database, so it declares the columns that it reads.
CREATE TABLE customers (id BIGINT PRIMARY KEY, name TEXT) WITH (topic = 'shop.customers', format = 'debezium');
CREATE TABLE orders (id BIGINT PRIMARY KEY, customer BIGINT, price DECIMAL(12,2)) WITH (topic = 'shop.orders', format = 'debezium');

CREATE MATERIALIZED VIEW revenue WITH (topic = 'serving.shop.revenue') AS
SELECT c.name, count(*) AS orders, sum(o.price) AS total
FROM orders o JOIN customers c ON c.id = o.customer
GROUP BY c.name;
