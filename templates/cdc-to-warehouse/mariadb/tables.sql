-- The application's tables. To create them: mariadb < mariadb/tables.sql
CREATE DATABASE store;

CREATE TABLE store.customers (
    customer_id bigint PRIMARY KEY,
    country text NOT NULL
);

CREATE TABLE store.purchases (
    purchase_id bigint PRIMARY KEY,
    customer_id bigint NOT NULL REFERENCES store.customers (customer_id),
    amount decimal(10,2) NOT NULL,
    status text NOT NULL
);
