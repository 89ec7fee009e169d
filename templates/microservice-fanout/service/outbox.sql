-- The order service's own database, here SQLite. One transaction changes an order and adds its event to the outbox.
CREATE TABLE orders (
    order_id INTEGER PRIMARY KEY,
    amount INTEGER NOT NULL,
    last_event TEXT NOT NULL
);

-- The relay publishes these rows in order. It deletes a row only after the node has acknowledged it.
CREATE TABLE outbox (
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    order_id INTEGER NOT NULL,
    payload TEXT NOT NULL
);
