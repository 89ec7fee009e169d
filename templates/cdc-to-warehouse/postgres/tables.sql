-- The application's tables. To create them: createdb store && psql store -f postgres/tables.sql
CREATE SCHEMA store;

CREATE TABLE store.customers (
    customer_id bigint PRIMARY KEY,
    country text NOT NULL
);

CREATE TABLE store.purchases (
    purchase_id bigint PRIMARY KEY,
    customer_id bigint NOT NULL REFERENCES store.customers,
    amount numeric(10,2) NOT NULL,
    status text NOT NULL
);
